package transactor

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// deferredJoins tracks the partitions that a transaction has written to without a Join (rule T12 of package
// txn). A short transaction only names them in its End. A longer one joins them, so that it can be listed,
// and times out (rule T13).
type deferredJoins struct {
	mu         sync.Mutex
	partitions []txn.Participant
	isWritten  map[partition.ID]bool
	joined     int         // the number of leading partitions that the coordinator has accepted
	timer      *time.Timer // nil unless a Join is scheduled
	stopped    bool
}

// defersJoins reports whether the next transaction may write before it joins. While its coordinator is
// unavailable, that would only block readers. A named ID never does: an operator or the next owner may abort
// its transaction at any time, and must then reach all partitions.
func (t *Transactor) defersJoins() bool {
	return t.mayDefer && txn.IsRandomName(t.cfg.Init.Name) && t.cfg.Router.Transactions().CoordinatorAvailable(t.cfg.Init.Name)
}

// written returns the partitions that the End must name.
func (j *deferredJoins) written() []txn.Participant {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clip(j.partitions)
}

func (j *deferredJoins) stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped = true; j.timer != nil {
		j.timer.Stop()
	}
}

// deferJoin records that a batch may have been appended to a partition, and schedules its Join.
func (tx *Tx) deferJoin(id partition.ID) {
	j := &tx.joins
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isWritten[id] {
		return
	}
	if j.isWritten == nil {
		j.isWritten = make(map[partition.ID]bool)
	}
	j.isWritten[id], j.partitions = true, append(j.partitions, txn.Participant{Partition: id})
	if j.timer == nil && !j.stopped {
		j.timer = time.AfterFunc(min(txn.JoinDelay, tx.t.timeout()-tx.age()), func() {
			j.mu.Lock()
			j.timer = nil
			j.mu.Unlock()
			tx.join()
		})
	}
}

// age returns the time since the transaction's first record.
func (tx *Tx) age() time.Duration {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	return time.Since(tx.touchedAt)
}

// join adds the partitions written so far to the transaction, and fails it if the coordinator refuses.
func (tx *Tx) join() {
	j := &tx.joins
	j.mu.Lock()
	all, joined := j.partitions, j.joined
	j.mu.Unlock()
	if joined == len(all) || tx.ctx.Err() != nil {
		return
	}
	req := txn.JoinRequest{Name: tx.name, Producer: tx.identity, Add: true, Participants: all[joined:]}
	err := tx.t.retry(tx.ctx, func(ctx context.Context) (partition.Code, error) {
		req.AgeMs = tx.age().Milliseconds()
		resp, err := tx.t.cfg.Router.Transactions().JoinTransaction(ctx, req)
		return resp.Code, err
	})
	if err != nil {
		tx.fail(fmt.Errorf("add partitions to the transaction: %w", err))
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.joined = max(j.joined, len(all))
}
