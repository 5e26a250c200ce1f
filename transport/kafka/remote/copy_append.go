package remote

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
)

const (
	copyBatchBytes = 512 << 10
	// A batch is retried for copyBatchTimeout, plus the time that it takes at minCopyBytesPerSecond.
	copyBatchTimeout      = 30 * time.Second
	minCopyBytesPerSecond = 16 << 10
)

var errOtherWriter = errors.New("another producer has written to the target; stop it, delete the target topic and create it again")

// An appender writes records to consecutive offsets of a partition, one batch at a time.
//
// A Producer would not do. After a failed batch it sends the next ones, which leaves a hole. And a
// batch that was in flight when Copy was interrupted may arrive after the next call has looked up
// the end offset, and be stored twice. An appender derives its producer ID from the partition and
// its sequence numbers from the offsets, so the broker deduplicates across calls.
type appender struct {
	router     *cluster.Router
	topic      string
	id         partition.ID
	batchBytes int
	origin     log.Offset // the offset with sequence number 0
	end        log.Offset // the offset that the pending batch must get
	pending    log.Builder
}

// appenderKey marks the context of an appender's requests.
type appenderKey struct{}

// isFromAppender reports whether ctx is that of an appender's produce request. Such a batch cannot
// have overtaken another, and may continue the sequence numbers of another process.
func isFromAppender(ctx context.Context) bool { return ctx.Value(appenderKey{}) != nil }

// newAppender returns an appender for a partition that currently has the given offsets.
func newAppender(r *cluster.Router, t partition.Topic, p partition.PartitionID, has offsetRange) *appender {
	batchBytes := copyBatchBytes
	if t.Config.KeyHistory {
		batchBytes = keyhistory.BatchBytes
	}
	return &appender{
		router: r, topic: t.Config.Name, id: partition.ID{Topic: t.ID, Partition: p},
		batchBytes: min(batchBytes, t.Config.MaxBatchBytes), origin: has.start, end: has.end,
	}
}

// append adds a record to the pending batch, which it flushes first if the record does not fit.
func (a *appender) append(ctx context.Context, rec *log.Record) error {
	if a.pending.Size()+log.RecordSize(rec.Key, rec.Value, rec.Headers) > a.batchBytes {
		if err := a.flush(ctx); err != nil {
			return err
		}
	}
	a.pending.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	return nil
}

// flush writes the pending batch. After an error, the appender must not be used again.
func (a *appender) flush(ctx context.Context) error {
	if a.pending.Count() == 0 {
		return nil
	}
	first, err := a.send(ctx)
	if errors.Is(err, partition.OutOfSequence) || errors.Is(err, partition.UnknownProducer) {
		// Either a different batch has taken these offsets, or a Samsa broker has no state for the
		// producer ID. In that case it accepts only sequence number 0.
		_, _, end, boundsErr := a.router.Bounds(ctx, a.topic, a.id.Partition)
		if boundsErr != nil {
			return boundsErr
		}
		if end != a.end || a.origin == a.end {
			return errors.New("a batch of another call of Copy has arrived in the meantime; call Copy again")
		}
		a.origin = a.end
		first, err = a.send(ctx)
	}
	switch {
	case err != nil:
		return fmt.Errorf("write to the target: %w", err)
	case first != a.end:
		return errOtherWriter
	}
	a.end += log.Offset(a.pending.Count())
	a.pending.Reset(nil)
	return nil
}

// send retries the pending batch until it is acknowledged or rejected, and returns its offset.
func (a *appender) send(ctx context.Context) (log.Offset, error) {
	sum := sha256.Sum256(fmt.Append(nil, a.id, "@", a.origin))
	a.pending.Identify(int64(binary.BigEndian.Uint64(sum[:])>>1), 0, int32((a.end-a.origin)&math.MaxInt32))
	batch := append(log.Batch(nil), a.pending.Build()...) // a transport may retain it after an error

	timeout := copyBatchTimeout + time.Duration(len(batch)/minCopyBytesPerSecond)*time.Second
	ctx, cancel := context.WithTimeoutCause(context.WithValue(ctx, appenderKey{}, true), timeout, samsa.ErrTimeout)
	defer cancel()
	req := partition.ProduceRequest{ID: a.id, Acks: partition.AcksAll, TimeoutMs: int32(copyBatchTimeout.Milliseconds() / 2)}
	var lastErr error
	for backoff := 10 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		resp, err := a.router.Produce(ctx, req, batch)
		switch {
		case errors.Is(err, samsa.ErrClosed), errors.Is(err, samsa.ErrDenied):
			return 0, err
		case err == nil && !resp.Code.Retriable():
			return resp.First, resp.Code.Err()
		case err == nil:
			lastErr = resp.Code
		case ctx.Err() == nil:
			lastErr = err
		case lastErr == nil:
			return 0, context.Cause(ctx)
		}
		if !sleep.For(ctx, backoff) {
			return 0, fmt.Errorf("%w; the last attempt failed: %w", context.Cause(ctx), lastErr)
		}
	}
}
