package transactor

import (
	"cmp"
	"math"
	"sync"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A sizeLimit is the lowest [partition.ProduceResponse.TransactionBytes] that one transaction has received.
type sizeLimit struct {
	mu    sync.Mutex
	bytes int64 // 0 before the first response
}

func (tx *Tx) recordSizeLimit(resp partition.ProduceResponse) {
	if resp.Code != partition.OK && resp.TransactionBytes == 0 { // the request has not reached a log
		return
	}
	reported := cmp.Or(resp.TransactionBytes, math.MaxInt64)
	tx.size.mu.Lock()
	defer tx.size.mu.Unlock()
	tx.size.bytes = min(cmp.Or(tx.size.bytes, reported), reported)
	tx.t.maxBytes.Store(tx.size.bytes)
}

// MaxBytes returns the output that the next transaction should not exceed, according to the brokers of the
// latest one with records. Nothing enforces it.
func (t *Transactor) MaxBytes() int {
	return int(min(max(t.maxBytes.Load(), limits.MinTransactionBytes), math.MaxInt))
}
