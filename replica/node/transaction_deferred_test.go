package node

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func (x transactionTest) sendDeferred(b log.Batch) partition.Code {
	req := x.request()
	req.DeferJoin = true
	return x.leader().Produce(x.t.Context(), req, b).Code
}

// markUntilReadable writes a marker that ends its epoch, and gives up after a millisecond.
func (x transactionTest) markUntilReadable(m log.Marker) partition.Code {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Millisecond)
	defer cancel()
	return x.leader().WriteMarkers(ctx, txn.MarkRequest{
		Participant: txn.Participant{Partition: x.id}, Epoch: log.NoEpoch, Marker: m, EndsEpoch: true, UntilReadable: true,
	})
}

// pauseFollower stops the second of two replicas, so that nothing commits.
func (x transactionTest) pauseFollower() (resume func()) {
	ctx, resume := context.WithCancel(x.t.Context())
	go x.node(3 - x.leader().self).replica(x.id).runExclusively(func(time.Time) { <-ctx.Done() })
	synctest.Wait()
	return resume
}

func TestLeaderSkipsTheJoinOnlyForANewEpochWithoutOpenTransaction(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.coordinator.set(func() { x.coordinator.join.Code = partition.TransactionAborted })
		require.Equal(t, partition.OK, x.sendDeferred(transactionalBatch(7, 0, 0)))
		require.Equal(t, partition.TransactionAborted, x.sendDeferred(transactionalBatch(7, 1, 0)), "it would overtake the marker")

		x.mark(log.Marker{ProducerID: 7, Serial: 1, Commit: true})
		require.Equal(t, partition.TransactionAborted, x.sendDeferred(transactionalBatch(7, 0, 1)), "it would follow its marker")
		require.Equal(t, partition.OK, x.sendDeferred(transactionalBatch(7, 1, 0)))
		require.Equal(t, []log.Offset{0}, x.readAll(false))
	})
}

func TestMarkerThatEndsAnOpenEpochIsNeverObsolete(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.mark(log.Marker{ProducerID: 7, Serial: 9})
		require.Equal(t, partition.OK, x.sendDeferred(transactionalBatch(7, 1, 0)))
		for range 2 { // the coordinator has lost records, and repeats a serial
			require.Equal(t, partition.OK, x.markUntilReadable(log.Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 5, Commit: true}))
		}
		require.Equal(t, []log.Offset{1}, x.readAll(false))
		require.EqualValues(t, 3, x.info(partition.InfoRequest{}).End)
	})
}

func TestReadersPassACommitMarkerBeforeItIsCommitted(t *testing.T) {
	runTransactionTest(t, 2, partition.TopicConfig{MinISR: 2}, func(t *testing.T, x transactionTest) {
		for producer := range int64(3) {
			x.mustSend(transactionalBatch(7+producer, 0, 0))
		}
		resume := x.pauseFollower()
		defer resume()
		require.Equal(t, partition.OK, x.markUntilReadable(log.Marker{ProducerID: 7, Serial: 1, Commit: true}))
		require.Equal(t, []log.Offset{0}, x.readAll(false))
		info := x.info(partition.InfoRequest{})
		require.Equal(t, []log.Offset{1, 1}, []log.Offset{info.Stable(), info.ReadAhead})
		require.Zero(t, x.leader().HandleFindTime(t.Context(), partition.FindTimeRequest{ID: x.id}).Offset, "it must not skip the record")

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.Equal(t, partition.NotAvailable, x.leader().HandleDeleteBefore(ctx, partition.DeleteBeforeRequest{ID: x.id, Before: 1}).Code)

		require.Equal(t, partition.TimedOut, x.markUntilReadable(log.Marker{ProducerID: 8, Serial: 1}), "an abort")
		require.Equal(t, partition.TimedOut, x.markUntilReadable(log.Marker{ProducerID: 9, Serial: 1, Commit: true}), "a commit behind it")
		require.EqualValues(t, 1, x.info(partition.InfoRequest{}).Stable())

		resume()
		x.mark(log.Marker{ProducerID: 9, Serial: 1, Commit: true})
		require.Equal(t, []log.Offset{0, 2}, x.readAll(false))
		require.Zero(t, x.info(partition.InfoRequest{}).ReadAhead)

		x.mustSend(transactionalBatch(7, 1, 0))
		x.mark(log.Marker{ProducerID: 8, ProducerEpoch: 1, Serial: 2})
		defer x.pauseFollower()()
		require.Equal(t, partition.OK, x.markUntilReadable(log.Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 2, Commit: true}), "the abort before it is committed")
	})
}

