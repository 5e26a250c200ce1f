package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// This file aborts the transactions whose owner is gone (rules T8 and T18 of package txn).

// SetMember records whether a group in this partition has a member. Call it for all loaded members before
// Start, and call [Transactions.CheckOwners] after a removal.
func (t *Transactions) SetMember(group, member string, present bool) {
	owner := txn.MemberOwner(group, member)
	if present {
		t.members[owner] = true
	} else {
		delete(t.members, owner)
	}
}

// CheckOwners aborts the open transactions of members that have been removed.
func (t *Transactions) CheckOwners(now time.Time) {
	for _, name := range slices.Sorted(maps.Keys(t.ownedByMembers)) {
		if !t.members[t.coordinator(name).Owner()] {
			t.checkOwner(now, name)
		}
	}
}

// BrokersChanged aborts the open transactions whose owner's process has ended, and those of members that
// have been removed or whose broker is fenced.
func (t *Transactions) BrokersChanged(now time.Time, brokers []partition.Broker) {
	t.brokers = brokers
	var names []string
	for name, c := range t.byName {
		if c.WatchesBrokers() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		t.checkOwner(now, name)
	}
}

func (t *Transactions) checkOwner(now time.Time, name string) {
	owner := t.coordinator(name).Owner()
	t.step(now, name, txn.BrokersChanged{Brokers: t.brokers})
	if txn.IsMemberOwner(owner) && !t.members[owner] {
		t.step(now, name, txn.MemberAbsent{})
	}
}
