package offsets

import (
	"context"

	"github.com/samsalog/samsa/log"
)

// A Store holds the records of one coordinator. It is a partition of __consumer_offsets, or
// anything else that gives the same guarantees. Append is called by one goroutine at a time. The
// other methods may run concurrently with Append and with each other.
type Store interface {
	// Append appends records as one atomic batch, in call order, and returns the offset after the
	// batch. The records are not committed yet. After an error, it is unknown whether they ever
	// will be.
	Append(records []log.Record) (end log.Offset, err error)

	// Wait returns nil once all records below end are committed. After an error, it is unknown
	// whether they are.
	Wait(ctx context.Context, end log.Offset) error

	// Scan calls each for every committed record, in order from the first. It must not miss a
	// record that was committed before the call, so it waits until the committed offset is known.
	Scan(ctx context.Context, each func(log.Record) error) error
}
