package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// limited has space for the archive, and for about 20 more segments.
var limited = samsatest.Config{Brokers: 1, Broker: samsa.Config{DiskLimit: 20 << 20}}

// fillDisk sends to a topic until the disk rejects a record.
func (s *deletionSite) fillDisk(topic string) {
	var err error
	for err == nil {
		err = s.sendSegment(topic)
	}
	require.ErrorContains(s, err, "disk full")
}

func TestSendSucceedsAfterADeletionHasMadeRoom(t *testing.T) {
	for _, d := range deletions {
		t.Run(d.name, func(t *testing.T) {
			runWithSlowRemovals(t, limited, func(s *deletionSite) {
				s.fillDisk("orders")
				d.delete(s)
				synctest.Wait()
				s.fill("orders", 5)
				require.Greater(s, s.segmentsOf(1, archiveTopic), archiveSegments/2, "a send waits only for the space that it needs")
				require.LessOrEqual(s, s.Disk(1).Used(), limited.Broker.DiskLimit)
				s.fill("orders", archiveSegments/2)
			})
		})
	}
}

func TestTopicIsCreatedAfterADeletionOnADiskWithoutAFreeByte(t *testing.T) {
	runWithSlowRemovals(t, one, func(s *deletionSite) {
		s.deleteArchive()
		time.Sleep(removalTime / 2)
		s.Disk(1).Limit(s.Disk(1).Used())
		s.Disk(1).LimitNames(true)
		require.NoError(s, s.Client().CreateTopic(s.Context(), samsa.TopicConfig{Name: "visits"}))
		time.Sleep(3 * removalTime)
		require.Len(s, s.dirsOf(1, "visits"), 1)
		require.False(s, s.Client().Cluster().Brokers[0].Full)
	})
}

// A broker that is short of space compacts early. The files of deleted records must not make it do so.
func TestQueuedFilesTriggerNoRewrite(t *testing.T) {
	for _, deletes := range []bool{true, false} {
		cfg := limited
		cfg.Topics = []samsa.TopicConfig{{Name: "prices", Compact: true}}
		runWithSlowRemovals(t, cfg, func(s *deletionSite) {
			s.fill("prices", 2)
			s.fill("orders", 15)
			if deletes {
				s.deleteArchive() // before the first cleanup, which begins after a second
			}
			time.Sleep(time.Minute)
			require.Equal(s, !deletes, s.rewritten.Load())
		})
	}
}
