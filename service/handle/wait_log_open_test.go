package handle

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/keystate"
)

func TestWaitLogRefusalsAreErrorsThatNeedAnOperator(t *testing.T) {
	for _, err := range []error{samsa.ErrDenied, samsa.ErrUnsupported, samsa.ErrInvalidTopic, errBadWaitTopic} {
		require.True(t, isRefusal(fmt.Errorf("open: %w", err)), err)
	}
	for _, err := range []error{nil, errNoWaitLog, errWaitLogChanged, context.DeadlineExceeded} {
		require.False(t, isRefusal(err), err)
	}
}

func TestWaitLogRestoreContinuesAfterCommittedJobs(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		commit := f.previousCommit()
		f.store(f.job(5).Entry())
		s := f.takeOver(commit)
		f.requirePartition(s, running, 5)
		f.requireLogged()
		require.Equal(f, f.sourceID, s.wait.topicID)
		require.Zero(f, s.wait.storeAfter)
		require.Equal(f, s.wait.index.Owner(), f.committed().Checkpoint.Owner)
		require.Equal(f, 1, f.committed().Checkpoint.Waiting)
		for range f.open(s).replay.Rejected() {
			f.Fatal("the uncommitted job is still in the log")
		}

		require.Equal(f, 1, f.jobBudget.Used())
		f.drop()
		require.Zero(f, f.jobBudget.Used())
		require.Error(f, s.wait.ctx.Err())
	})
}

func TestWaitLogRestoreReadsRecordsOfUnavailableJobsAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   func(*openerFixture)
		phase   phase
		logged  string
		refused bool
	}{
		"deleted":   {(*openerFixture).deleteLog, awaitingRecords, "wait topic was deleted", false},
		"recreated": {func(f *openerFixture) { f.deleteLog(); f.createLog() }, running, "wait topic was deleted", false},
		"denied":    {func(f *openerFixture) { f.denyWrites.Store(true) }, awaitingRecords, "wait topic not usable", true},
	} {
		t.Run(name, func(t *testing.T) {
			withOpener(t, func(f *openerFixture) {
				commit := f.previousCommit()
				tc.fault(f)
				s := f.takeOver(commit)
				f.requirePartition(s, tc.phase, 0)
				f.requireLogged(tc.logged)
				require.Equal(f, tc.refused, s.wait.refused)
			})
		})
	}
}

func TestWaitLogRestoreReportsExpiredRecordsThatHaveNoJob(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		commit := f.previousCommit()
		f.store(f.job(6).Entry())
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.Context(), 7)
		require.NoError(f, err)
		f.takeOver(commit)
		f.requireLogged(`open records expired.* offsets=\[5\]`)
		require.Equal(f, 2, f.committed().Checkpoint.Waiting)
	})
}

func TestWaitLogRestoreResumesAfterRescuedRecord(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		commit := f.previousCommit()
		f.store(f.job(5).Entry())
		f.expireOrdersBefore(6)
		require.NoError(f, f.consumer.Pause(ordersPartition)) // or it would skip the expired record itself
		s := f.assign(commit)
		s.phase = replaying
		require.NoError(f, f.restore(s))
		f.requirePartition(s, running, 6)
		f.requireLogged()
	})
}

func TestWaitLogDeletionCausesRejoinIfStateCannotBeChecked(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(f.previousCommit())
		f.deleteLog()
		client, err := f.cluster.Dial(f.Context())
		require.NoError(f, err)
		binding, err := keystate.Bind(f.Context(), client, keystate.Names{Group: "mail", Input: "orders", State: "totals"})
		require.NoError(f, err)
		require.NoError(f, client.Close())
		f.layout = &stateLayout{Binding: binding}

		require.ErrorIs(f, f.restore(s), errRejoin)
		require.ErrorIs(f, context.Cause(f.readCtx), errRejoin)
	})
}

func TestWaitLogRefusalPausesStateOnlyIfJobsAreWaiting(t *testing.T) {
	for waiting, want := range []error{nil, samsa.ErrDenied} {
		withOpener(t, func(f *openerFixture) {
			s := f.assign(f.previousCommit())
			s.phase = replaying
			s.wait.takeover.Checkpoint.Waiting = waiting
			m := &member{cfg: f.cfg, tickers: f.tickers, layout: &stateLayout{Binding: new(keystate.Binding)}}
			s.state.keeper = &stateKeeper{member: m, mu: f.mu}
			f.denyWrites.Store(true)
			require.ErrorIs(f, f.restore(s), want)
			require.ErrorIs(f, s.state.startErr, want)
		})
	}
}

