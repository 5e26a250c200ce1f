package cluster

import (
	"context"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// This file has the parts of rule T11 of package txn that brokers and Kafka listeners share.

// An IDUse is a principal's use of a transactional ID.
type IDUse struct {
	Name, Principal string
	Init            bool // the request would take over the ID, so no cached result may allow it
}

// Denial returns the error for a use of a foreign ID.
func (u IDUse) Denial() error {
	return fmt.Errorf("%.300q lacks the permission to use transactional ID %.300q, which another principal has generated", u.Principal, u.Name)
}

// IsForeignID reports whether a generated ID belongs to another principal. It makes at most one attempt to reach
// the coordinator, and the result is valid only with OK and a nil error.
func (r *Router) IsForeignID(ctx context.Context, use IDUse) (foreign bool, _ partition.Code, _ error) {
	if !txn.IsRandomName(use.Name) || !txn.ValidName(use.Name) || r.usableIDs.contains(use, time.Now()) {
		return false, partition.OK, nil
	}
	ctx, cancel := context.WithTimeout(ctx, txn.OrphanCheckInterval) // as for a leader's Join, which also awaits a commit
	defer cancel()
	t, err := r.OffsetsTopic(ctx)
	if err != nil {
		return false, partition.OK, err
	}
	req := txn.ListRequest{Name: use.Name, Partition: group.PartitionOf(use.Name, len(t.Partitions))}
	resp, err := invokeCoordinator(ctx, r, protocol.ListTransactions, use.Name, req)
	if err != nil || resp.Code != partition.OK || len(resp.Transactions) == 0 { // the next Init claims an unknown ID
		return false, resp.Code, err
	}
	if txn.IsForeignTo(&resp.Transactions[0], use.Principal) {
		return true, partition.OK, nil
	}
	r.usableIDs.add(use, time.Now())
	return false, partition.OK, nil
}

// MayListID reports whether the ACLs let c find a transactional ID in a listing. One prefixed ACL covers all
// generated IDs, so those also need Describe on the cluster. An unclaimed one is hidden from a client that could
// take it over, unless that is an operator.
func MayListID(p *acl.Policy, c acl.Caller, info *txn.Info) bool {
	id := acl.Resource{Type: acl.TransactionalID, Name: info.Name}
	switch {
	case !p.Allows(c, acl.Describe, id):
		return false
	case !txn.IsRandomName(info.Name):
		return true
	case txn.IsUnclaimed(info) && p.Allows(c, acl.Write, id) && !p.Allows(c, acl.Alter, acl.ClusterResource):
		return false
	}
	return p.Allows(c, acl.Describe, acl.ClusterResource)
}

const (
	usableIDLifetime = txn.MinRandomNameExpiry
	maxUsableIDs     = 1 << 14
)

// usableIDs caches the uses that a coordinator has confirmed, so that a busy transactor costs each broker one
// lookup per usableIDLifetime. It never contains an Init. The zero value is ready to use.
type usableIDs struct {
	mu     sync.Mutex
	since  time.Time
	seed   maphash.Seed
	hashes map[uint64]bool // with a secret seed; the names may be long
}

func (c *usableIDs) contains(use IDUse, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Sub(c.since) < usableIDLifetime && c.hashes[maphash.Comparable(c.seed, use)]
}

func (c *usableIDs) add(use IDUse, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.since) >= usableIDLifetime || len(c.hashes) >= maxUsableIDs {
		c.since, c.seed, c.hashes = now, maphash.MakeSeed(), make(map[uint64]bool)
	}
	use.Init = false
	c.hashes[maphash.Comparable(c.seed, use)] = true
}
