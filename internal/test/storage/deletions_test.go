package storage

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

var (
	one   = samsatest.Config{Brokers: 1}
	three = samsatest.Config{Brokers: 3}
)

func TestFailoverDoesNotWaitForADeletedTopic(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		s.deleteArchive()
		time.Sleep(time.Second)
		leader, err := s.Leader(s.Context(), "orders", 0)
		require.NoError(s, err)
		began := time.Now()
		require.NoError(s, s.Kill(leader))
		s.timeOfSends("orders")
		require.Less(s, time.Since(began), 5*time.Second)
		require.Greater(s, s.segmentsOf(leader%3+1, archiveTopic), archiveSegments/2)
	})
}

func TestDeleteBeforeDelaysNoSend(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		began := time.Now()
		s.trimArchive()
		require.Less(s, time.Since(began), time.Second)
		require.Less(s, s.timeOfSends(archiveTopic), 50*time.Millisecond)
		require.Equal(s, 2, s.countRecords(archiveTopic))
		awaitRemoval()
		for _, id := range s.Brokers() {
			require.Equal(s, 1, s.segmentsOf(id, archiveTopic))
		}
	})
}

func TestOnlyTheFirstDeletionWaitsForASlowDisk(t *testing.T) {
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		for i, want := range []time.Duration{100 * time.Millisecond, 0} {
			began := time.Now()
			_, err := s.Client().Topic(archiveTopic).Partition(0).DeleteBefore(s.Context(), samsa.Offset(10*(i+1)))
			require.NoError(s, err)
			require.Equal(s, want, time.Since(began))
		}
	})
}

func TestQuickDeletionFreesItsSpaceAndNameAtOnce(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		s.slow.Store(false)
		for _, id := range s.Brokers() {
			s.Disk(id).Before(func(op logtest.Op, _ string) {
				if op == logtest.Remove {
					time.Sleep(time.Duration(id) * 100 * time.Microsecond)
				}
			})
		}
		for _, leader := range []samsa.BrokerID{1, 3} { // the quickest and the slowest
			require.NoError(s, s.Client().Reassign(s.Context(), archiveTopic, 0, []samsa.BrokerID{leader, 2, 4 - leader}))
			time.Sleep(time.Minute)
			_, err := s.Client().Topic(archiveTopic).Partition(0).DeleteBefore(s.Context(), samsa.Offset(10*leader))
			require.NoError(s, err)
			for _, id := range s.Brokers() {
				require.Equal(s, archiveSegments-10*int(leader), s.segmentsOf(id, archiveTopic), "broker %d", id)
			}
		}
	})
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		s.Disk(1).Before(func(op logtest.Op, _ string) {
			if op == logtest.Remove {
				time.Sleep(100 * time.Microsecond)
			}
		})
		s.deleteArchive()
		time.Sleep(time.Millisecond)
		require.NoError(s, s.Client().CreateTopic(s.Context(), samsa.TopicConfig{Name: archiveTopic}))
		s.timeOfSends("orders")
		time.Sleep(time.Second)
		require.Equal(s, []string{"archive-0"}, s.dirsOf(1, archiveTopic))
	})
}

func TestTopicIsCreatedAgainDuringItsRemoval(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		began := time.Now()
		s.deleteArchive()
		require.NoError(s, s.Client().CreateTopic(s.Context(), samsa.TopicConfig{Name: archiveTopic}))
		s.Seed(s.T, archiveTopic, samsatest.Record{Value: "new"})
		require.Less(s, time.Since(began), time.Second)

		require.NoError(s, s.PowerFailAll())
		for _, id := range s.Brokers() {
			require.NoError(s, s.Restart(s.Context(), id))
			require.Len(s, s.dirsOf(id, archiveTopic), 2)
		}
		awaitRemoval()
		require.Equal(s, 1, s.countRecords(archiveTopic))
		for _, id := range s.Brokers() {
			require.Equal(s, 1, s.segmentsOf(id, archiveTopic))
		}
	})
}

func TestReplicaMovesBackDuringItsRemoval(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		reassign := func(replicas ...samsa.BrokerID) {
			require.NoError(s, s.Client().Reassign(s.Context(), archiveTopic, 0, replicas))
			require.NoError(s, s.Client().Topic(archiveTopic).Partition(0).AwaitReassigned(s.Context()))
		}
		for range 2 {
			reassign(1, 2)
			time.Sleep(time.Second)
			reassign(1, 2, 3)
		}
		require.Len(s, s.dirsOf(3, archiveTopic), 3)
		awaitRemoval()
		require.Len(s, s.dirsOf(3, archiveTopic), 1)
		reassign(3, 1)
		require.NoError(s, s.Kill(1))
		require.Equal(s, archiveSegments, s.countRecords(archiveTopic))
	})
}

