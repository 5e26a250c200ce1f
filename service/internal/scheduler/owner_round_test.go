package scheduler

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestOwnerSkipsDeletedCommands(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.store(sendAfter("deleted", time.Hour))
		_, err := f.service.client.Topic(f.commands).Partition(0).DeleteBefore(t.Context(), 1)
		require.NoError(t, err)
		require.True(t, f.round(sendAfter("kept", time.Hour)))
		require.Equal(t, 1, f.index.Len())
	})
}

func TestOwnerRewindsACursorBeyondTheEndOfTheCommands(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.cursor.Next = 100
		f.round()
		f.round(sendAfter("a", time.Hour))
		require.Equal(t, 1, f.index.Len())
	})
}

func TestOwnerDoesNotWaitForCommandsWithinARound(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		began := time.Now()
		require.True(t, f.round())
		require.Zero(t, time.Since(began))
	})
}

func TestOwnerHoldsDueJobsWhileAnEarlierCommandIsUndecided(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.round(sendAfter("a", time.Second))
		require.Zero(t, f.recheckAt)
		sender, err := f.service.client.NewTransactor(samsa.TransactorConfig{Timeout: time.Minute})
		require.NoError(t, err)
		require.NoError(t, sender.Do(t.Context(), func(tx *samsa.Tx) error {
			require.NoError(t, tx.Send(f.record(jobtable.Command{Op: jobtable.Cancel, ID: "a"})))
			require.NoError(t, tx.Flush())
			require.True(t, f.round(), "no job is due")
			require.Equal(t, recheckInterval, time.Until(f.recheckAt))
			time.Sleep(time.Second)
			require.False(t, f.round())
			return nil
		}))
		synctest.Wait()
		require.True(t, f.round())
		require.Zero(t, f.checkpoint.Pending)
		require.Empty(t, f.delivered())
	})
}

func TestOwnerAppliesCommandsBeyondItsBarrier(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.barrier = &barrier{time: time.Now().UnixMilli(), end: f.cursor.Next}
		require.True(t, f.round(sendAfter("a", time.Hour)))
		require.Equal(t, 1, f.index.Len())
	})
}

func TestOwnerCommitsAnEmptyRoundOnlyIfThePauseHasChanged(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.round(sendAfter("a", time.Hour))
		commits := func() bool {
			before := f.checkpoint.RoundStart
			f.round()
			return f.checkpoint.RoundStart != before
		}
		require.False(t, commits())
		f.pauseDeliveries()
		require.True(t, commits())
		require.False(t, commits())
		f.pausedUntil = time.Now()
		require.True(t, commits())
	})
}

func TestOwnerNeverLowersTheEpochOfItsCursor(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		leader := f.cursor.Epoch
		for _, c := range []struct{ before, after log.Epoch }{{leader - 1, leader}, {leader + 1, leader + 1}} {
			f.store(sendAfter("a", time.Hour))
			f.cursor.Epoch = c.before
			require.NoError(t, f.applyCommands(t.Context(), &jobtable.Round{Index: &f.index}, f.cursor.Next+1))
			require.Equal(t, c.after, f.cursor.Epoch)
		}
	})
}

func TestOwnerLooksAheadByALimitedNumberOfCommands(t *testing.T) {
	var o owner
	pending := jobtable.Entry{State: jobtable.Pending}
	var commands []storedCommand
	for i, id := range []string{"a", "b"} {
		require.NoError(t, o.index.Replay(0, samsa.Offset(i), jobtable.KeyOf(id), pending.Encode()))
		commands = append(commands, storedCommand{Op: jobtable.Cancel, ID: id})
	}
	require.Equal(t, []samsa.Offset{0}, o.offsetsLoadedBy(commands, 1))
	require.Equal(t, []samsa.Offset{0, 1}, o.offsetsLoadedBy(commands, 3))
}

// cacheSecondEntry reads the first of two adjacent entries, so that the read-ahead keeps the second.
func (f *ownerFixture) cacheSecondEntry(offsets []samsa.Offset) (isCached func() bool) {
	read := func(offset samsa.Offset) (fetched bool) {
		_, err := f.readAhead.Read(f.t.Context(), offset, func() []samsa.Offset {
			fetched = true
			return offsets
		})
		require.NoError(f.t, err)
		return fetched
	}
	read(offsets[0])
	read(offsets[0]) // only a read-ahead that has seen a batch fetches further ones
	return func() bool { return !read(offsets[1]) }
}

