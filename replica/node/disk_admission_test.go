package node

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/local"
)

// These are the limits of a broker with 16 MiB.
const (
	smallKeptFree     = 1 << 20
	smallHandlerSpace = 4 << 20
	smallNewWorkLimit = smallKeptFree + smallHandlerSpace
	smallShareLimit   = smallKeptFree + smallHandlerSpace/8 // for topics that have not used their share
)

// A shortFS reports a given free space.
type shortFS struct {
	log.FS
	free *atomic.Int64
}

func (s shortFS) Room(string) (int64, error) { return s.free.Load(), nil }

// A shortBroker is an in-memory broker of 16 MiB whose free space a test chooses.
type shortBroker struct {
	*testing.T
	cluster *testCluster
	free    atomic.Int64
}

func newShortBroker(t *testing.T) *shortBroker {
	s := &shortBroker{T: t}
	s.free.Store(16 << 20)
	s.cluster = newCluster(t, 1, func(cfg *Config) { cfg.FS = shortFS{cfg.FS, &s.free} })
	return s
}

func (s *shortBroker) open(cfg partition.TopicConfig) *Replica {
	cfg.Partitions = 1
	id := s.cluster.createTopic(cfg)
	s.cluster.waitForISRSize(id, 1)
	synctest.Wait()
	return s.cluster.leaderNode(id).replica(id)
}

// admits reports whether r would pass the batch of p to its log, if that leaves the given space free.
func (s *shortBroker) admits(r *Replica, p local.Producer, left int64) bool {
	space := r.env.membership.diskSpace
	s.free.Store(0)
	require.Error(s, space.Claim(1<<30, 0)) // the next claim must query
	s.free.Store(left + int64(len(p.Batch)))
	defer s.free.Store(16 << 20)
	host := replicaCallbacks{replica: r}
	claimed, err := host.ClaimSpace(&p, p.Batch)
	host.ReleaseSpace(claimed)
	return err == nil
}

func TestClaimSpaceRefusesEachKindOfBatchAtItsLimit(t *testing.T) {
	var builder log.Builder
	builder.Append(0, []byte("key"), nil, nil)
	var (
		tombstone = local.Producer{Batch: builder.Build()}
		plain     = local.Producer{Batch: newBatch(1, 10)}
		large     = local.Producer{Batch: newBatch(1, 4<<10)}
		output    = local.Producer{Batch: transactionalBatch(7, 0, 0)}
		published = local.Producer{Batch: output.Batch, NewWork: true}
		query     = local.Producer{Batch: plain.Batch, Purpose: partition.ForJobQuery}
		end       = local.Producer{Batch: plain.Batch, Purpose: partition.ForJobEnd}
	)
	type request struct {
		name     string
		producer local.Producer
		limit    int64 // 0 if only the log may refuse it
	}
	for _, test := range []struct {
		topic    partition.TopicConfig
		requests []request
	}{
		{partition.TopicConfig{Name: "jobs"}, []request{
			{"plain", plain, smallNewWorkLimit},
			{"without a value", tombstone, smallNewWorkLimit},
			{"transaction without a consumer", published, smallNewWorkLimit},
			{"output", output, 0},
			{"query", query, smallNewWorkLimit},
			{"end", end, smallNewWorkLimit},
		}},
		{partition.TopicConfig{Name: "sums", Compact: true}, []request{{"value", plain, smallNewWorkLimit}, {"barrier", tombstone, 0}, {"state", output, 0}}},
		{partition.TopicConfig{Name: topics.JobCommandTopic("jobs")}, []request{{"command", plain, smallNewWorkLimit}, {"takeover", tombstone, 0}, {"output", output, smallShareLimit}}},
		{partition.TopicConfig{Name: topics.JobCommandTopic("jobs")}, []request{{"query", query, smallShareLimit}, {"end", end, smallShareLimit}}},
		{partition.TopicConfig{Name: topics.InboxTopic("sum")}, []request{{"end", end, smallNewWorkLimit}, {"message", plain, smallNewWorkLimit}, {"input", output, smallShareLimit}}},
		{partition.TopicConfig{Name: topics.RequeueTopic("mail")}, []request{{"letter", published, smallNewWorkLimit}}},
		{partition.TopicConfig{Name: topics.ControlTopic("mail")}, []request{{"request", plain, 0}}},
		{partition.TopicConfig{Name: topics.WaitTopic("mail", "jobs")}, []request{{"job", plain, smallShareLimit}, {"end", tombstone, 0}}},
		{partition.TopicConfig{Name: topics.DeadLetterTopic("mail")}, []request{{"letter", plain, smallKeptFree * 7 / 8}, {"drop", tombstone, 0}}},
		{partition.TopicConfig{Name: topics.CronTopic("mail")}, []request{{"slot", plain, 0}, {"other", large, smallKeptFree * 15 / 16}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShortBroker(t)
			r := s.open(test.topic)
			for _, req := range test.requests {
				require.True(t, s.admits(r, req.producer, req.limit), "%s: %s", test.topic.Name, req.name)
				if req.limit > 0 {
					require.False(t, s.admits(r, req.producer, req.limit-1), "%s: %s", test.topic.Name, req.name)
				}
			}
		})
	}
}

func TestClaimSpaceRefusesCopiesHalfwayOnceTheirTopicHasAQuarter(t *testing.T) {
	const halfway = smallNewWorkLimit - smallHandlerSpace/2
	for _, name := range []string{topics.InboxTopic("sum"), topics.JobCommandTopic("jobs")} {
		synctest.Test(t, func(t *testing.T) {
			s := newShortBroker(t)
			r := s.open(partition.TopicConfig{Name: name})
			output := local.Producer{Batch: transactionalBatch(7, 0, 0)}
			overhead := len(newBatch(1, 1<<18)) - 1<<18
			for range 2 {
				require.True(t, s.admits(r, output, halfway-1))
				_, err := r.Log.Append(r.Role().Epoch, newBatch(1, smallHandlerSpace/8-overhead))
				require.NoError(t, err)
			}
			require.False(t, s.admits(r, output, halfway-1))
			require.True(t, s.admits(r, output, halfway))
		})
	}
}

