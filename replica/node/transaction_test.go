package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/stretchr/testify/require"
)

// fakeCoordinator gives the responses that a test has set.
type fakeCoordinator struct {
	mu       sync.Mutex // guards the fields below
	join     txn.JoinResponse
	resolve  txn.ResolveResponse
	err      error
	delay    time.Duration // between the choice of a response and its arrival
	joins    []txn.JoinRequest
	resolves []txn.ResolveRequest
}

func (c *fakeCoordinator) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *fakeCoordinator) JoinTransaction(ctx context.Context, req txn.JoinRequest) (txn.JoinResponse, error) {
	c.mu.Lock()
	c.joins = append(c.joins, req)
	resp, err, delay := c.join, c.err, c.delay
	c.mu.Unlock()
	if delay > 0 && !sleep.For(ctx, delay) {
		return txn.JoinResponse{}, ctx.Err()
	}
	return resp, err
}

// CheckVerdict rules out no commit.
func (c *fakeCoordinator) CheckVerdict(context.Context, txn.VerdictRequest) (txn.VerdictResponse, error) {
	return txn.VerdictResponse{Committing: true}, nil
}

func (c *fakeCoordinator) ResolveTransaction(_ context.Context, req txn.ResolveRequest) (txn.ResolveResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resolves = append(c.resolves, req)
	return c.resolve, c.err
}

// A transactionTest has one partition, whose coordinator first responds with serial 1, and owes a marker.
type transactionTest struct {
	*testCluster
	id partition.ID
}

func runTransactionTest(t *testing.T, brokers int, topic partition.TopicConfig, test func(*testing.T, transactionTest), change ...func(*Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, brokers, change...)
		c.coordinator.set(func() { c.coordinator.join.Serial, c.coordinator.resolve.Owed = 1, true })
		topic.Name, topic.Replicas = "rides", brokers
		x := transactionTest{c, c.createTopic(topic)}
		c.waitForISRSize(x.id, brokers)
		test(t, x)
	})
}

// transactionalBatch returns a batch of a producer, with a record for each timestamp, or with one
// current record.
func transactionalBatch(producer int64, epoch int16, sequence int32, timestamps ...int64) log.Batch {
	var b log.Builder
	b.SetTransactional()
	b.Identify(producer, epoch, sequence)
	if len(timestamps) == 0 {
		timestamps = []int64{time.Now().UnixMilli()}
	}
	for _, t := range timestamps {
		b.Append(t, []byte("key"), make([]byte, 100), nil)
	}
	return b.Build()
}

func (x transactionTest) leader() *Node { return x.leaderNode(x.id) }

func (x transactionTest) request() partition.ProduceRequest {
	req := acksAllRequest(x.id)
	req.Transaction, req.Join = "payments", true
	return req
}

func (x transactionTest) send(b log.Batch) partition.ProduceResponse {
	return x.leader().Produce(x.t.Context(), x.request(), b)
}

func (x transactionTest) mustSend(b log.Batch) {
	x.t.Helper()
	require.Equal(x.t, partition.OK, x.send(b).Code)
}

// mark writes a marker, and lets the coordinator go on to the next serial.
func (x transactionTest) mark(m log.Marker) {
	x.t.Helper()
	require.Equal(x.t, partition.OK, x.leader().WriteMarkers(x.t.Context(), markRequest(x.id, m)))
	x.coordinator.set(func() { x.coordinator.join.Serial = max(x.coordinator.join.Serial, m.Serial+1) })
}

func (x transactionTest) info(req partition.InfoRequest) partition.InfoResponse {
	x.t.Helper()
	req.ID = x.id
	resp := x.leader().HandleInfo(x.t.Context(), req)
	require.Equal(x.t, partition.OK, resp.Code)
	return resp
}

func (x transactionTest) readFrom(from log.Offset, maxBytes int32) []partition.ReadPartition {
	return []partition.ReadPartition{{ID: x.id, Epoch: log.NoEpoch, From: from, MaxBytes: maxBytes}}
}

