package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// A holdFixture has one broker whose partitions have three batches of two records, each in its own
// segment. One group stands at the same offset in all of them.
type holdFixture struct {
	t        *testing.T
	cluster  *testCluster
	node     *Node
	ids      []partition.ID
	warnings *warningCounter

	mu     sync.Mutex // guards the fields below
	offset log.Offset
	err    error
	delay  time.Duration
	polls  int
}

// A warningCounter counts the warnings of failed polls.
type warningCounter struct {
	slog.Handler
	count atomic.Int32
}

func (*warningCounter) Enabled(context.Context, slog.Level) bool { return true }

func (w *warningCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "groups unavailable") {
		w.count.Add(1)
	}
	return nil
}

func withHolds(t *testing.T, partitions int, test func(*holdFixture)) {
	synctest.Test(t, func(t *testing.T) {
		warnings := &warningCounter{Handler: slog.DiscardHandler}
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Logger = slog.New(warnings)
			cfg.HeartbeatInterval = time.Hour // so that days pass quickly
			cfg.SessionTimeout = 3 * time.Hour
		})
		f := &holdFixture{t: t, cluster: c, warnings: warnings}
		require.NoError(t, c.stopBroker(1)) // the groups must be attached before the node runs
		var err error
		f.node, err = Open(context.Background(), c.brokerConfig(1))
		require.NoError(t, err)
		f.node.AttachGroups(f.positions)
		c.runNode(1, f.node)
		c.waitUnfenced(1)

		first := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: partitions, Replicas: 1, MinISR: 1})
		for n := range partition.PartitionID(partitions) {
			id := partition.ID{Topic: first.Topic, Partition: n}
			c.waitForISRSize(id, 1)
			f.ids = append(f.ids, id)
			f.node.replica(id).Log.SetSegmentBytes(1)
			for range 3 {
				f.produce(id)
			}
		}
		synctest.Wait()
		test(f)
	})
}

func (f *holdFixture) produce(id partition.ID) {
	require.Equal(f.t, partition.OK, f.node.Produce(f.t.Context(), acksAllRequest(id), newBatch(2, 10)).Code)
}

func (f *holdFixture) positions(context.Context, func(partition.ID) (log.Offset, bool)) (group.Positions, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	time.Sleep(f.delay)
	f.polls++
	all := group.Positions{Unhandled: make(map[partition.ID]group.Position)}
	for _, id := range f.ids {
		all.Unhandled[id] = group.Position{Group: "mail", Offset: f.offset}
	}
	return all, f.err
}

// pollsDuring sleeps, and returns the number of polls since its previous call.
func (f *holdFixture) pollsDuring(d time.Duration) int {
	time.Sleep(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.polls
	f.polls = 0
	return n
}

// firstUnhandled asks for the first partition, and checks whether that takes a poll.
func (f *holdFixture) firstUnhandled(upTo log.Offset, wantPoll bool) log.Offset {
	f.t.Helper()
	before := f.polls
	first := newHoldRound(groupPollInterval).firstUnhandled(f.node.replica(f.ids[0]), upTo)
	require.Equal(f.t, wantPoll, f.polls > before, "polled")
	return first
}

func TestHoldRoundPollsOnceForAllPartitions(t *testing.T) {
	withHolds(t, 20, func(f *holdFixture) {
		f.offset = 3
		round := newHoldRound(groupPollInterval)
		for _, id := range f.ids {
			r := f.node.replica(id)
			require.EqualValues(f.t, 3, round.firstUnhandled(r, 6))
			require.EqualValues(f.t, 3, round.firstUnhandled(r, 4))
			require.Equal(f.t, hold{"mail", 2 * int64(len(newBatch(2, 10)))}, round.found[id])
		}
		require.Equal(f.t, 1, f.polls)
	})
}

func TestHoldRoundReusesOnlyPollsThatCoverTheRecords(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.offset = 100
		require.EqualValues(f.t, 4, f.firstUnhandled(4, true))
		time.Sleep(freshPollAge - 1)
		require.EqualValues(f.t, 6, f.firstUnhandled(6, false))
		f.produce(f.ids[0])
		require.EqualValues(f.t, 7, f.firstUnhandled(7, true), "the record is newer than the poll")

		f.offset = 4
		time.Sleep(freshPollAge)
		require.EqualValues(f.t, 4, f.firstUnhandled(4, true))
		time.Sleep(freshPollAge)
		require.EqualValues(f.t, 4, f.firstUnhandled(4, true), "a group at the bound is no obstacle")
		f.offset = 8
		time.Sleep(groupPollInterval - 1)
		require.EqualValues(f.t, 4, f.firstUnhandled(5, false))
		time.Sleep(1)
		require.EqualValues(f.t, 5, f.firstUnhandled(5, true))
	})
}

