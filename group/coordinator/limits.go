package coordinator

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A meteredID is the coordinator of a transactional ID, with its share of the broker's limits.
type meteredID struct {
	*txn.Coordinator
	account limits.Account
}

// admit reserves the growth of a request. If that exceeds a limit, it replies and returns false.
func (t *Transactions) admit(now time.Time, name string, r txn.Request) bool {
	if !now.Before(t.nextReclaim) {
		t.nextReclaim = now.Add(time.Second)
		t.reclaimIDs(now, limits.Transactions, name)
		t.reclaimIDs(now, limits.TransactionalIDs, name)
	}
	c := t.coordinator(name)
	code := c.account.Reserve(c.Growth(r.Message))
	if code == partition.OK {
		return true
	}
	if c.Gone() {
		delete(t.byName, name)
	}
	t.reply(txn.Reply{Token: r.Token, Response: txn.ErrorResponse(r.Message, code)})
	return false
}

// reclaimIDs expires dispensable IDs, other than the requested one, if the limit of kind is near. An expired ID
// forgets its last verdict, so only the oldest eighth goes, unless the limit is still reached after that.
func (t *Transactions) reclaimIDs(now time.Time, kind limits.Kind, requested string) {
	if !t.cfg.Meter.UnderPressure(kind) {
		return
	}
	type candidate struct {
		name   string
		unused time.Duration
	}
	var all []candidate
	for name, c := range t.byName {
		if unused, ok := c.MayExpireEarly(now, kind); ok && name != requested {
			all = append(all, candidate{name, unused})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.unused, a.unused), cmp.Compare(a.name, b.name)) })
	for i, c := range all {
		// The last ID stays, because a backup relies on [txn.HoldResponse.InUse].
		if len(t.byName) == 1 || 8*i >= len(all) && !t.cfg.Meter.Reached(kind) {
			return
		}
		t.byName[c.name].ExpireEarly(now)
		t.step(now, c.name, txn.Tick{})
	}
}

// ReleaseUsage removes all transactional IDs from the broker's usage, because the term has ended.
func (t *Transactions) ReleaseUsage() {
	t.cfg.Meter = nil
	for _, c := range t.byName {
		c.account.Close()
	}
}