// offsetsIn returns the offsets of the records in batches, and the offset after the last batch.
func offsetsIn(t testing.TB, batches []byte) (offsets []log.Offset, next log.Offset) {
	for len(batches) > 0 {
		b, rest, err := log.SplitBatch(batches)
		require.NoError(t, err)
		for r, err := range b.Records() {
			require.NoError(t, err)
			offsets = append(offsets, r.Offset)
		}
		batches, next = rest, b.Next()
	}
	return offsets, next
}

// readAll returns the offsets of the records that a reader gets, with one batch per response.
func (x transactionTest) readAll(uncommitted bool) (all []log.Offset) {
	for at := x.info(partition.InfoRequest{}).Start; ; {
		resp, data := x.leader().HandleRead(x.t.Context(), partition.ReadRequest{MaxBytes: 1, Partitions: x.readFrom(at, 1), Uncommitted: uncommitted})
		require.Equal(x.t, partition.OK, resp.Partitions[0].Code)
		if len(data[0]) == 0 {
			return all
		}
		offsets, next := offsetsIn(x.t, data[0])
		all, at = append(all, offsets...), next
	}
}

func TestLeaderJoinsOncePerTransaction(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.mustSend(transactionalBatch(7, 2, 0))
		last := transactionalBatch(7, 2, 1)
		x.mustSend(last)
		require.Equal(t, []txn.JoinRequest{{
			Name: "payments", Producer: txn.Identity{ID: 7, Epoch: 2}, Add: true, Participants: []txn.Participant{{Partition: x.id}},
		}}, x.coordinator.joins)

		x.mark(log.Marker{ProducerID: 7, ProducerEpoch: 2, Serial: 1, Commit: true})
		require.Equal(t, partition.ProduceResponse{First: 1, Leader: 1}, x.send(last), "a duplicate")
		require.Equal(t, partition.StaleProducer, x.send(transactionalBatch(7, 1, 0)).Code)
		require.Len(t, x.coordinator.joins, 1)
		x.mustSend(transactionalBatch(7, 2, 2))
		require.Len(t, x.coordinator.joins, 2)
	})
}

func TestPipelinedFirstBatchesAreAppendedInOrder(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.coordinator.set(func() { x.coordinator.delay = txn.MaxWait }) // longer than the reorder buffer waits
		var got [3]partition.ProduceResponse
		var sends sync.WaitGroup
		for i := range got {
			sequence := len(got) - 1 - i
			sends.Go(func() { got[sequence] = x.send(transactionalBatch(7, 0, int32(sequence))) })
			time.Sleep(time.Millisecond)
		}
		x.mustSend(newBatch(1, 1)) // the partition is not blocked meanwhile
		sends.Wait()
		for i, resp := range got {
			require.Equal(t, partition.ProduceResponse{First: log.Offset(1 + i), Leader: 1}, resp)
		}
	})
}

func TestLeaderRefusesBatchWithoutValidJoin(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		c, b := &x.coordinator, transactionalBatch(7, 0, 0)
		for refusal, want := range map[partition.Code]partition.Code{
			partition.FencedProducer: partition.FencedProducer, partition.TransactionAborted: partition.TransactionAborted,
			partition.NotCoordinator: partition.TransactionCompleting, partition.CoordinatorLoading: partition.TransactionCompleting,
		} {
			c.set(func() { c.join = txn.JoinResponse{Code: refusal} })
			require.Equal(t, want, x.send(b).Code)
		}
		c.set(func() { c.join, c.err = txn.JoinResponse{Serial: 1}, errors.New("unreachable") })
		require.Equal(t, partition.TransactionCompleting, x.send(b).Code)
		c.set(func() { c.err, c.delay = nil, time.Hour })
		require.Equal(t, partition.TransactionCompleting, x.send(b).Code)

		c.set(func() { c.delay = time.Second })
		go func() {
			time.Sleep(time.Millisecond)
			x.leader().WriteMarkers(t.Context(), markRequest(x.id, log.Marker{ProducerID: 7, Serial: 1}))
		}()
		require.Equal(t, partition.TransactionCompleting, x.send(b).Code, "the abort has overtaken the response")
		require.EqualValues(t, 1, x.info(partition.InfoRequest{}).End)
	})
}