func TestWaitLogRestoreKeepsPartitionPausedUntilRetrySucceeds(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		commit := f.previousCommit()
		f.cluster.FailNextSend(f, f.log.topic, samsatest.Rejected)
		s := f.takeOver(commit)
		f.requirePartition(s, replaying, 5)
		f.requireLogged("wait topic not readable")
		time.Sleep(waitLogRetryDelay)
		f.requirePartition(s, running, 5)
	})
}

func TestWaitLogIsNotReopenedSoonAfterRefusal(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.denyWrites.Store(true)
		opens := 0
		f.cfg.Backoff = func(int) time.Duration { opens++; return 0 } // each open calls it once
		s := f.takeOver(ordersPosition(0))
		require.Equal(f, 1, opens)
		require.WithinDuration(f, time.Now().Add(waitLogRefusalDelay), s.wait.storeAfter, time.Second)
	})
}

func TestWaitLogShutdownAwaitsRestore(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.cfg.Backoff = func(int) time.Duration { time.Sleep(5 * time.Second); return 0 }
		began := time.Now()
		f.takeOver(ordersPosition(0))
		f.drop()
		f.awaitExit()
		require.Equal(f, 5*time.Second, time.Since(began))
		f.requireLogged()
	})
}

func TestWaitLogRestoreWithoutCommitKeepsPositionOfConsumer(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.store(f.job(3).Entry()) // deleting it takes a commit
		before := f.consumer.Processed()
		s := f.takeOver(ordersPosition(-1))
		f.requirePartition(s, running, 10)
		require.EqualValues(f, 10, f.committed().Offset)
		require.Equal(f, before, f.consumer.Processed(), "a seek would forget the leader epoch")
	})
}

func TestWaitLogStartOffsetIsPolledWithBackoff(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(-1))
		for _, joinAfter := range []time.Duration{10 * time.Millisecond, 5 * time.Second} {
			f.newConsumer(joinAfter.String())
			began, found := time.Now(), make(chan error, 1)
			go func() {
				_, err := f.awaitStartOffset(s)
				found <- err
			}()
			time.Sleep(joinAfter)
			require.Empty(f, found)
			require.NotEmpty(f, f.poll())
			joined := time.Now()
			require.NoError(f, <-found)
			require.LessOrEqual(f, time.Since(joined), min(2*joined.Sub(began), time.Second))
		}

		f.newConsumer("never")
		time.AfterFunc(time.Second, f.drop)
		_, err := f.awaitStartOffset(s)
		require.ErrorIs(f, err, context.Canceled)
	})
}

func TestWaitLogIsNotAttachedToDroppedPartition(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(0))
		f.drop()
		s.wait.ctx = f.Context() // as if all requests had returned before the drop
		require.NoError(f, f.restore(s))
		f.openWhileRunning(s)
		require.Nil(f, s.wait.index)
	})
}

func TestWaitLogFailureOfDroppedPartitionIsNotLogged(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(0))
		f.drop()
		f.openWhileRunning(s)
		f.requireLogged()
	})
}

func TestWaitLogIsCreatedForRunningPartition(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.deleteLog()
		s := f.assign(ordersPosition(0))
		s.wait.refused = true
		f.openWhileRunning(s)
		require.True(f, s.wait.log.exists())
		require.False(f, s.wait.refused)
		require.Zero(f, s.wait.storeAfter)
		f.requireLogged()
	})
}

func TestWaitLogOfRunningPartitionIsPostponed(t *testing.T) {
	for name, tc := range map[string]struct {
		fault  func(*openerFixture)
		delay  time.Duration
		logged []string
		abort  error
	}{
		"transient error": {
			fault: func(f *openerFixture) { f.cluster.FailNextSend(f, f.log.topic, samsatest.Rejected) },
			delay: waitLogRetryDelay, logged: []string{"waiting records not stored"},
		},
		"not the owner": {
			fault: func(f *openerFixture) { f.newConsumer("mail") },
			delay: waitLogRetryDelay, logged: []string{"waiting records not stored"},
		},
		"denied": {
			fault: func(f *openerFixture) { f.denyWrites.Store(true) },
			delay: waitLogRefusalDelay, logged: []string{"wait topic not usable"},
		},
		"log has jobs": {
			fault: func(f *openerFixture) { f.store(f.job(0).Entry()) },
			delay: waitLogRefusalDelay, abort: errRejoin,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOpener(t, func(f *openerFixture) {
				s := f.assign(ordersPosition(0))
				tc.fault(f)
				f.openWhileRunning(s)
				require.Nil(f, s.wait.log)
				require.Equal(f, tc.delay, time.Until(s.wait.storeAfter))
				require.ErrorIs(f, context.Cause(f.readCtx), tc.abort)
				f.requireLogged(tc.logged...)
			})
		})
	}
}

