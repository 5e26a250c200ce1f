package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// An event is a record of a topic with KeyHistory. Unless attempts are limited, one that cannot
// be decoded waits for a build that can, as in a handler. If the key of its state is known, it waits
// in the main group, and holds only that key. Otherwise it waits in the input group, and so holds
// all timers.

// eventRetryDelay is the interval between the input group's attempts to decode an event.
const eventRetryDelay = 10 * time.Second

// skipsNoEvent reports whether the undecodable records of an input must wait.
func (p *processPlan) skipsNoEvent(topic string) bool {
	if p.limitsAttempts {
		return false
	}
	t, _ := unexported.Router(p.app.client).View.Topic(topic)
	return t.Config.KeyHistory
}

// forward is the handler of the input group.
func (p *processPlan) forward(ctx context.Context, input *processInput, rec samsa.Record) error {
	if !p.skipsNoEvent(rec.Topic) {
		return input.forward(ctx, rec)
	}
	if input.usesRecordKey {
		return p.forwardInput(ctx, nil)
	}
	err := callback.Call("TypedTopic.Decode", func() error { return input.forward(ctx, rec) })
	cause := decodeFailure(err, &rec)
	if _, panicked := err.(*callback.PanicError); panicked { // a panic of the key function is wrapped
		cause = err
	}
	if cause == nil {
		return err
	}
	// The attempt must not count, because the group's limit has to apply to the other inputs.
	return handle.Later(eventRetryDelay, waitingEventError(&rec, "all timers of the process", cause))
}

// holdIfUndecodable makes the failure of a call retriable if rec is the copy of an event that must wait.
func (c *processCall) holdIfUndecodable(err error, rec *samsa.Record) error {
	cause := decodeFailure(err, rec)
	if cause == nil || !c.skipsNoEvent(c.record.Topic) {
		return err
	}
	return waitingEventError(&c.record, "its key", cause)
}

// decodeFailure returns the codec's error if err reports that rec cannot be decoded, and otherwise nil.
func decodeFailure(err error, rec *samsa.Record) error {
	e, ok := errors.AsType[*samsa.DecodeError](err)
	if !ok || e.Topic != rec.Topic || e.Partition != rec.Partition || e.Offset != rec.Offset {
		return nil
	}
	return e.Err
}

// waitingEventError does not wrap the cause, which may be permanent.
func waitingEventError(event *samsa.Record, held string, cause error) error {
	return fmt.Errorf("event %s/%d@%d holds %s until a build can decode it: %s",
		event.Topic, event.Partition, event.Offset, held, cause.Error())
}
