package kafka

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/partition"
)

// The records that the listener reads are charged to a fetchbudget.Budget before they take memory: by a leader in
// this process before it reads them, and by the TCP transport before it receives them from another.

// maxFetchTurns is how often a fetch waits for memory, each time for up to fetchbudget.MaxWait. The clients'
// request timeouts are 10 s or more.
const maxFetchTurns = 3

// readInTurn calls read, which reports whether the response has records. If it has none for lack of memory,
// readInTurn waits for that and calls read again, which must then not wait for records. If the response lacks only
// some partitions, or remains empty, the client's next fetch begins with the wait. The size of a remote leader's
// response is known only when it arrives, so one that does not fit is fetched again.
func (c *conn) readInTurn(ctx context.Context, wait time.Duration, read func(wait time.Duration) bool) {
	if !c.fetchRecords.Denied() && (read(wait) || !c.fetchRecords.Denied()) {
		return
	}
	for turn := 1; turn <= maxFetchTurns; turn++ {
		mustRead := c.fetchRecords.Await(ctx) || turn == maxFetchTurns // without memory, read builds an empty response
		if mustRead && (read(0) || !c.fetchRecords.Denied()) {
			return
		}
	}
}

// fetchInTurn reads from one leader, and waits for memory until ctx is done. It discards the earlier charges.
func (l *Listener) fetchInTurn(ctx context.Context, memory *fetchbudget.Reservation, leader partition.BrokerID, req partition.ReadRequest) (partition.ReadResponse, [][]byte, error) {
	memory.Discard()
	for ctx = fetchbudget.NewContext(ctx, memory); ctx.Err() == nil; {
		if memory.Denied() && !memory.Await(ctx) {
			continue
		}
		if resp, data, err := l.router.Fetch(ctx, leader, req); !memory.Denied() {
			return resp, data, err
		}
	}
	return partition.ReadResponse{}, nil, context.Cause(ctx)
}