func TestHoldRoundDeletesNoRecordThatIsNewerThanThePoll(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.offset = 8
		require.EqualValues(f.t, 6, f.firstUnhandled(6, true))
		f.produce(f.ids[0])
		f.produce(f.ids[0])
		require.EqualValues(f.t, 6, f.firstUnhandled(10, false))
	})
}

func TestHoldRoundKeepsAllRecordsIfThePollFails(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.offset = 6
		f.err = errors.New("no coordinator")
		require.Zero(f.t, f.firstUnhandled(6, true))
		f.err = nil
		time.Sleep(groupPollBackoff - 1)
		require.Zero(f.t, f.firstUnhandled(6, false))
		time.Sleep(1)
		require.EqualValues(f.t, 6, f.firstUnhandled(6, true))
	})
}

func TestHoldRoundWarnsOfFailedPollsOncePerHour(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.firstUnhandled(6, true)
		require.Zero(f.t, f.warnings.count.Load())
		f.err = errors.New("no coordinator")
		time.Sleep(groupPollInterval)
		f.firstUnhandled(6, true)
		time.Sleep(pollWarningInterval - 1)
		f.firstUnhandled(6, true)
		require.EqualValues(f.t, 1, f.warnings.count.Load())
		time.Sleep(1)
		f.firstUnhandled(6, false)
		require.EqualValues(f.t, 2, f.warnings.count.Load())
	})
}

func TestHoldRoundReportsNoHoldForDeletedRecords(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		r := f.node.replica(f.ids[0])
		require.NoError(f.t, r.Trim(4))
		round := newHoldRound(groupPollInterval)
		for _, upTo := range []log.Offset{3, 4} {
			require.Equal(f.t, upTo, round.firstUnhandled(r, upTo))
		}
		require.Empty(f.t, round.found)
	})
}

func TestHoldRoundBoundsOnlyTheDefaultLimitsOfApplicationTopics(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		r := f.node.replica(f.ids[0])
		waits := func(topic partition.TopicConfig) (age, size bool) {
			bounds := newHoldRound(groupPollInterval).boundsFor(r, topic.WithDefaults(1, true))
			return bounds.Age != nil && bounds.Age(6) == 0, bounds.Size != nil && bounds.Size(6) == 0
		}
		requireWaits := func(topic partition.TopicConfig, wantAge, wantSize bool) {
			f.t.Helper()
			age, size := waits(topic)
			require.Equal(f.t, []bool{wantAge, wantSize}, []bool{age, size})
		}
		requireWaits(partition.TopicConfig{Name: "jobs"}, true, true)
		requireWaits(partition.TopicConfig{Name: "jobs", Retention: time.Hour}, false, true)
		requireWaits(partition.TopicConfig{Name: "jobs", Retention: 7 * 24 * time.Hour}, false, true)
		requireWaits(partition.TopicConfig{Name: "jobs", RetentionBytes: 256 << 20}, true, false)
		requireWaits(partition.TopicConfig{Name: topics.CronTopic("report")}, false, false)
		synctest.Wait()
		r.env.cfg.InMemory = false
		requireWaits(partition.TopicConfig{Name: "jobs"}, true, false)
		r.env.cfg.InMemory = true
	})
}

