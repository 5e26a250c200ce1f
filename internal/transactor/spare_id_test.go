package transactor

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

func TestSpareIDIsUsableUntilItMayExpire(t *testing.T) {
	used := time.Unix(1000, 0)
	s := spareID{lastUsed: used}
	require.False(t, s.usable(used, time.Minute), "it is not initialized")
	s.ready = true
	require.True(t, s.usable(used.Add(time.Minute-1), time.Minute))
	require.False(t, s.usable(used.Add(time.Minute), time.Minute))
}

func TestSpareIDIsInitializedOnlyUnderSustainedLoad(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		spare spareID
		want  bool
	}{
		"busy":           {spareID{busyTransactions: minBusyTransactions}, true},
		"short burst":    {spareID{busyTransactions: minBusyTransactions - 1}, false},
		"Init in flight": {spareID{busyTransactions: minBusyTransactions, initialized: make(chan spareInit)}, false},
		"recent attempt": {spareID{busyTransactions: minBusyTransactions, retryAt: now.Add(time.Second)}, false},
	} {
		require.Equal(t, c.want, c.spare.initIsDue(now), name)
	}
}

func TestSpareIDAppliesResultOfInit(t *testing.T) {
	now := time.Unix(1000, 0)
	before := pooledID{init: txn.InitRequest{Name: "spare"}, unmarked: []partition.ID{{}}}
	identity := txn.Identity{Epoch: 7}
	for name, c := range map[string]struct {
		result spareInit
		want   spareID
	}{
		"success": {
			spareInit{resp: txn.InitResponse{Producer: identity, MayDefer: true}, at: now},
			spareID{init: before.init, identity: identity, mayDefer: true, lastUsed: now, ready: true},
		},
		"markers overdue": {
			spareInit{resp: txn.InitResponse{Producer: identity}, at: now},
			spareID{init: before.init, identity: identity, lastUsed: now},
		},
		"no response": {spareInit{err: context.DeadlineExceeded}, spareID{pooledID: before}},
		"denied":      {spareInit{resp: txn.InitResponse{Code: partition.Denied}}, spareID{}},
		"fenced":      {spareInit{resp: txn.InitResponse{Code: partition.FencedProducer}}, spareID{}},
	} {
		s := spareID{pooledID: before, initialized: make(chan spareInit, 1)}
		s.collectInit()
		require.Equal(t, before, s.pooledID, "the Init is in flight")
		s.initialized <- c.result
		s.collectInit()
		require.Equal(t, c.want, s, name)
	}
}

func TestSpareIDIsUnusableAfterFailedInit(t *testing.T) {
	now := time.Unix(1000, 0)
	s := spareID{identity: txn.Identity{Epoch: 7}, lastUsed: now, ready: true, busyTransactions: minBusyTransactions}
	req, result := s.beginInit(now)
	require.Equal(t, s.identity, req.Previous)
	require.NotNil(t, result)
	result <- spareInit{err: context.DeadlineExceeded}
	s.collectInit()
	require.False(t, s.usable(now, time.Minute), "the Init may have fenced its identity")
	require.False(t, s.initIsDue(now.Add(spareRetryInterval)))
	require.True(t, s.initIsDue(now.Add(spareRetryInterval+1)))
}

// transactorAfterCommit returns a transactor whose markers are due in a second.
func transactorAfterCommit() *Transactor {
	tr := &Transactor{cfg: Config{Group: "billing"}, unmarked: []partition.ID{{}}}
	tr.spare.noteCommit(time.Second)
	return tr
}

func TestOffsetsWaitOnlyForMarkersOfRecentCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.True(t, transactorAfterCommit().offsetsWouldWait(time.Now()))
		for name, change := range map[string]func(*Transactor){
			"no group":        func(tr *Transactor) { tr.cfg.Group = "" },
			"Init needed":     func(tr *Transactor) { tr.needsInit = true },
			"nothing written": func(tr *Transactor) { tr.unmarked = nil },
			"markers due":     func(*Transactor) { time.Sleep(time.Second) },
		} {
			tr := transactorAfterCommit()
			change(tr)
			require.False(t, tr.offsetsWouldWait(time.Now()), name)
		}
	})
}

func TestTransactorIsNotBusyUnlessItDefersJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := transactorAfterCommit()
		tr.spare.busyTransactions = 1
		tr.alternateID()
		require.Zero(t, tr.spare.busyTransactions)
	})
}