func TestLeaderRefusesMalformedTransactionalRequests(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		n, b := x.leader(), transactionalBatch(7, 0, 0)
		weakAcks := x.request()
		weakAcks.Acks = partition.AcksLeader
		require.Equal(t, partition.Malformed, n.Produce(t.Context(), weakAcks, b).Code)
		require.Equal(t, partition.Malformed, n.Produce(t.Context(), acksAllRequest(x.id), b).Code)
		require.Equal(t, partition.Malformed, n.ProduceIf(t.Context(), partition.ProduceIfRequest{ProduceRequest: x.request()}, b).Code)

		marker, built := log.Marker{ProducerID: 7, Serial: 1, Commit: true}, x.request()
		built.Built = 1
		for _, req := range []partition.ProduceRequest{x.request(), built} {
			require.Equal(t, partition.CorruptBatch, n.Produce(t.Context(), req, marker.Batch(1)).Code)
		}
		offsets := x.createTopic(partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1})
		require.Equal(t, partition.InvalidTopic, n.WriteMarkers(t.Context(), markRequest(offsets, marker)))

		x.mustSend(b)
		var plain log.Builder
		plain.Identify(7, 0, 1)
		plain.Append(1, nil, nil, nil)
		require.Equal(t, partition.InvalidTransactionState, x.send(plain.Build()).Code)
	})
}

func TestMarkerIsAcknowledgedOnlyOnceCommitted(t *testing.T) {
	runTransactionTest(t, 2, partition.TopicConfig{MinISR: 2}, func(t *testing.T, x transactionTest) {
		x.mustSend(transactionalBatch(7, 1, 0))
		n, commit := x.leader(), log.Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 1, Commit: true}
		resumeFollower := x.pauseFollower()
		defer resumeFollower()
		for range 2 { // the repetition appends nothing, but must wait too
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			require.Equal(t, partition.TimedOut, n.WriteMarkers(ctx, markRequest(x.id, commit)))
			cancel()
		}
		require.Empty(t, x.readAll(false))

		resumeFollower()
		x.mark(commit)
		x.mustSend(transactionalBatch(8, 0, 0))
		x.mark(log.Marker{ProducerID: 7, ProducerEpoch: 0, Serial: 2})
		require.EqualValues(t, 3, x.info(partition.InfoRequest{}).End, "one marker, and none for the old epoch")
		require.Equal(t, []log.Offset{0}, x.readAll(false))
	})
}

func TestReadersGetCommittedRecordsBelowStableOffset(t *testing.T) {
	runTransactionTest(t, 3, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.mustSend(transactionalBatch(7, 0, 0))
		x.mustSend(transactionalBatch(8, 0, 0))
		x.mark(log.Marker{ProducerID: 7, Serial: 1})
		x.mark(log.Marker{ProducerID: 8, Serial: 1, Commit: true})
		x.mustSend(transactionalBatch(9, 3, 0))
		x.mustSend(newBatch(1, 1))
		time.Sleep(time.Second)
		info := x.info(partition.InfoRequest{Transactions: true})
		require.Equal(t, []partition.OpenTransaction{{ProducerID: 9, ProducerEpoch: 3, First: 4, AgeMs: 1000}}, info.Open)

		for range 2 {
			require.EqualValues(t, 4, x.info(partition.InfoRequest{}).Stable())
			require.Equal(t, []log.Offset{1}, x.readAll(false))
			require.Equal(t, []log.Offset{0, 1, 2, 3, 4, 5}, x.readAll(true))
			for from, want := range []log.Offset{1, 1, 4, 4, 4, 5, 6, 6} {
				info := x.info(partition.InfoRequest{FindNext: true, From: log.Offset(from)})
				require.True(t, info.NextKnown)
				require.Equal(t, want, info.Next, "from %d", from)
			}
			resp, data := x.leader().HandleRead(t.Context(), partition.ReadRequest{Partitions: x.readFrom(5, 1)})
			require.Equal(t, partition.OK, resp.Partitions[0].Code, "an undecided offset is not out of range")
			require.EqualValues(t, 4, resp.Partitions[0].Stable())
			require.Empty(t, data[0])

			old := x.leader().self // a former follower must give the same responses
			x.quorum.setLeader(old%3 + 1)
			require.NoError(t, x.stopBroker(old))
			x.waitFor("a new leader", func() bool {
				return x.leader() != nil && x.leader().HandleInfo(t.Context(), partition.InfoRequest{ID: x.id}).Code == partition.OK
			})
			x.startBroker(old)
			x.waitForISRSize(x.id, 3)
		}
	})
}

