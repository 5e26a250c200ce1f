package handle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// A gateScript runs steps on a commitGate. Its position n has offset n and version n, and relies on the
// first n writes to the wait log.
type gateScript struct {
	gate      commitGate
	lifecycle lifecycle
	written   int
	now       time.Time
}

func (s *gateScript) position(n int) snapshot {
	return snapshot{position: samsa.Position{Offset: samsa.Offset(n)}, version: n, written: func() bool { return s.written >= n }}
}

func TestCommitGate(t *testing.T) {
	type step func(*gateScript) (got, want any)
	do := func(f func(*gateScript)) step { return func(s *gateScript) (_, _ any) { f(s); return nil, nil } }
	var (
		written  = func(n int) step { return do(func(s *gateScript) { s.written = n; s.gate.recordWrite() }) }
		after    = func(d time.Duration) step { return do(func(s *gateScript) { s.now = s.now.Add(d) }) }
		becomes  = func(o ownership) step { return do(func(s *gateScript) { s.lifecycle.ownership = o }) }
		commit   = func(n int) step { return do(func(s *gateScript) { s.gate.recordCommit(s.position(n)) }) }
		begin    = func(n int) step { return do(func(s *gateScript) { s.gate.beginTransaction(s.position(n)) }) }
		force    = do(func(s *gateScript) { s.gate.forceCommit() })
		complete = do(func(s *gateScript) { s.gate.completeTransaction() })
		discard  = do(func(s *gateScript) { s.gate.discardOutput() })

		firstOutput step = func(s *gateScript) (_, _ any) { return s.gate.addOutput(), true }
		moreOutput  step = func(s *gateScript) (_, _ any) { return s.gate.addOutput(), false }
		noOutput    step = func(s *gateScript) (_, _ any) { return s.gate.hasUncommittedOutput(), false }
	)
	needs := func(n int, want bool) step {
		return func(s *gateScript) (_, _ any) { return s.gate.needsCommit(s.lifecycle, n), want }
	}
	offer := func(n int, want verdict, wantOffset samsa.Offset) step {
		return func(s *gateScript) (_, _ any) {
			allowed, got := s.gate.offer(s.lifecycle, s.position(n), s.now)
			return []any{got, allowed.position.Offset}, []any{want, wantOffset}
		}
	}
	held := func(n int) step { return offer(n, commitLater, 0) }
	behind := func(want bool) step {
		return func(s *gateScript) (_, _ any) { return s.gate.isBehind(), want }
	}
	committed := func(want samsa.Offset) step {
		return func(s *gateScript) (_, _ any) { return s.gate.committedOffset, want }
	}
	transaction := func(want verdict) step {
		return func(s *gateScript) (_, _ any) { return s.gate.transactionVerdict(), want }
	}

	for name, steps := range map[string][]step{
		"only changes are committed":  {needs(0, false), needs(1, true), commit(1), committed(1), needs(1, false)},
		"a commit can be forced":      {force, needs(0, true), commit(0), needs(0, false)},
		"a failed commit is repeated": {written(1), offer(1, commitNow, 1), needs(1, true), committed(0)},
		"a handover commits":          {written(1), becomes(handingOver), offer(1, commitNow, 1)},
		"a lost partition does not":   {held(1), written(2), becomes(gone), offer(2, commitNever, 0), offer(3, commitNever, 0)},

		"a position waits for its writes": {held(2), written(1), held(2), written(2), offer(2, commitNow, 2)},
		"a slow log only delays commits":  {held(1), held(2), written(1), offer(3, commitNow, 1), held(4), written(3), offer(5, commitNow, 3)},
		"a held position never follows":   {held(1), written(2), offer(2, commitNow, 2), held(3)},
		"a stuck log is reported once": {
			held(2), after(maxCommitHoldTime), held(3), behind(false),
			after(1), offer(3, commitOverdue, 0), held(3), behind(true), written(1), behind(false),
		},
		"progress restarts the hold time": {held(1), after(time.Hour), written(1), offer(2, commitNow, 1), after(maxCommitHoldTime), held(3)},

		"output stops ordinary commits": {
			written(2), firstOutput, moreOutput, needs(1, false), begin(1), needs(2, false),
			complete, committed(1), needs(1, false), needs(2, true),
		},
		"a position from before the output may go": {written(1), needs(1, true), firstOutput, offer(1, commitNow, 1)},
		"later output needs the next transaction":  {firstOutput, begin(1), firstOutput, complete, needs(2, false), begin(2), complete, noOutput},
		"a transaction waits for its writes":       {firstOutput, begin(1), transaction(commitLater), written(1), transaction(commitNow)},
		"a transaction replaces a held position":   {held(1), firstOutput, begin(2), written(2), complete, held(3)},
		"a transaction needs a position":           {firstOutput, begin(-1), transaction(commitNever)},
		"offset 0 is a position":                   {firstOutput, begin(0), transaction(commitNow)},
		"discarded output commits nothing":         {written(1), firstOutput, begin(1), firstOutput, discard, noOutput, transaction(commitNever), committed(0)},
	} {
		t.Run(name, func(t *testing.T) {
			s := &gateScript{lifecycle: lifecycle{running, owned}}
			for i, step := range steps {
				got, want := step(s)
				require.Equal(t, want, got, "step %d", i)
			}
		})
	}
}
