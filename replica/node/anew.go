package node

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// requestRebuild notifies the controller that a replica must be rebuilt, unless such a request is
// already in flight. lastActive is the latest leader epoch in which the replica led or followed.
// The controller's decision arrives as metadata, and a failed request is retried.
func (m *membership) requestRebuild(id partition.ID, lastActive log.Epoch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, ok := m.status.Discard(id, lastActive)
	if !ok {
		return
	}
	m.workers.Go(func() {
		resp, err := callAndAwaitCommit(m, newMessage(KindDiscard, &d), replica.DecodeDiscardAnswer)
		if err == nil {
			err = resp.Code.Err()
		}
		if err != nil {
			m.logger.Debug("rebuild request failed", "partition", id, "error", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.status.Discarded(id, err != nil)
	})
}

// takeRebuildRetries returns and clears the list of partitions whose rebuild request must be
// retried.
func (m *membership) takeRebuildRetries() []partition.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.Again()
}
