package handle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// causeLossyElection recreates ordersPartition, and makes it look as if it had lost all records after
// its first ten. It returns the epoch of the new leader.
func (f *openerFixture) causeLossyElection() samsa.Epoch {
	require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
	require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders", Durability: samsa.Unsynced}))
	f.cluster.Seed(f, "orders", make([]samsatest.Record, 10)...)
	require.NoError(f, f.consumer.Close())
	synctest.Wait()
	require.NoError(f, f.cluster.Kill(1))
	require.NoError(f, f.cluster.Restart(f.Context(), 1))
	time.Sleep(5 * time.Second)

	f.newConsumer("mail")
	require.Len(f, f.poll(), 10)
	id, err := f.log.router.ResolvePartition(f.Context(), "orders", 0)
	require.NoError(f, err)
	epoch := f.log.router.LossyEpoch(id)
	require.Positive(f, epoch)
	return epoch
}

func TestPollerRecognizesRecordThatReplacesLostOne(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		lossy := f.causeLossyElection()
		p := &poller{member: f.member}
		for name, tc := range map[string]struct {
			offset                   samsa.Offset
			commitEpoch, recordEpoch samsa.Epoch
			want                     bool
		}{
			"written after the loss":   {14, 0, lossy, true},
			"written before the loss":  {9, 0, 0, false},
			"beyond the commit":        {15, 0, lossy, false},
			"committed without epoch":  {14, -1, lossy, false},
			"committed after the loss": {14, lossy, lossy + 1, false},
		} {
			s := newPartitionState(f.member, samsa.Position{Offset: 15, Epoch: tc.commitEpoch}, false)
			rec := samsa.Record{Topic: "orders", Offset: tc.offset, Epoch: tc.recordEpoch}
			require.Equal(f, tc.want, p.replacesLostRecord(s, &rec), name)
		}
		f.requireLogged("partition truncated.* offset=15 next_offset=14")
	})
}

func TestWaitLogRestoreResumesAtFirstLostOffset(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.causeLossyElection()
		s := f.takeOver(samsa.Position{TopicPartition: ordersPartition, Offset: 15})
		f.requirePartition(s, running, 10)
		f.requireLogged("partition truncated.* offset=15 next_offset=10")
	})
}

func TestWaitLogRestoreReadsRecordsOfLostJobsBelowTruncation(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		budget := backlog.NewBudget()
		index := backlog.NewReplay(0, backlog.Takeover{}, budget).Index(backlog.Checkpoint{}, backlog.Policy{}, budget)
		index.Add(0, 0, f.job(3))
		previous := window.New(samsa.Position{TopicPartition: ordersPartition, Offset: 15}, f.cfg.Attempts)
		previous.Attach(index, f.sourceID)
		f.deleteLog()
		f.causeLossyElection()

		s := f.takeOver(previous.Position(time.Now()))
		f.requirePartition(s, awaitingRecords, 3)
		f.requireLogged("partition truncated", "wait topic was deleted")
	})
}