func TestExpiredRecordsAreErasedBeforeALargeDeletion(t *testing.T) {
	for _, d := range deletions {
		t.Run(d.name, func(t *testing.T) {
			cfg := samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "visits", SegmentBytes: segmentBytes}}}
			runWithSlowRemovals(t, cfg, func(s *deletionSite) {
				s.fill("visits", 3)
				d.delete(s)
				_, err := s.Client().Topic("visits").Partition(0).DeleteBefore(s.Context(), 2)
				require.NoError(s, err)
				time.Sleep(6 * removalTime)
				require.Equal(s, 1, s.segmentsOf(1, "visits"))
				require.Greater(s, s.segmentsOf(1, archiveTopic), archiveSegments/2)
			})
		})
	}
}

func TestRetentionDelaysNoSend(t *testing.T) {
	runWithSlowRemovals(t, three, func(s *deletionSite) {
		require.NoError(s, s.Client().AlterTopic(s.Context(), samsa.TopicConfig{Name: archiveTopic, RetentionBytes: segmentBytes}))
		for s.segmentsOf(1, archiveTopic) > 3 {
			require.Less(s, s.timeOfSends(archiveTopic), 50*time.Millisecond)
			time.Sleep(500 * time.Millisecond)
		}
	})
}

func TestCloseRemovesFilesForTwoSecondsAndOpenResumes(t *testing.T) {
	for _, d := range deletions {
		t.Run(d.name, func(t *testing.T) {
			var logs bytes.Buffer
			const warning = "stopped before the files of deleted records were removed"
			cfg := samsatest.Config{Brokers: 1, Logger: slog.New(slog.NewTextHandler(&logs, nil))}
			runWithSlowRemovals(t, cfg, func(s *deletionSite) {
				d.delete(s)
				time.Sleep(time.Second)
				before, began := s.segmentsOf(1, archiveTopic), time.Now()
				require.NoError(s, s.Broker(1).Close())
				require.GreaterOrEqual(s, time.Since(began), 2*time.Second)
				require.Less(s, time.Since(began), 2*time.Second+removalTime)
				left := s.segmentsOf(1, archiveTopic)
				require.LessOrEqual(s, left, before-6)
				awaitRemoval()
				require.Equal(s, left, s.segmentsOf(1, archiveTopic), "the directory is unlocked")

				require.NoError(s, s.Kill(1))
				began = time.Now()
				require.NoError(s, s.Restart(s.Context(), 1))
				s.timeOfSends("orders")
				require.Less(s, time.Since(began), 2*time.Second)
				awaitRemoval()
				require.Equal(s, d.kept, s.segmentsOf(1, archiveTopic))
				require.Len(s, s.dirsOf(1, archiveTopic), d.kept)
			})
			require.Equal(t, 1, strings.Count(logs.String(), warning), "only the first stop leaves files")
		})
	}
}

func TestShutdownStopsTheRemovalWhenItsContextEnds(t *testing.T) {
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		s.trimArchive()
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(s.Context(), 500*time.Millisecond)
		defer cancel()
		began := time.Now()
		require.NoError(s, s.Broker(1).Shutdown(ctx))
		require.LessOrEqual(s, time.Since(began), 500*time.Millisecond+removalTime)
	})
}

func TestFailedRemovalIsRetried(t *testing.T) {
	for _, d := range deletions {
		t.Run(d.name, func(t *testing.T) {
			runWithSlowRemovals(t, one, func(s *deletionSite) {
				end := s.Disk(1).Inject(logtest.Fault{Op: logtest.Remove, Name: "*.log", Every: 1, Err: syscall.EPERM})
				d.delete(s)
				awaitRemoval()
				s.timeOfSends("orders")
				require.Equal(s, archiveSegments, s.segmentsOf(1, archiveTopic))
				end()
				awaitRemoval()
				require.Equal(s, d.kept, s.segmentsOf(1, archiveTopic))
			})
		})
	}
}

func TestFailedRemovalIsRetriedAfterTenSecondsBesideOtherDeletions(t *testing.T) {
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		s.slow.Store(false)
		deleteBefore := func(offset samsa.Offset) {
			_, err := s.Client().Topic(archiveTopic).Partition(0).DeleteBefore(s.Context(), offset)
			require.NoError(s, err)
		}
		s.Disk(1).Inject(logtest.Fault{Op: logtest.Remove, Name: "*.log", Err: syscall.EBUSY})
		deleteBefore(1)
		time.Sleep(9 * time.Second)
		deleteBefore(2)
		time.Sleep(900 * time.Millisecond)
		require.Equal(s, archiveSegments-1, s.segmentsOf(1, archiveTopic))
		time.Sleep(200 * time.Millisecond)
		require.Equal(s, archiveSegments-2, s.segmentsOf(1, archiveTopic))
	})
}

func TestFailedSyncOfARemovalStopsTheBroker(t *testing.T) {
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		s.deleteArchive()
		time.Sleep(time.Second)
		s.Disk(1).Inject(logtest.Fault{Op: logtest.SyncDir, Name: "archive-0", Err: syscall.EIO})
		awaitRemoval()
		require.ErrorIs(s, s.Broker(1).Err(), syscall.EIO)
		require.NoError(s, s.Kill(1))
	})
}