func TestOwnerLimitsItsReadAheadToTheDueJobs(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.round(sendAfter("a", time.Hour), sendAfter("b", time.Hour))
		isCached := f.cacheSecondEntry(f.index.Upcoming(2))
		now := time.Now().UnixMilli()
		require.NoError(t, f.deliverDue(t.Context(), &jobtable.Round{Index: &f.index, Now: now}, now))
		require.False(t, isCached())
	})
}

func TestOwnerKeepsItsReadAheadOnlyWhileItCanDeliverMore(t *testing.T) {
	for name, c := range map[string]struct {
		delay        time.Duration
		paused, kept bool
	}{
		"due":     {kept: true},
		"not due": {delay: time.Millisecond},
		"paused":  {paused: true},
	} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			f.round(sendAfter("a", time.Second+c.delay), sendAfter("b", time.Second+c.delay))
			offsets := f.index.Upcoming(2)
			for _, id := range []string{"x", "y"} { // these fill the next round
				large := sendAfter(id, time.Millisecond)
				large.Payload.Value = make([]byte, 512<<10)
				f.round(large)
			}
			isCached := f.cacheSecondEntry(offsets)
			if c.paused {
				f.pauseDeliveries()
			}
			time.Sleep(time.Second)
			f.round()
			require.Equal(t, c.kept, isCached(), name)
		})
	}
}

func TestOwnerCountsDeliveryFailuresOnlyInRoundsThatDeliver(t *testing.T) {
	for name, c := range map[string]struct {
		delivers     bool
		aborts, want int
	}{
		"delivery fails":       {delivers: true, aborts: maxAttempts, want: 2},
		"delivery succeeds":    {delivers: true, aborts: maxAttempts - 1, want: 0},
		"other round fails":    {aborts: maxAttempts, want: 1},
		"other round succeeds": {want: 1},
	} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			f.deliveryFailures = 1
			command := sendAfter("a", 0)
			command.Immediate = c.delivers
			f.store(command)
			for range c.aborts {
				f.cluster.FailNextTransaction(t, samsatest.Rejected)
			}
			_, err := f.runRound(t.Context())
			require.Equal(t, c.aborts == maxAttempts, err != nil, "%s: %v", name, err)
			require.Equal(t, c.want, f.deliveryFailures, name)
		})
	}
}

// slowCommits delays the commit of each transaction, and then applies its fault, if it has one.
type slowCommits struct {
	testhook.Observer
	delay time.Duration
	fault *testhook.Fault
}

func (s slowCommits) BeginWrite(testhook.Write) (*testhook.Fault, func(bool)) {
	time.Sleep(s.delay)
	return s.fault, func(bool) {}
}

func TestOwnerCountsTimeoutsUntilAQuickCommit(t *testing.T) {
	abort := new(testhook.Fault)
	for name, c := range map[string]struct {
		commits slowCommits
		want    int
	}{
		"quick commit": {slowCommits{delay: transactionTimeout - 1}, 0},
		"slow commit":  {slowCommits{delay: transactionTimeout}, 1},
		"quick abort":  {slowCommits{fault: abort}, 1},
		"slow abort":   {slowCommits{delay: transactionTimeout, fault: abort}, 2},
	} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			f.timeouts = 1
			f.mustCommit = true
			f.router.SetTestObserver(c.commits)
			defer f.router.SetTestObserver(nil)
			_, err := f.runRound(t.Context())
			require.Equal(t, c.commits.fault != nil, err != nil, "%s: %v", name, err)
			require.Equal(t, c.want, f.timeouts, name)
		})
	}
}

func TestProblemsLogsTheFirstMalformedRecord(t *testing.T) {
	var logged strings.Builder
	logger := slog.New(slog.NewTextHandler(&logged, nil))
	var p problems
	p.add(1, nil)
	p.log(logger, "table")
	require.Empty(t, logged.String())

	p.add(2, errors.New("first"))
	p.add(3, errors.New("second"))
	p.log(logger, "table")
	require.Contains(t, logged.String(), "records=2 offset=2 error=first")
}
