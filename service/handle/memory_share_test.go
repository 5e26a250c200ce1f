package handle

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/turns"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/backlog"
)

func shareOf(available, sharers int64) memoryShare {
	s := memoryShare{available, new(atomic.Int64)}
	s.sharers.Store(sharers)
	return s
}

func TestBuffersShrinkWithTheRunnersShare(t *testing.T) {
	share := shareOf(512<<20, 2)
	records, output := memoryBudget{share: share}, outbox{share: share}
	output.diskLimitBytes = 1 << 30
	s := new(partitionState)
	records.add(s, 16<<20)
	output.bytes = 2<<20 - 1
	records.updateExceededFlags(true)
	require.False(t, records.isExceeded() || output.isBacklogged())
	records.add(s, 1)
	output.bytes++
	records.updateExceededFlags(true)
	require.True(t, records.isScarce(s))
	require.True(t, output.isBacklogged())
}

func TestOutboxStaysWithinTheDiskLimit(t *testing.T) {
	for reported, limit := range map[int]int{0: 128 << 10, 3 << 20: 3 << 20, 1 << 30: 8 << 20} {
		output := outbox{
			share:          shareOf(8<<30, 1),
			diskLimitBytes: reported,
			bytes:          limit - 1,
		}
		require.False(t, output.isBacklogged())
		output.bytes++
		require.True(t, output.isBacklogged())
	}
}

func TestPartitionPausesAQuarterOfItsShareAboveWhereItResumes(t *testing.T) {
	const share = memoryBudgetBytes / 2
	for _, tt := range []struct {
		idleWorker, paused bool
		limit              int
	}{
		{idleWorker: true, paused: true, limit: share},
		{idleWorker: true, limit: share + share/4},
		{paused: true, limit: share / 4},
		{limit: share / 2},
	} {
		s, other := new(partitionState), new(partitionState)
		s.dispatch.paused = tt.paused
		s.dispatch.turns.lag = new(turns.Average).NewLag()
		b := memoryBudget{share: shareOf(1<<30, 1), partitions: partitionMap{{Partition: 0}: s, {Partition: 1}: other}}
		b.add(other, memoryBudgetBytes)
		b.add(s, tt.limit)
		b.updateExceededFlags(tt.idleWorker)
		require.False(t, b.mustPause(s), "%+v", tt)
		b.add(s, 1)
		require.True(t, b.mustPause(s), "%+v", tt)
	}
}

func TestJobBudgetLeavesSpaceForAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 4}))
		w := waitLogOpener{member: &member{client: client}, share: shareOf(512<<20, 1), jobBudget: newJobBudget()}
		w.divideJobBudget([]samsa.TopicPartition{{Topic: "orders"}, {Topic: "orders", Partition: 1}})
		require.Equal(t, backlog.Budget{MaxJobs: 300_000, MaxScheduled: 700_000, Partitions: 2}, *w.jobBudget)
	})
}

func TestFullDeadLetterIndexKeepsIDsUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t, topics.DeadLetterTopic("mail")).Client()
		x := newDeadLetterIDIndex(client, "mail", shareOf(1<<30, 1))
		x.capacity = func() int { return 2 }
		idOf := func(offset samsa.Offset, value string) string {
			l := Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Value: []byte(value)}}
			require.NoError(t, x.reserveUniqueID(t.Context(), &l))
			return l.ID()
		}
		require.Equal(t, "orders/0@0", idOf(0, "a"))
		require.Equal(t, "orders/0@1", idOf(1, "a"))
		unindexed := idOf(2, "a")
		require.NotEqual(t, "orders/0@2", unindexed)
		require.NotEqual(t, unindexed, idOf(2, "b"))
		require.Equal(t, unindexed, idOf(2, "a"))
		require.Equal(t, "orders/0@1", idOf(1, "a"))
		require.Len(t, x.fingerprintByIDHash, 2)
	})
}