func TestHoldRoundReusesASlowPollForLonger(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.offset = 6
		f.delay = time.Second
		f.firstUnhandled(6, true)
		time.Sleep(10*time.Second - 1)
		f.firstUnhandled(6, false)
		time.Sleep(1)
		f.firstUnhandled(6, true)
	})
}

func TestHoldsCostAnIdleBrokerOnePollPerHour(t *testing.T) {
	withHolds(t, 3, func(f *holdFixture) {
		polls := f.pollsDuring
		require.Zero(f.t, polls(7*24*time.Hour-time.Hour), "nothing has expired")
		polls(24 * time.Hour)
		require.InDelta(f.t, 10, polls(10*time.Hour), 1)

		f.mu.Lock()
		f.offset = 6
		f.err = errors.New("no coordinator")
		f.mu.Unlock()
		polls(time.Hour + time.Minute)
		require.Zero(f.t, f.node.replica(f.ids[0]).Log.Start())
		f.mu.Lock()
		f.err = nil
		f.mu.Unlock()
		polls(2 * groupPollInterval)
		require.EqualValues(f.t, 6, f.node.replica(f.ids[0]).Log.Start())
		require.Zero(f.t, polls(24*time.Hour), "nothing is held")
	})
}

func TestHoldsExplainNamesTheGroupWithMostBytes(t *testing.T) {
	var h holds
	require.Empty(t, h.explain())
	id := func(n partition.PartitionID) partition.ID { return partition.ID{Partition: n} }
	h.eviction.Store(&map[partition.ID]hold{id(1): {"audit", 5}, id(2): {"mail", 4}})
	require.Contains(t, h.explain(), `5 bytes are kept until group "audit"`)
	h.retention.Store(&map[partition.ID]hold{id(0): {"audit", 7}, id(1): {"mail", 5}, id(2): {"mail", 1}, id(3): {"stats", 9}})
	require.Contains(t, h.explain(), `9 bytes are kept until group "mail" has handled them`)
}

func TestHoldsLimitEvictionFromMemory(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.offset = 3
		round := newHoldRound(evictionBackoff)
		require.True(f.t, f.node.newLogMaintainer().deleteOldestSegments(1, round))
		require.Empty(f.t, round.found, "the oldest segment is enough")
		require.False(f.t, f.node.newLogMaintainer().deleteOldestSegments(1<<30, round))
		require.EqualValues(f.t, 2, f.node.replica(f.ids[0]).Log.Start())
		require.Len(f.t, round.found, 1)
	})
}

func TestHoldsAreAskedOnlyForTheRecordsBeyondTheSizeLimit(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		r := f.node.replica(f.ids[0])
		var asked []log.Offset
		keepAll := func(upTo log.Offset) log.Offset {
			asked = append(asked, upTo)
			return 0
		}
		batchBytes := int64(len(newBatch(2, 10)))
		limits := []int64{3 * batchBytes, 2 * batchBytes}
		for _, limit := range limits {
			r.Retain(time.Now(), partition.TopicConfig{RetentionBytes: limit}, local.Bounds{Size: keepAll})
		}
		require.Equal(f.t, []log.Offset{2}, asked)
		require.Zero(f.t, r.Log.Start())

		// A disk that is short of space also applies the limit within a segment.
		r.Log.SetSegmentBytes(1 << 20)
		f.produce(r.ID)
		f.produce(r.ID)
		require.NoError(f.t, r.Trim(4))
		for _, limit := range limits {
			start, err := r.startForSize(retention.Policy{MaxBytes: limit}, keepAll)
			require.NoError(f.t, err)
			require.LessOrEqual(f.t, start, r.Log.Start())
		}
		require.Equal(f.t, []log.Offset{2, 6}, asked)
		start, err := r.startForSize(retention.Policy{MaxBytes: 2 * batchBytes}, nil)
		require.NoError(f.t, err)
		require.EqualValues(f.t, 6, start)
	})
}
