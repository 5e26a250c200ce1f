// Package optional declares methods that were added to public interfaces after their release.
//
// The caller probes for an interface of this package, and falls back silently if it is missing. Samsa's
// own implementation must therefore assert the same interface at compile time. Add a new method to
// the engine's interface itself.
package optional

import (
	"context"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A BufferedAppender is a broker that can append some batches to memory. Its methods never wait.
type BufferedAppender interface {
	// BuffersAppends reports whether TryProduce is likely to succeed for a partition.
	BuffersAppends(id partition.ID) bool
	// TryProduce is one attempt to append a batch, which it does not retain. If wait is nil, nothing was
	// written. Otherwise the caller must call wait once, which returns the code of resp, or TimedOut when
	// its context ends. Until then, notify is called as soon as wait would not block. It must not block.
	TryProduce(req partition.ProduceRequest, batch log.Batch, notify func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code)
}

// A DeletionChecker is a backup.Store that may keep deleted objects, as a versioned bucket does.
type DeletionChecker interface {
	// CheckDeletion fails if the store knows that it keeps them.
	CheckDeletion(context.Context) error
}