func TestClaimSpaceCountsRelatedTopicsTowardAShare(t *testing.T) {
	var (
		commands = topics.JobCommandTopic("jobs")
		wait     = topics.WaitTopic("mail", "jobs")
	)
	for _, test := range []struct {
		name         string
		purpose      partition.Purpose
		topic, other string
		otherBytes   int
		limit        int64
	}{
		{"commands with a small table", partition.ForWork, commands, topics.JobTableTopic("jobs"), smallHandlerSpace/4 - 1, smallShareLimit},
		{"commands with a large table", partition.ForWork, commands, topics.JobTableTopic("jobs"), smallHandlerSpace / 4, smallNewWorkLimit - smallHandlerSpace/2},
		{"commands with the table of another topic", partition.ForWork, commands, topics.JobTableTopic("other"), smallHandlerSpace / 4, smallShareLimit},
		{"inbox with a table", partition.ForWork, topics.InboxTopic("jobs"), topics.JobTableTopic("jobs"), smallHandlerSpace / 4, smallShareLimit},
		{"waiting job with small wait topics", partition.ForWork, wait, topics.WaitTopic("other", "jobs"), smallHandlerSpace/8 - 1, smallShareLimit},
		{"waiting job with large wait topics", partition.ForWork, wait, topics.WaitTopic("other", "jobs"), smallHandlerSpace / 8, smallNewWorkLimit - smallHandlerSpace/8},
		{"waiting job with other topics", partition.ForWork, wait, "jobs", smallHandlerSpace / 8, smallShareLimit},
		{"end with a large table", partition.ForJobEnd, commands, topics.JobTableTopic("jobs"), smallHandlerSpace / 4, smallNewWorkLimit - smallHandlerSpace/2},
		{"query with small tables", partition.ForJobQuery, commands, topics.JobTableTopic("other"), smallHandlerSpace/8 - 1, smallShareLimit},
		{"query with large tables", partition.ForJobQuery, commands, topics.JobTableTopic("other"), smallHandlerSpace / 8, smallNewWorkLimit - smallHandlerSpace/8},
		{"query with other commands", partition.ForJobQuery, commands, topics.JobCommandTopic("other"), smallHandlerSpace / 8, smallNewWorkLimit - smallHandlerSpace/8},
		{"query with other topics", partition.ForJobQuery, commands, "jobs", smallHandlerSpace / 8, smallShareLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShortBroker(t)
			r := s.open(partition.TopicConfig{Name: test.topic})
			other := s.open(partition.TopicConfig{Name: test.other})
			overhead := len(newBatch(1, 1<<18)) - 1<<18
			for _, bytes := range []int{test.otherBytes / 2, test.otherBytes - test.otherBytes/2} {
				_, err := other.Log.Append(other.Role().Epoch, newBatch(1, bytes-overhead))
				require.NoError(t, err)
			}
			p := local.Producer{Batch: transactionalBatch(7, 0, 0)}
			if test.purpose != partition.ForWork {
				p = local.Producer{Batch: newBatch(1, 10), Purpose: test.purpose}
			}
			require.True(t, s.admits(r, p, test.limit), test.name)
			require.False(t, s.admits(r, p, test.limit-1), test.name)
		})
	}
}

func TestFullMemoryAcceptsCommitsUntilTheyNeedCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShortBroker(t)
		commits := s.open(partition.TopicConfig{Name: "commits", Compact: true})
		commits.Topic.Name = control.OffsetsTopic
		commit := local.Producer{Batch: newBatch(1, 10)}
		size := int64(len(commit.Batch))

		overhead := len(newBatch(1, smallKeptFree/8)) - smallKeptFree/8
		_, err := commits.Log.Append(commits.Role().Epoch, newBatch(1, smallKeptFree/4-overhead-len(commit.Batch)))
		require.NoError(t, err)
		require.True(t, s.admits(commits, commit, 0))
		_, err = commits.Log.Append(commits.Role().Epoch, commit.Batch)
		require.NoError(t, err)
		require.False(t, s.admits(commits, commit, smallKeptFree-size-1))
		require.True(t, s.admits(commits, commit, smallKeptFree-size))
		require.True(t, s.admits(commits, local.Producer{Batch: log.Marker{}.Batch(0)}, 0))

		synctest.Wait()
		commits.env.cfg.InMemory = false
		require.True(t, s.admits(commits, commit, 0), "on a disk, the log decides")
		commits.env.cfg.InMemory = true
	})
}

func TestMemorySegmentsFillWholePages(t *testing.T) {
	for budget, want := range map[int64]int64{16 << 20: 256 << 10, 32<<20 - 1: 256 << 10, 32 << 20: 512 << 10, 1 << 30: 16 << 20} {
		require.Equal(t, want, memorySegmentBytes(budget), "%d bytes", budget)
	}
}

func TestTransactionBytesFollowTheFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShortBroker(t)
		n := s.cluster.node(1)
		for space, want := range map[int64]int64{1 << 20: 128 << 10, 8 << 20: 256 << 10, 1<<30 - 32: 32<<20 - 1, 1 << 30: 0} {
			s.free.Store(smallKeptFree + space)
			require.Error(t, n.diskSpace.Claim(1<<30, 1)) // it queries the disk
			require.Equal(t, want, n.transactionBytes(), space)
		}
	})
}
