package scheduler

import (
	"context"
	"time"

	"github.com/samsalog/samsa"
)

type (
	batchKey   struct{}
	batchJobID struct{ topic, id string }
)

// WithBatch returns the context for a handler's call with several records, for [BatchJob].
// It returns ctx if none of them is a job.
func WithBatch(ctx context.Context, records []samsa.Record) context.Context {
	var jobs map[batchJobID]time.Time
	for i := range records {
		id := IDOf(records[i].Headers)
		if id == "" {
			continue
		}
		if jobs == nil {
			jobs = make(map[batchJobID]time.Time, len(records))
		}
		jobs[batchJobID{records[i].Topic, id}] = records[i].Time
	}
	if jobs == nil {
		return ctx
	}
	return context.WithValue(ctx, batchKey{}, jobs)
}

// BatchJob returns the time at which a job was delivered, if it is in the batch that ctx handles.
func BatchJob(ctx context.Context, topic, id string) (delivered time.Time, ok bool) {
	jobs, _ := ctx.Value(batchKey{}).(map[batchJobID]time.Time)
	delivered, ok = jobs[batchJobID{topic, id}]
	return delivered, ok
}