func TestDelayedReadsWakeWhenStableOffsetMoves(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		type result struct {
			stable log.Offset
			data   []byte
		}
		startReads := func(uncommitted bool) chan result {
			results := make(chan result, 2)
			go func() {
				req := partition.ReadRequest{MaxWaitMs: 9000, MaxBytes: 999, Partitions: x.readFrom(0, 999), Uncommitted: uncommitted}
				resp, data := x.leader().HandleRead(t.Context(), req)
				results <- result{resp.Partitions[0].Stable(), data[0]}
			}()
			go func() {
				req := partition.SessionRequest{MaxWaitMs: 9000, MaxBytes: 999, Partitions: x.readFrom(0, 999), Uncommitted: uncommitted}
				resp, data := x.leader().HandleReadSession(t.Context(), req)
				results <- result{resp.Partitions[0].Stable(), data[0]}
			}()
			synctest.Wait()
			return results
		}
		requireResults := func(results chan result, stable log.Offset, want ...log.Offset) {
			synctest.Wait()
			require.Len(t, results, 2)
			for range 2 {
				r := <-results
				got, _ := offsetsIn(t, r.data)
				require.Equal(t, want, got)
				require.Equal(t, stable, r.stable)
			}
		}
		committed, raw := startReads(false), startReads(true)
		x.mustSend(transactionalBatch(7, 0, 0))
		requireResults(raw, 0, 0)

		waiting := x.leader().replica(x.id).Waiting()
		x.mustSend(newBatch(1, 1))
		synctest.Wait()
		require.Empty(t, committed)
		require.Len(t, waiting, 2)
		require.Equal(t, waiting, x.leader().replica(x.id).Waiting())

		x.mark(log.Marker{ProducerID: 7, Serial: 1})
		requireResults(committed, 3, 1)
	})
}

func TestTimestampSearchesFindOnlyVisibleRecords(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{SegmentBytes: 1 << 10}, func(t *testing.T, x transactionTest) {
		rng, base := rand.New(rand.NewPCG(1, 2)), time.Now().UnixMilli()-80 // markers are later than most records
		type record struct {
			offset log.Offset
			time   int64
		}
		var visible []record
		var start log.Offset
		for serial := range int64(60) {
			times := []int64{base + serial + rng.Int64N(40), base + serial + rng.Int64N(40)}
			first := x.send(transactionalBatch(7, 0, int32(2*serial), times...)).First

			latest := partition.FindTimeResponse{Leader: 1, Offset: first}
			at, atTime := latest, base+rng.Int64N(serial+40)
			var latestTime int64
			for _, r := range visible {
				if r.offset >= start && r.time > latestTime {
					latest.Found, latest.Offset, latestTime = true, r.offset, r.time
				}
				if r.offset >= start && r.time >= atTime && !at.Found {
					at.Found, at.Offset = true, r.offset
				}
			}
			require.Equal(t, latest, x.leader().HandleFindMaxTime(t.Context(), partition.FindMaxTimeRequest{ID: x.id}))
			require.Equal(t, at, x.leader().HandleFindTime(t.Context(), partition.FindTimeRequest{ID: x.id, Time: atTime}))
			if serial == 0 {
				require.True(t, x.leader().HandleFindMaxTime(t.Context(), partition.FindMaxTimeRequest{ID: x.id, Uncommitted: true}).Found)
				require.True(t, x.leader().HandleFindTime(t.Context(), partition.FindTimeRequest{ID: x.id, Uncommitted: true}).Found)
			}

			commit := serial > 1 && rng.IntN(3) == 0
			if x.mark(log.Marker{ProducerID: 7, Serial: serial + 1, Commit: commit}); commit {
				visible = append(visible, record{first, times[0]}, record{first + 1, times[1]})
			}
			if rng.IntN(8) == 0 {
				start = x.leader().HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: x.id, Before: first + 1}).Start
			}
		}
	})
}

