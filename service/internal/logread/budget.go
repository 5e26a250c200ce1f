package logread

import (
	"sync"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/limits"
)

// processBudget is shared by all read-aheads, because after an outage all of them are in use at once.
var processBudget = budget{limit: sync.OnceValue(func() int { return limits.Scale(64<<20, sysmem.Available(), 1) })}

// A budget is the memory of read-aheads. It is safe for concurrent use.
type budget struct {
	limit func() int

	mu       sync.Mutex
	reserved int
}

// reserveShare reserves half of the free bytes. If each user keeps renewing its share, they become equal.
func (b *budget) reserveShare() int {
	limit := b.limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	share := max(limit-b.reserved, 0) / 2
	b.reserved += share
	return share
}

func (b *budget) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserved -= n
}
