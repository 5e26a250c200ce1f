package handle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle/window"
)

func (f *openerFixture) expireOrdersBefore(offset samsa.Offset) {
	_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.Context(), offset)
	require.NoError(f, err)
}

// inheritUnfinished returns a partition whose previous owner has left some records unfinished.
func (f *openerFixture) inheritUnfinished(topic string, offsets ...samsa.Offset) *partitionState {
	w := window.New(samsa.Position{Topic: topic}, f.cfg.Attempts)
	for _, offset := range offsets {
		w.Take(time.Now(), offset, 0, new(window.Item))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.assignment.addPartition(w.Position(time.Now()))
}

func TestMaintainerReportsInheritedRecordsThatHaveExpired(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.inheritUnfinished("orders", 2, 3, 9)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.requireLogged()

		f.expireOrdersBefore(3)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.requireLogged(`open records expired.* offsets=\[2\]`)

		f.expireOrdersBefore(10)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.requireLogged(`open records expired.* offsets="\[3 9\]"`)
	})
}

func TestMaintainerReportsInheritedRecordThatWasCompacted(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "prices", Compact: true}))
		for _, key := range []string{"a", "b", "b"} {
			f.cluster.Seed(f, "prices", samsatest.Record{Key: key, Value: "1"})
		}
		f.cluster.RunCleanup(f, "prices", 0)
		f.assignment.maintainer.maintainPartition(f.Context(), f.inheritUnfinished("prices", 1, 2))
		f.requireLogged(`open records expired.* offsets=\[1\]`)
	})
}

func TestMaintainerWarnsOnceOfEachRecordThatRetentionOvertakes(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		s := f.assign(ordersPosition(0))
		now := time.Now()
		for offset := range samsa.Offset(3) {
			s.window.Take(now, offset, 0, new(window.Item))
		}
		s.window.Failed(now, s.window.Start(now), 10*time.Second)

		f.expireOrdersBefore(1)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.requireLogged(`retention overtook.* offsets=\[0\]`)

		f.expireOrdersBefore(2)
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		f.requireLogged(`retention overtook.* offsets=\[1\]`)
	})
}

func TestMaintainerEndsIsolationInEmptyPartition(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "empty"}))
		s := f.inheritUnfinished("empty")
		for range 2 { // further owners crash
			s.window = window.New(s.window.Position(time.Now()), f.cfg.Attempts)
		}
		require.True(f, s.window.IsolatingCrashSuspects())
		f.assignment.maintainer.maintainPartition(f.Context(), s)
		s.window.Position(time.Now())
		require.False(f, s.window.IsolatingCrashSuspects())
	})
}

func TestMaintainerTrimsOnlyRecordsThatTheGroupHasCommitted(t *testing.T) {
	for name, tc := range map[string]struct{ committed, trimmed, wantStart, wantTrimmed samsa.Offset }{
		"committed":         {5, 0, 5, 5},
		"committed further": {6, 0, 5, 5},
		"not committed":     {4, 0, 0, 0},
		"denied before":     {5, 5, 0, 5},
	} {
		t.Run(name, func(t *testing.T) {
			withOpener(t, func(f *openerFixture) {
				require.NoError(f, f.consumer.CommitAt(f.Context(), ordersPosition(tc.committed)))
				s := f.assign(ordersPosition(5))
				s.maintenance.trimmedOffset = tc.trimmed
				f.assignment.maintainer.trimRequeueTopic(f.Context(), s)
				info, err := f.partitionHandle(s).Info(f.Context())
				require.NoError(f, err)
				require.Equal(f, tc.wantStart, info.Start)
				require.Equal(f, tc.wantTrimmed, s.maintenance.trimmedOffset)
			})
		})
	}
}

func TestMaintainerKeepsProgressOfConcurrentTrim(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.consumer.CommitAt(f.Context(), ordersPosition(5)))
		s := f.assign(ordersPosition(5))
		f.cluster.Pause(1)
		done := make(chan struct{})
		go func() {
			defer close(done)
			f.assignment.maintainer.trimRequeueTopic(f.Context(), s)
		}()
		synctest.Wait()
		f.mu.Lock()
		s.maintenance.trimmedOffset = 7
		f.mu.Unlock()
		f.cluster.Resume(1)
		<-done
		require.EqualValues(f, 7, s.maintenance.trimmedOffset)
	})
}

func TestMaintainerRecognizesDeletedTopic(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		topic, _ := f.log.router.View.Topic("orders")
		m, id := f.assignment.maintainer, topic.ID.String()
		require.False(f, m.topicWasDeleted(f.Context(), ordersPartition, id, 9))
		require.True(f, m.topicWasDeleted(f.Context(), ordersPartition, id, 10), "the topic lacks the record")
		require.True(f, m.topicWasDeleted(f.Context(), ordersPartition, "another ID", 9))
		require.True(f, m.topicWasDeleted(f.Context(), samsa.TopicPartition{Topic: "missing"}, id, 9))
	})
}

func TestMaintainerReportsRevokedJobsOfRecreatedTopic(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		revoked := []*partitionState{f.takeOver(f.previousCommit())}
		f.assignment.maintainer.cleanUpRevokedPartitions(revoked)
		f.requireLogged()

		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders"}))
		f.assignment.maintainer.cleanUpRevokedPartitions(revoked)
		f.requireLogged("open records expired.* records=1 wait_topic=")
	})
}