func TestRecordsAreDeletedOnlyBelowStableOffset(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{SegmentBytes: 1 << 10, RetentionBytes: 4 << 10}, func(t *testing.T, x transactionTest) {
		x.coordinator.set(func() { x.coordinator.resolve.Owed = true })
		x.mustSend(newBatch(1, 1000))
		x.mustSend(transactionalBatch(7, 0, 0))
		for range 10 {
			x.mustSend(newBatch(1, 1000))
		}
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 1, x.info(partition.InfoRequest{}).Start)

		all := partition.DeleteBeforeRequest{ID: x.id, Before: -1}
		require.Equal(t, partition.NotAvailable, x.leader().HandleDeleteBefore(t.Context(), all).Code)
		require.EqualValues(t, 1, x.info(partition.InfoRequest{}).Start)

		deleted := make(chan partition.DeleteBeforeResponse)
		go func() { deleted <- x.leader().HandleDeleteBefore(t.Context(), all) }()
		synctest.Wait()
		x.mark(log.Marker{ProducerID: 7, Serial: 1, Commit: true})
		require.Equal(t, partition.DeleteBeforeResponse{Leader: 1, Start: 12}, <-deleted)
	})
}

func TestCompactionStopsAtStableOffset(t *testing.T) {
	runTransactionTest(t, 2, partition.TopicConfig{Compact: true}, func(t *testing.T, x transactionTest) {
		x.mustSend(newBatch(2, 1))
		x.mustSend(transactionalBatch(7, 0, 0))
		x.mustSend(newBatch(2, 1))
		time.Sleep(time.Second)
		for _, b := range x.brokers {
			require.EqualValues(t, 2, b.node.replica(x.id).PrepareCompaction(time.Now(), true).UpTo)
			require.NoError(t, b.node.CompactNow(t.Context(), x.id, 5, 0))
		}
		require.Contains(t, x.readAll(false), log.Offset(1))
	})
}

func TestFullMemoryKeepsUndecidedRecordsAndAcceptsMarker(t *testing.T) {
	small := func(cfg *Config) { cfg.FS.(interface{ Limit(int64) }).Limit(1 << 20) }
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		offsets := x.createTopic(partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1})
		x.mustSend(transactionalBatch(7, 0, 0))
		for size := 16 << 10; size > 0; size /= 2 {
			for i := 0; x.send(newBatch(1, size)).Code == partition.OK; i++ {
				require.Less(t, i, 100, "undecided records were evicted")
			}
		}
		require.Equal(t, partition.DiskFull, x.send(newBatch(1, 1)).Code)

		r := x.leader().replica(offsets)
		_, err := (&LeaderLog{replica: r, epoch: r.Role().Epoch}).Append([]log.Record{{Key: []byte("verdict"), Value: make([]byte, 200)}})
		require.NoError(t, err)
		x.mark(log.Marker{ProducerID: 7, Serial: 1})
		time.Sleep(evictionBackoff)
		x.mustSend(newBatch(1, 16<<10))
	}, small)
}

