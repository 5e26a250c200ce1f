package logread

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
)

// A link is the transport of the model's readers.
type link struct {
	transport.Node
	network *transport.Network

	hidesRemoved  atomic.Bool // as Kafka does
	losesMetadata atomic.Bool
	losesFetches  atomic.Bool
	confirmations atomic.Int32
	fetches       atomic.Int32
}

func (l *link) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	l.Node, err = l.network.Join(addr, h)
	return l, err
}

func (l *link) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.Read.Kind {
		l.fetches.Add(1)
	}
	resp, err := l.Node.Call(ctx, to, req)
	switch {
	case err != nil:
	case req.Kind == protocol.Metadata.Kind && l.losesMetadata.Load(), req.Kind == protocol.Read.Kind && l.losesFetches.Load():
		<-ctx.Done()
		return transport.Frame{}, ctx.Err()
	case req.Kind == protocol.PartitionInfo.Kind:
		if info, _ := protocol.PartitionInfo.DecodeRequest(req.Head); info.Confirm {
			l.confirmations.Add(1)
		}
	case req.Kind == protocol.Read.Kind && l.hidesRemoved.Load():
		read, err := protocol.Read.DecodeResponse(resp.Head)
		for i := range read.Partitions {
			read.Partitions[i].Removed, read.Partitions[i].RemovedKnown = 0, false
		}
		return protocol.Read.ResponseFrame(read, resp.Data), err
	}
	return resp, err
}

// withCurrentTail runs a test on a model whose tail has read a few records.
func withCurrentTail(t *testing.T, test func(*model)) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 0)
		require.NoError(t, m.table.Close())
		require.NoError(t, m.broker.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: modelTopic.Name, MaxCompactionLag: time.Minute, TombstoneRetention: 24 * time.Minute}))
		m.write(3)
		m.update(HighWatermark)
		test(m)
	})
}

// resume returns the end of the log.
func (m *model) resume(wantContinues bool) log.Offset {
	info, continues, err := m.tail.Resume(m.Context())
	require.NoError(m, err)
	require.Equal(m, wantContinues, continues)
	return info.HighWatermark
}

func (m *model) read(end log.Offset) error {
	return m.tail.Read(m.Context(), end, func(*log.Record) {})
}

func TestTailDetectsNewEpochBeforeMetadataDoes(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		m.write(1)
		end := m.resume(true)
		m.link.losesMetadata.Store(true)
		m.do("truncate")
		m.write(5)
		require.ErrorIs(m, m.read(end), ErrLogChanged)
		require.False(m, m.tail.cursor.Confirmed)
		require.NoError(m, m.read(m.resume(false)))
	})
}

// resumeWithStaleMetadata resumes under a new epoch, which the client learns of only afterwards.
func (m *model) resumeWithStaleMetadata() log.Offset {
	m.link.losesMetadata.Store(true)
	m.changeEpoch()
	m.write(2)
	end := m.resume(true)
	require.Less(m, m.tail.metadata.Epoch, m.tail.cursor.Source.Epoch)
	m.link.losesMetadata.Store(false)
	time.Sleep(2 * time.Minute)
	require.Equal(m, m.tail.cursor.Source, m.tail.Router.Source(modelTopic.Name, 0))
	return end
}

func TestTailContinuesWhenMetadataCatchesUpWithLeader(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		end := m.resumeWithStaleMetadata()
		m.link.fetches.Store(0)
		require.NoError(m, m.read(end))
		require.Equal(m, end, m.tail.Position().Next)
		require.True(m, m.tail.cursor.Confirmed)
		require.EqualValues(m, 2, m.link.fetches.Load(), "the first response may be from another leader")
	})
}

func TestTailIsInterruptedWhenMetadataOvertakesLeader(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		end := m.resumeWithStaleMetadata()
		m.changeEpoch()
		require.ErrorIs(m, m.read(end), ErrLogChanged)
		require.NoError(m, m.read(m.resume(true)))
	})
}

func TestTailReadsEarlierEpochsWithoutInterruption(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		m.write(1)
		m.changeEpoch()
		require.NoError(m, m.read(m.resume(true)))
		m.write(1)
		require.NoError(m, m.read(m.resume(true)))
	})
}

// changeEpoch loses no record, because a clean stop precedes the power failure.
func (m *model) changeEpoch() {
	m.do("restart")
	m.do("truncate")
	time.Sleep(10 * time.Second)
}

func TestTailFetchesLastBatchOncePerLeader(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		m.tail.Timeout = time.Second
		epoch := m.tail.cursor.Source.Epoch
		m.changeEpoch()
		m.resume(true)
		require.Greater(m, m.tail.cursor.Source.Epoch, epoch)
		m.link.losesFetches.Store(true)
		m.resume(true)
		m.tail.Recheck = true
		_, continues, err := m.tail.Resume(m.Context())
		require.ErrorIs(m, err, context.DeadlineExceeded)
		require.False(m, continues)
	})
}

func TestTailHasLeaderConfirmedOnlyIfLatest(t *testing.T) {
	withCurrentTail(t, func(m *model) {
		m.link.confirmations.Store(0)
		m.resume(true)
		m.tail.Latest = true
		m.resume(true)
		require.EqualValues(m, 1, m.link.confirmations.Load())
	})
}

func TestTailTrustsGapsForHalfTheRetentionAfterCatchingUp(t *testing.T) {
	for unread, want := range map[log.Offset]error{0: nil, 1: ErrLogChanged} {
		withCurrentTail(t, func(m *model) {
			m.link.hidesRemoved.Store(true)
			time.Sleep(11 * time.Minute)
			m.write(2)
			require.NoError(m, m.read(m.resume(true)-unread))
			m.write(20) // some supersede others
			time.Sleep(11 * time.Minute)
			require.ErrorIs(m, m.read(m.resume(true)), want)
		})
	}
}