func TestWaitLogCheckpointPassesToNewOwner(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(5))
		s.wait.takeover.Checkpoint = &backlog.Checkpoint{Owner: 1, StoredBefore: 4, RationFullAt: 99}
		got := f.open(s).checkpoint
		require.Equal(f, backlog.Checkpoint{Log: backlog.Fingerprint(f.log.id.Topic), Owner: got.Owner, Replayed: 1, StoredBefore: 4, RationFullAt: 99}, got)
		require.NotEqual(f, got.Owner, f.open(s).checkpoint.Owner)
	})
}

func TestWaitLogPolicyHasBackoffBeforeLastAttempt(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(0))
		f.cfg.Backoff = func(attempt int) time.Duration { return time.Second << attempt }
		for attempts, want := range map[int]time.Duration{-1: 0, 1: 0, 2: 2 * time.Second, 5: 16 * time.Second} {
			f.cfg.Attempts = attempts
			require.Equal(f, backlog.Policy{MaxAttempts: attempts, LastBackoff: want}, f.open(s).policy)
		}
	})
}

func TestWaitLogReplayReportsForeignRecords(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.store(samsa.Record{Key: []byte("foreign")})
		require.True(f, f.open(f.assign(ordersPosition(0))).replay.Empty())
		f.requireLogged("foreign records.* records=1$")
	})
}

func TestWaitLogBudgetIsDividedAmongPartitions(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.assignment.onAssigned([]samsa.TopicPartition{ordersPartition})
		f.awaitExit()
		require.Equal(f, 1, f.jobBudget.Partitions)
	})
}

func TestWaitLogOrphansAreDeletedAfterOneCommitAndReported(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		var orphans []samsa.Record
		for source := range samsa.Offset(4100) { // their tombstones take two writes
			orphans = append(orphans, (&backlog.Payload{Owner: 1, Source: source}).Entry())
		}
		f.store(orphans...)
		s := f.assign(ordersPosition(3))
		opened := f.open(s)
		synctest.Wait()
		f.groupRequests.Store(0)
		require.NoError(f, f.deleteRejectedJobs(s, opened, s.wait.takeover))
		require.EqualValues(f, 1, f.groupRequests.Load())
		require.EqualValues(f, 3, f.committed().Offset)
		require.True(f, f.open(s).replay.Empty())
		f.requireLogged(`deleted topic discarded.* records=1000 offsets="\[0 1 `, `\[1000 `, `\[2000 `, `\[3000 `, `records=100 .* 4099\]`)
	})
}

func TestWaitLogKeepsRejectedJobsIfWriteOrCommitFails(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.store(f.job(0).Entry())
		s := f.assign(ordersPosition(0))
		opened := f.open(s)
		f.cluster.FailNextSend(f, f.log.topic, samsatest.Rejected)
		require.Error(f, f.deleteRejectedJobs(s, opened, s.wait.takeover))
		f.newConsumer("mail")
		require.ErrorIs(f, f.deleteRejectedJobs(s, opened, s.wait.takeover), samsa.ErrNotAssigned)
		require.False(f, f.open(f.assign(ordersPosition(-1))).replay.Empty())
	})
}

func TestWaitLogDeletionIsReportedIfItHadJobs(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(0))
		for _, jobs := range []backlog.Summary{{}, {Waiting: 1}, {Scheduled: 1}} {
			f.reportDeletedWaitLog(s, &backlog.Checkpoint{Summary: jobs})
		}
		f.requireLogged("ERROR.* waiting=1 scheduled=0", "ERROR.* waiting=0 scheduled=1")
	})
}

func TestWaitLogWarningIsRepeatedDailyPerTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &openerFixture{T: t} // without a cluster, a day passes at once
		m := &member{cfg: Config{Logger: slog.New(slog.NewTextHandler(f, nil))}, handlerCtx: t.Context()}
		opener := &waitLogOpener{member: m, mu: newMonitor()}
		warn := func(topic string, p samsa.PartitionID, msg string) {
			pos := samsa.Position{Topic: topic, Partition: p}
			opener.warnAboutWaitLog(newPartitionState(m, pos, false), msg, nil)
		}
		warn("orders", 0, "denied")
		warn("orders", 1, "denied")
		warn("orders", 0, "slow")
		warn("refunds", 0, "denied")
		f.requireLogged("denied.* topic=orders", "slow.* topic=orders", "denied.* topic=refunds")

		time.Sleep(24*time.Hour - 1)
		warn("returns", 0, "denied")
		warn("orders", 0, "denied")
		f.requireLogged("denied.* topic=returns")
		time.Sleep(1)
		warn("orders", 0, "denied")
		f.requireLogged("denied")
	})
}