func TestMarkersOfCompactedTopicDoNotFillMemory(t *testing.T) {
	small := func(cfg *Config) { cfg.FS.(interface{ Limit(int64) }).Limit(256 << 10) }
	runTransactionTest(t, 1, partition.TopicConfig{Compact: true}, func(_ *testing.T, x transactionTest) {
		for i := range int32(2000) {
			x.mustSend(transactionalBatch(7, 0, i))
			x.mark(log.Marker{ProducerID: 7, Serial: int64(i) + 1, Commit: true})
		}
	}, small)
}

func TestConditionalAppendWaitsForOpenTransactions(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		sendIf := func(end log.Offset) partition.ProduceIfResponse {
			var b log.Builder
			b.Identify(9, int16(end), 0)
			b.Append(1, nil, nil, nil)
			return x.leader().ProduceIf(t.Context(), partition.ProduceIfRequest{ExpectedEnd: end, ProduceRequest: acksAllRequest(x.id)}, b.Build())
		}
		x.mustSend(transactionalBatch(7, 0, 0))
		require.Equal(t, partition.ProduceIfResponse{Outcome: partition.AppendLost, End: 1}, sendIf(0))
		require.Equal(t, partition.NotAvailable, sendIf(1).Code)
		x.mark(log.Marker{ProducerID: 7, Serial: 1, Commit: true})
		require.Equal(t, partition.ProduceIfResponse{Outcome: partition.AppendLost, End: 2}, sendIf(1))
		require.Equal(t, partition.ProduceIfResponse{First: 2, Leader: 1}, sendIf(2))
	})
}

func TestLeaderAbortsOrphanedTransaction(t *testing.T) {
	for name, resolve := range map[string]func(*testing.T, transactionTest){
		"batch of a newer epoch": func(_ *testing.T, x transactionTest) {
			x.coordinator.set(func() { x.coordinator.join.Serial = 3 })
			x.mustSend(transactionalBatch(7, 1, 0))
		},
		"marker of a newer epoch": func(_ *testing.T, x transactionTest) {
			x.mark(log.Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 3, Commit: true})
		},
		"no marker is owed": func(t *testing.T, x transactionTest) {
			c := &x.coordinator
			for _, unconfirmed := range []func(){
				func() { c.resolve = txn.ResolveResponse{Owed: true} },
				func() { c.resolve = txn.ResolveResponse{Code: partition.NotCoordinator} },
				func() { c.resolve, c.err = txn.ResolveResponse{}, errors.New("unreachable") },
			} {
				c.set(unconfirmed)
				time.Sleep(2 * txn.OrphanCheckInterval)
				require.EqualValues(t, 1, x.info(partition.InfoRequest{}).Undecided)
			}
			c.set(func() { c.err = nil })
			time.Sleep(txn.OrphanCheckInterval)
			last, _ := x.leader().replica(x.id).Log.TransactionOf(7)
			require.EqualValues(t, 1, last.LastSerial)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var logged bytes.Buffer
			logErrors := func(cfg *Config) {
				cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
			}
			runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
				x.mark(log.Marker{ProducerID: 7, Serial: 1})
				x.mustSend(transactionalBatch(7, 0, 0))
				resolve(t, x)
				require.GreaterOrEqual(t, x.info(partition.InfoRequest{}).Stable(), log.Offset(3))
				require.Empty(t, x.readAll(false))
			}, logErrors)
			require.Contains(t, logged.String(), `its marker was lost" partition=rides-0 producer=7 first=1`)
		})
	}
}

func TestTransactionIsOverdueAfterClockWasSetBack(t *testing.T) {
	runTransactionTest(t, 1, partition.TopicConfig{}, func(t *testing.T, x transactionTest) {
		x.mustSend(transactionalBatch(7, 0, 0))
		r := x.leader().replica(x.id)
		require.Empty(t, r.OverdueTransactions(time.Now()))
		require.Len(t, r.OverdueTransactions(time.Now().Add(-24*time.Hour)), 1)
	})
}

func markRequest(id partition.ID, m log.Marker) txn.MarkRequest {
	return txn.MarkRequest{Participant: txn.Participant{Partition: id}, Epoch: log.NoEpoch, Marker: m}
}
