package consume

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
)

// This file lets a [testhook.Observer] follow and delay a consumer. It is unused outside a test cluster.

func describeForTest(rec *Record) testhook.Record {
	return testhook.Record{Topic: rec.Topic, Number: int(rec.Partition), Offset: int64(rec.Offset), Key: rec.Key, Value: rec.Value}
}

func (c *Consumer) beginObservedCall(recs ...testhook.Record) (end func(error) bool, ok bool) {
	call := testhook.Call{Group: c.cfg.Group, Static: c.cfg.Instance != "", CommitInterval: c.cfg.CommitInterval, Records: recs}
	if c.cfg.Group != "" && !c.cfg.Manual && c.cfg.External == nil && c.checkOrdinaryCommit() == nil {
		call.Commit = func() { _ = c.commitProcessedOffsets(c.ctx, nil) }
	}
	return c.testHooks.observer.BeginCall(call)
}

// observeLoop returns the body of a loop whose iterations the observer follows.
func (c *Consumer) observeLoop(yield func(*Record, error) bool) func(*Record, error) bool {
	return func(rec *Record, _ error) bool {
		end, ok := c.beginObservedCall(describeForTest(rec))
		if !ok {
			return false
		}
		defer end(nil)
		return yield(rec, nil)
	}
}

// observePoll is [pollRecords] for an application that the observer follows.
func observePoll[R any](ctx context.Context, c *Consumer, max int, convert func(*Record) R) ([]R, error) {
	if end := c.testHooks.endPoll; end != nil {
		c.testHooks.endPoll = nil
		end(nil)
	}
	var described []testhook.Record
	recs, err := pollRecords(ctx, c, max, func(rec *Record) R {
		described = append(described, describeForTest(rec))
		return convert(rec)
	})
	if len(recs) == 0 {
		return nil, err
	}
	var ok bool
	if c.testHooks.endPoll, ok = c.beginObservedCall(described...); !ok {
		return nil, ErrClosed
	}
	return recs, err
}

// A lag holds back the buffered batches of a partition below end.
type lag struct {
	end   log.Offset
	until time.Time
}

// isLagging reports whether the observer holds back the first batch of p. The caller must hold mu.
func (c *Consumer) isLagging(p *partitionState) bool {
	l, held := c.testHooks.lags[p]
	if !held || p.buffer[0].First() >= l.end {
		delay := c.testHooks.observer.Lag(c.cfg.Group, p.name.Topic)
		if delay == 0 {
			return false
		}
		if l = (lag{p.buffer[len(p.buffer)-1].Next(), time.Now().Add(delay)}); c.testHooks.lags == nil {
			c.testHooks.lags = make(map[*partitionState]lag)
		}
		c.testHooks.lags[p] = l
		time.AfterFunc(delay, func() { chans.Notify(c.wakeDelivery) })
	}
	return time.Now().Before(l.until)
}
