package handle

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/process"
)

var errPanicked = errors.New("panic")

// observedBy returns handlers whose calls a test follows, and may delay or prevent.
func (h handlers) observedBy(observer testhook.Observer, cfg *Config, commit func()) handlers {
	observe := func(recs []samsa.Record, fn func() error) (err error) {
		call := testhook.Call{Group: cfg.Group, Handler: true, Static: cfg.Consumer.InstanceID != "", CommitInterval: cfg.Consumer.CommitInterval, Commit: commit}
		for _, rec := range recs {
			described := testhook.Record{Topic: rec.Topic, Number: int(rec.Partition), Offset: int64(rec.Offset), Key: rec.Key, Value: rec.Value}
			if source, isCopy := process.AtSource(rec); isCopy {
				described.Source = source.Topic
			}
			call.Records = append(call.Records, described)
		}
		end, ok := observer.BeginCall(call)
		if !ok {
			return Later(pauseRetryDelay, nil)
		}
		err = errPanicked
		defer func() {
			if end(err) {
				err = Later(0, nil)
			}
		}()
		return fn()
	}
	observed := h
	observed.single = func(ctx context.Context, rec samsa.Record) error {
		if isCronBookkeeping(&rec) {
			return h.single(ctx, rec)
		}
		return observe([]samsa.Record{rec}, func() error { return h.single(ctx, rec) })
	}
	if h.batch != nil {
		observed.batch = func(ctx context.Context, recs []samsa.Record) error {
			return observe(recs, func() error { return h.batch(ctx, recs) })
		}
	}
	return observed
}

// isCronBookkeeping reports whether a record is an entry of a cron job that causes no run.
func isCronBookkeeping(rec *samsa.Record) bool {
	var entry struct{ Run bool } // of a cron.Entry, whose package would add a dependency
	_, role := topics.ParseName(rec.Topic)
	return role == topics.Cron && json.Unmarshal(rec.Value, &entry) == nil && !entry.Run
}