func TestLateResponseAboutAnOrphanAbortsNoOtherTransaction(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		r := x.leader().replica(x.id)
		x.mustSend(transactionalBatch(7, 0, 0))
		first, _ := r.Log.TransactionOf(7)
		x.mark(log.Marker{ProducerID: 7, Serial: 1, Commit: true})
		require.Equal(t, partition.OK, x.sendDeferred(transactionalBatch(7, 1, 0)))
		second, _ := r.Log.TransactionOf(7)
		r.runExclusively(func(now time.Time) {
			r.AbortOrphan(now, r.Role(), first)
			r.AbortOrphan(now, nil, second) // the request was made in another role
		})
		x.mark(log.Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 2, Commit: true})
		require.Equal(t, []log.Offset{0, 2}, x.readAll(false))
	})
}

func TestWriteMarkersFailsIfAnyPartitionDoes(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		second := transactionTest{x.testCluster, x.createTopic(partition.TopicConfig{Name: "payments", Replicas: 1})}
		x.mustSend(transactionalBatch(7, 0, 0))
		second.mustSend(transactionalBatch(7, 0, 0))
		req := txn.MarkRequest{
			Participant: txn.Participant{Partition: x.id}, Epoch: log.NoEpoch, Marker: log.Marker{ProducerID: 7, Serial: 1, Commit: true},
			More: []txn.MarkTarget{{Partition: second.id, Epoch: 99}},
		}
		require.Equal(t, partition.UnknownEpoch, x.leader().WriteMarkers(t.Context(), req))
		require.Empty(t, second.readAll(false))
		req.More[0].Epoch = log.NoEpoch
		require.Equal(t, partition.OK, x.leader().WriteMarkers(t.Context(), req))
		require.Equal(t, [][]log.Offset{{0}, {0}}, [][]log.Offset{x.readAll(false), second.readAll(false)})
	})
}

func TestLeaderAsksOftenAboutATransactionUntilItHasJoined(t *testing.T) {
	var logged bytes.Buffer
	logWarnings := func(cfg *Config) {
		cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		c := &x.coordinator
		askedWithin := func(d time.Duration, response txn.ResolveResponse) (asked []txn.ResolveRequest) {
			c.set(func() { c.resolve, c.resolves = response, nil })
			synctest.Sleep(d)
			c.set(func() { asked = c.resolves })
			return asked
		}
		unjoined := txn.ResolveResponse{Code: partition.TransactionCompleting}
		require.Equal(t, partition.OK, x.sendDeferred(transactionalBatch(7, 3, 0)))
		require.Empty(t, askedWithin(txn.UnjoinedCheckInterval-time.Millisecond, unjoined))
		asked := askedWithin(4*txn.UnjoinedCheckInterval, unjoined)
		require.Len(t, asked, 4)
		require.InDelta(t, 750, asked[0].AgeMs, 250)
		require.Equal(t, txn.ResolveRequest{
			ProducerID: 7, Participant: txn.Participant{Partition: x.id},
			MayBeUnjoined: true, Epoch: 3, AgeMs: asked[0].AgeMs, Name: "payments",
		}, asked[0])

		require.Len(t, askedWithin(txn.OrphanCheckInterval, txn.ResolveResponse{Owed: true}), 1)
		require.Len(t, askedWithin(2*txn.UnjoinedCheckInterval, txn.ResolveResponse{}), 1)
		require.EqualValues(t, 2, x.info(partition.InfoRequest{}).Stable())
	}, logWarnings)
	require.Contains(t, logged.String(), `level=WARN msg="transaction aborted; its coordinator does not know this partition"`)
	require.NotContains(t, logged.String(), "ERROR")
}

func TestNewLeaderWaitsBrieflyForTheMarkersOfItsPredecessor(t *testing.T) {
	for _, markerAfter := range []time.Duration{txn.MaxWait / 2, 2 * txn.MaxWait} {
		runTransactionTest(t, 2, partition.TopicConfig{MinISR: 1}, func(t *testing.T, x transactionTest) {
			x.mustSend(transactionalBatch(7, 0, 0))
			previous := x.leader().self
			next := 3 - previous
			require.Equal(t, partition.OK, x.node(x.quorum.leader).HandleChange(t.Context(), partition.TransferRequest{ID: x.id, To: next}).Code)
			x.waitFor("the transfer", func() bool {
				return x.node(next).replica(x.id).Role().Leads && !x.node(previous).replica(x.id).Role().Leads
			})
			began, marked := time.Now(), make(chan partition.Code)
			time.AfterFunc(markerAfter, func() {
				marked <- x.leader().WriteMarkers(t.Context(), markRequest(x.id, log.Marker{ProducerID: 7, Serial: 1, Commit: true}))
			})
			require.Equal(t, markerAfter < txn.MaxWait, x.info(partition.InfoRequest{}).Undecided == 0)
			require.LessOrEqual(t, time.Since(began), min(markerAfter+10*time.Millisecond, txn.MaxWait))
			require.Equal(t, partition.OK, <-marked)
		})
	}
}
