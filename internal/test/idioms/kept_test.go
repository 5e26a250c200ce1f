package idioms

import (
	"context"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

var keptTopics = []program{
	{
		main: keepUploadsOnlyUntilTheyAreHandled, since: "0.9.0", diskLimit: 32 << 20, checks: checks(eachOnce),
		conditions: []condition{{records: 500, partitions: 6, batch: 1, valueBytes: 100_000}},
	},
}

// The uploads together are larger than the disk.
func keepUploadsOnlyUntilTheyAreHandled(r *run) error {
	uploads := service.JSON[upload]("uploads", nil).With(samsa.TopicConfig{Partitions: r.partitions}).KeepUntilHandled(group)
	register := func(app *service.App) {
		service.Handle(app, group, uploads, func(_ context.Context, u upload) error {
			r.finishID(u.ID)
			return nil
		})
	}
	return r.serveWhile(register, func(app *service.App) error {
		for id := range r.records {
			r.arrive(id, time.Now())
			if err := uploads.Send(r.ctx, app, upload{id, filler[:r.valueBytes]}); err != nil {
				return err
			}
			time.Sleep(time.Second)
		}
		return nil
	})
}
