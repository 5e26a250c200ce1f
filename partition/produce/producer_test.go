package produce

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
	"github.com/stretchr/testify/require"
)

var errBrokenLink = errors.New("broken link")

func TestSendAccumulatesRecordsWhileBatchIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.delay = 10 * time.Millisecond
		p := startProducer(t, Config{}, f)
		var l resultRecorder
		for n := range 5 {
			v := fmt.Sprint(n)
			p.Send(t.Context(), newRecord(v), l.callbackFor(v))
			synctest.Wait()
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, [][]string{{"0"}, {"1", "2", "3", "4"}}, f.writtenBatches())
		for n, c := range l.results() {
			require.NoError(t, c.err)
			require.Equal(t, callbackResult{value: fmt.Sprint(n), meta: RecordMetadata{Topic: "t", TopicID: partition.UUID{'t'}, Offset: log.Offset(n), Epoch: 3, Timestamp: 1000}}, c)
		}
	})
}

func TestLingerWaitsForMoreRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		p := startProducer(t, Config{Linger: time.Second, BatchBytes: 1000}, f)
		var l resultRecorder
		began := time.Now()
		p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
		time.Sleep(time.Second / 2)
		p.Send(t.Context(), newRecord("b"), l.callbackFor("b"))
		synctest.Wait()
		require.Empty(t, f.writtenBatches())
		synctest.Sleep(time.Second / 2)
		require.Equal(t, [][]string{{"a", "b"}}, f.writtenBatches())

		p.Send(t.Context(), newRecord("c"), l.callbackFor("c"))
		p.Send(t.Context(), newRecord(strings.Repeat("d", 990)), l.callbackFor("d")) // does not fit in a batch with c
		time.Sleep(time.Millisecond)                                                 // d may have to wait for the batch of c
		require.Len(t, f.writtenBatches(), 3, "a full batch and its successor are sent without lingering")

		p.Send(t.Context(), newRecord("e"), l.callbackFor("e"))
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, time.Second+time.Millisecond, time.Since(began), "a flush does not linger")
		require.Equal(t, []string{"a", "b", "c", "d", "e"}, l.values())
	})
}

// Despite failed attempts, each record is written once and in order, and each callback is called
// once in the same order.
func TestRetriesPreserveOrderAndInvokeEachCallbackOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 2
		f.delay = time.Millisecond
		f.injectFault = func(_ context.Context, n int) injectedProduceResult {
			switch n % 8 {
			case 1:
				return injectedProduceResult{code: partition.NotLeader}
			case 2:
				return injectedProduceResult{err: ErrNotSent}
			case 3:
				return injectedProduceResult{code: partition.NotEnoughReplicas}
			case 5:
				return injectedProduceResult{err: errBrokenLink, writeDespiteFailure: true}
			case 6:
				return injectedProduceResult{code: partition.TimedOut}
			}
			return injectedProduceResult{}
		}
		p := startProducer(t, Config{Partitioner: partition.Manual, BatchBytes: 300}, f)
		var recorders [2]resultRecorder
		var want [2][]string
		for n := range 200 {
			rec := newRecord(fmt.Sprint(n))
			rec.Partition = partition.PartitionID(n % 2)
			want[n%2] = append(want[n%2], fmt.Sprint(n))
			p.Send(t.Context(), rec, recorders[n%2].callbackFor(fmt.Sprint(n)))
			if n%7 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		require.NoError(t, p.Flush(t.Context()))
		for i := range want {
			require.Equal(t, want[i], f.partitionValues("t", partition.PartitionID(i)))
			require.Equal(t, want[i], recorders[i].values())
			for n, c := range recorders[i].results() {
				require.NoError(t, c.err)
				require.EqualValues(t, n, c.meta.Offset)
			}
		}
		require.Positive(t, f.duplicateBatchCount)
		require.Greater(t, f.maxInFlight, 1)
		require.LessOrEqual(t, f.maxInFlight, window.Limit)
	})
}

// On a link with latency, full batches are pipelined. A partial batch waits for the previous one.
func TestFullBatchesArePipelined(t *testing.T) {
	for _, tt := range []struct {
		name        string
		cfg         Config
		records     int
		roundTrips  int // expected duration
		maxInFlight int
	}{
		{"full", Config{BatchBytes: 300}, 51, 11, window.Limit},
		{"full, with AllowDuplicates", Config{BatchBytes: 300, AllowDuplicates: true}, 51, 51, 1},
		{"full, with AcksLeader", Config{BatchBytes: 300, Acks: partition.AcksLeader}, 51, 51, 1},
		{"not full", Config{}, 51, 2, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.delay = 10 * time.Millisecond
				p := startProducer(t, tt.cfg, f)
				var l resultRecorder
				began := time.Now()
				var want []string
				for n := range tt.records {
					v := fmt.Sprintf("%03d%s", n, strings.Repeat("x", 180))
					want = append(want, v)
					p.Send(t.Context(), newRecord(v), l.callbackFor(v))
					synctest.Wait()
				}
				require.NoError(t, p.Flush(t.Context()))
				require.Equal(t, want, l.values())
				require.Equal(t, want, f.partitionValues("t", 0))
				require.InDelta(t, tt.roundTrips, float64(time.Since(began)/f.delay), 1, "batches may overtake each other")
				require.Equal(t, tt.maxInFlight, f.maxInFlight)
			})
		})
	}
}

func TestSendErrorsDistinguishUnknownOutcome(t *testing.T) {
	broken := injectedProduceResult{err: errBrokenLink}
	tests := []struct {
		name    string
		fault   func(context.Context, int) injectedProduceResult
		want    []error
		unknown bool
		after   time.Duration
	}{{
		name: "batch that was never sent fails definitely at its deadline",
		fault: func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{err: ErrNotSent}
		},
		want: []error{ErrTimeout, ErrNotSent}, after: 30 * time.Second,
	}, {
		name: "batch that was rejected until its deadline fails definitely",
		fault: func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{code: partition.NotEnoughReplicas}
		},
		want: []error{ErrTimeout, partition.NotEnoughReplicas}, after: 30 * time.Second,
	}, {
		name: "one attempt of unknown outcome makes the final error unknown",
		fault: func(_ context.Context, n int) injectedProduceResult {
			if n == 2 {
				return broken
			}
			return injectedProduceResult{code: partition.NotLeader}
		},
		want: []error{ErrTimeout, partition.NotLeader}, unknown: true, after: 30 * time.Second,
	}, {
		name: "code with an unknown outcome makes the error unknown",
		fault: func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{code: partition.NotEnoughAfterAppend, writeDespiteFailure: true}
		},
		want: []error{ErrTimeout, partition.NotEnoughAfterAppend}, unknown: true, after: 30 * time.Second,
	}, {
		name: "permanent error fails the batch immediately",
		fault: func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{code: partition.CorruptBatch}
		},
		want: []error{partition.CorruptBatch},
	}, {
		name: "permanent error after a lost response leaves the outcome unknown",
		fault: func(_ context.Context, n int) injectedProduceResult {
			if n == 1 {
				return broken
			}
			return injectedProduceResult{code: partition.BatchTooLarge}
		},
		want: []error{partition.BatchTooLarge, ErrTooLarge}, unknown: true, after: firstBackoff,
	}, {
		name: "attempt without a response times out with an unknown outcome",
		fault: func(ctx context.Context, _ int) injectedProduceResult {
			<-ctx.Done()
			return injectedProduceResult{err: ctx.Err()}
		},
		want: []error{ErrTimeout}, unknown: true, after: 30 * time.Second,
	}}
	for _, tt := range tests {
		for _, sync := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, sync %v", tt.name, sync), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFakeCluster()
					f.injectFault = tt.fault
					p := startProducer(t, Config{}, f)
					began := time.Now()
					var err error
					if sync {
						_, err = p.SendSync(t.Context(), newRecord("a"))
					} else {
						p.Send(t.Context(), newRecord("a"), ReceiverFunc(func(_ RecordMetadata, e error) { err = e }))
						require.NoError(t, p.Flush(t.Context()))
					}
					for _, want := range tt.want {
						require.ErrorIs(t, err, want)
					}
					require.Equal(t, tt.unknown, errors.Is(err, ErrOutcomeUnknown), "%v", err)
					require.NotErrorIs(t, err, context.DeadlineExceeded, "nobody's context has ended")
					require.NotErrorIs(t, err, context.Canceled)
					require.Equal(t, tt.after, time.Since(began))
				})
			})
		}
	}
}

// If an attempt gets no response, a slow transport may still be using its bytes.
func TestBufferOfFailedAttemptIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		p := startProducer(t, Config{}, f)
		for n := range 50 {
			f.injectFault = nil
			if n%2 == 0 {
				first := true
				f.injectFault = func(context.Context, int) injectedProduceResult {
					if first {
						first = false
						return injectedProduceResult{err: errBrokenLink}
					}
					return injectedProduceResult{}
				}
			}
			_, err := p.SendSync(t.Context(), newRecord(fmt.Sprint("value ", n)))
			require.NoError(t, err)
		}
		require.Len(t, f.retainedBatches, 25)
		for n, b := range f.retainedBatches {
			require.NoError(t, b.Check())
			for rec := range b.Records() {
				require.Equal(t, fmt.Sprint("value ", 2*n), string(rec.Value))
			}
		}
	})
}

func TestBatchWithUnknownOutcomeIsRetriedBeforeNextBatch(t *testing.T) {
	for _, duplicates := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.injectFault = func(_ context.Context, n int) injectedProduceResult {
				if n == 1 {
					return injectedProduceResult{err: errBrokenLink, writeDespiteFailure: true}
				}
				return injectedProduceResult{}
			}
			p := startProducer(t, Config{BatchBytes: 1, AllowDuplicates: duplicates}, f)
			var l resultRecorder
			p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
			p.Send(t.Context(), newRecord("b"), l.callbackFor("b"))
			require.NoError(t, p.Flush(t.Context()))
			if duplicates {
				require.Equal(t, []string{"a", "a", "b"}, f.partitionValues("t", 0))
				require.EqualValues(t, 1, l.results()[0].meta.Offset)
				return
			}
			require.Equal(t, []string{"a", "b"}, f.partitionValues("t", 0))
			require.EqualValues(t, 0, l.results()[0].meta.Offset)
		})
	}
}

func TestSendAbandonsRecordWhenItsContextEnds(t *testing.T) {
	// blocked simulates a cluster that does not respond before the attempt's context ends.
	blocked := func(ctx context.Context, _ int) injectedProduceResult {
		<-ctx.Done()
		return injectedProduceResult{err: ctx.Err()}
	}
	t.Run("before dispatch: the record is never sent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = time.Second
			p := startProducer(t, Config{}, f)
			var l resultRecorder
			ctx, cancel := context.WithCancel(t.Context())
			p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
			synctest.Wait()
			p.Send(t.Context(), newRecord("b"), l.callbackFor("b"))
			p.Send(ctx, newRecord("c"), l.callbackFor("c"))
			p.Send(t.Context(), newRecord("d"), l.callbackFor("d"))
			cancel()
			p.Send(ctx, newRecord("e"), l.callbackFor("e"))
			require.NoError(t, p.Flush(t.Context()))
			require.Equal(t, []string{"a", "b", "d"}, f.partitionValues("t", 0))
			require.Equal(t, []string{"a", "b", "c", "d", "e"}, l.values())
			for i, c := range l.results() {
				if i == 2 || i == 4 {
					require.ErrorIs(t, c.err, context.Canceled)
					require.NotErrorIs(t, c.err, ErrOutcomeUnknown)
					continue
				}
				require.NoError(t, c.err)
			}
			require.EqualValues(t, 2, l.results()[3].meta.Offset)
		})
	})
	t.Run("after dispatch: the outcome is unknown, and reported immediately", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.injectFault = blocked
			p := startProducer(t, Config{}, f)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var l resultRecorder
			began := time.Now()
			for _, v := range []string{"a", "b"} {
				p.Send(ctx, newRecord(v), l.callbackFor(v))
				synctest.Wait()
			}
			synctest.Sleep(time.Second)
			require.Equal(t, []string{"a", "b"}, l.values())
			require.ErrorIs(t, l.results()[0].err, ErrOutcomeUnknown)
			require.ErrorIs(t, l.results()[0].err, context.DeadlineExceeded)
			require.NotErrorIs(t, l.results()[1].err, ErrOutcomeUnknown, "b was never dispatched")
			require.ErrorIs(t, l.results()[1].err, context.DeadlineExceeded)
			require.Equal(t, time.Second, time.Since(began))
		})
	})
	t.Run("for a SendSync call that is queued behind others", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = 10 * time.Second
			p := startProducer(t, Config{}, f)
			p.Send(t.Context(), newRecord("a"), ReceiverFunc(func(RecordMetadata, error) {}))
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			_, err := p.SendSync(ctx, newRecord("b"))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotErrorIs(t, err, ErrOutcomeUnknown)
			require.Equal(t, time.Second, time.Since(began))
			require.NoError(t, p.Flush(t.Context()))
			require.Equal(t, []string{"a"}, f.partitionValues("t", 0), "a record with a definite error must not be written")
		})
	})
	t.Run("for one of several records in a dispatched batch", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = 10 * time.Second
			p := startProducer(t, Config{}, f)
			p.Send(t.Context(), newRecord("a"), ReceiverFunc(func(RecordMetadata, error) {}))
			synctest.Wait()
			p.Send(t.Context(), newRecord("b"), ReceiverFunc(func(RecordMetadata, error) {}))
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
			defer cancel()
			_, err := p.SendSync(ctx, newRecord("c"))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, ErrOutcomeUnknown)
			require.NoError(t, p.Flush(t.Context()))
			require.Equal(t, []string{"a", "b", "c"}, f.partitionValues("t", 0))
		})
	})
}

// A record does not inherit the remaining timeout of a record that has been queued for a long time.
func TestNewRecordDoesNotInheritDeadlineOfOldBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.injectFault = func(ctx context.Context, n int) injectedProduceResult {
			if n < 3 {
				return injectedProduceResult{err: sleepCtx(ctx, 28*time.Second)}
			}
			return injectedProduceResult{}
		}
		p := startProducer(t, Config{DeliveryTimeout: 30 * time.Second, AttemptTimeout: 30 * time.Second}, f)
		var l resultRecorder
		for _, v := range []string{"a", "b", "c"} {
			p.Send(t.Context(), newRecord(v), l.callbackFor(v))
			time.Sleep(13 * time.Second)
		}
		require.NoError(t, p.Flush(t.Context()))
		require.NoError(t, l.results()[0].err)
		require.ErrorIs(t, l.results()[1].err, ErrTimeout, "28 s behind the first one")
		require.NoError(t, l.results()[2].err)
	})
}

func TestSendBlocksWhileBufferIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.delay = time.Second
		p := startProducer(t, Config{BufferBytes: 1100}, f)
		big := strings.Repeat("x", 300)
		var l resultRecorder
		for range 3 {
			p.Send(t.Context(), newRecord(big), l.callbackFor("in"))
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		p.Send(ctx, newRecord(big), l.callbackFor("late"))
		require.Equal(t, time.Second/2, time.Since(began), "blocks until its context ends")
		p.Send(t.Context(), newRecord(big), l.callbackFor("in"))
		require.Equal(t, time.Second, time.Since(began), "unblocks when space is available")
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, []string{"in", "in", "in", "late", "in"}, l.values())
		require.ErrorIs(t, l.results()[3].err, context.DeadlineExceeded)
		require.Equal(t, 1100, p.memoryBudget.freeBytes)

		p.Send(t.Context(), newRecord(strings.Repeat("x", 1100)), l.callbackFor("huge"))
		synctest.Wait() // if the sender is still finishing, it reports this result too
		require.ErrorIs(t, l.results()[5].err, ErrTooLarge)
	})
}

func TestOversizedRecordIsRejectedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.maxBatchBytes, f.delay = 1000, time.Second
		p := startProducer(t, Config{}, f)
		var l resultRecorder
		p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
		p.Send(t.Context(), newRecord(strings.Repeat("b", 1000)), l.callbackFor("b"))
		p.Send(t.Context(), newRecord("c"), l.callbackFor("c"))
		require.Empty(t, l.results())
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, []string{"a", "b", "c"}, l.values())
		require.ErrorIs(t, l.results()[1].err, ErrTooLarge)
		require.Equal(t, []string{"a", "c"}, f.partitionValues("t", 0))
		_, err := p.SendSync(t.Context(), newRecord(strings.Repeat("b", 1000)))
		require.ErrorIs(t, err, ErrTooLarge)
	})
}

// A leader rejects a batch as a whole, so one record without a key would make the others fail too.
func TestKeylessRecordForCompactedTopicIsRejectedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.delay = 2 * time.Second // cached metadata expires after one second
		p := startProducer(t, Config{}, f)
		keyed := func(v string) *Record {
			rec := newRecord(v)
			rec.Key = []byte("key")
			return rec
		}
		var l resultRecorder
		p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
		f.enableCompaction()
		p.Send(t.Context(), keyed("b"), l.callbackFor("b"))
		require.NoError(t, p.Flush(t.Context()))
		p.Send(t.Context(), keyed("c"), l.callbackFor("c"))
		p.Send(t.Context(), newRecord("d"), l.callbackFor("d"))
		p.Send(t.Context(), keyed("e"), l.callbackFor("e"))
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, []string{"a", "b", "c", "d", "e"}, l.values())
		for _, result := range l.results() {
			if result.value == "d" {
				require.ErrorIs(t, result.err, partition.MissingKey)
				continue
			}
			require.NoError(t, result.err)
		}
		require.Equal(t, []string{"a", "b", "c", "e"}, f.partitionValues("t", 0))
	})
}

func TestKeylessRecordsUseStickyPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 3
		p := startProducer(t, Config{Linger: time.Second}, f)
		for n := range 9 {
			p.Send(t.Context(), newRecord(fmt.Sprint(n)), ReceiverFunc(func(RecordMetadata, error) {}))
			if n%3 == 2 {
				require.NoError(t, p.Flush(t.Context()))
			}
		}
		require.Equal(t, [][]string{{"0", "1", "2"}, {"3", "4", "5"}, {"6", "7", "8"}}, f.writtenBatches())
		require.Equal(t, []string{"3", "4", "5"}, f.partitionValues("t", 1))

		rec := newRecord("k")
		rec.Key = []byte("key")
		meta, err := p.SendSync(t.Context(), rec)
		require.NoError(t, err)
		want, _ := partition.ByKey.Partition(rec.Key, 3)
		require.Equal(t, want, meta.Partition)
	})
}

func TestSendFailsForUnknownTopicOrPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.topicMissing = true
		p := startProducer(t, Config{}, f)
		_, err := p.SendSync(t.Context(), newRecord("a"))
		require.ErrorIs(t, err, ErrTimeout)
		require.NotErrorIs(t, err, ErrOutcomeUnknown)

		f.topicMissing = false
		denied := false
		f.injectFault = func(context.Context, int) injectedProduceResult {
			if !denied {
				denied = true
				return injectedProduceResult{code: partition.UnknownTopic}
			}
			return injectedProduceResult{}
		}
		for range 2 {
			_, err = p.SendSync(t.Context(), newRecord("a"))
			require.NoError(t, err)
		}
		require.Equal(t, 3, f.topicLookupCount, "UnknownTopic from a leader triggers a new lookup")
		rec := newRecord("a")
		rec.Partition = 7
		manual := startProducer(t, Config{Partitioner: partition.Manual}, f)
		_, err = manual.SendSync(t.Context(), rec)
		require.ErrorIs(t, err, partition.UnknownPartition)
	})
}

func TestCloseDeliversPendingRecordsUntilContextEnds(t *testing.T) {
	t.Run("delivers pending records and rejects new ones", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = time.Second
			p := startProducer(t, Config{BatchBytes: 1}, f)
			var l resultRecorder
			for _, v := range []string{"a", "b", "c"} {
				p.Send(t.Context(), newRecord(v), l.callbackFor(v))
			}
			var closing sync.WaitGroup
			closing.Go(func() { require.NoError(t, p.Close(t.Context())) })
			synctest.Wait()
			p.Send(t.Context(), newRecord("d"), l.callbackFor("d"))
			_, err := p.SendSync(t.Context(), newRecord("e"))
			require.ErrorIs(t, err, ErrClosed)
			closing.Wait()
			require.Equal(t, []string{"a", "b", "c", "d"}, l.values())
			require.ErrorIs(t, l.results()[3].err, ErrClosed)
			require.Equal(t, []string{"a", "b", "c"}, f.partitionValues("t", 0))
			require.NoError(t, p.Close(t.Context()))
		})
	})
	t.Run("abandons records when its context ends, with an unknown outcome if dispatched", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = time.Hour
			p := startProducer(t, Config{BatchBytes: 1}, f)
			var l resultRecorder
			for _, v := range []string{"a", "b"} {
				p.Send(t.Context(), newRecord(v), l.callbackFor(v))
			}
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.ErrorIs(t, p.Close(ctx), context.DeadlineExceeded)
			require.Equal(t, []string{"a", "b"}, l.values())
			require.ErrorIs(t, l.results()[0].err, ErrOutcomeUnknown)
			require.ErrorIs(t, l.results()[1].err, ErrClosed)
			require.NotErrorIs(t, l.results()[1].err, ErrOutcomeUnknown)
		})
	})
	t.Run("unblocks a send that waits for the buffer", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.delay = time.Hour
			p := startProducer(t, Config{BufferBytes: 300}, f)
			var l resultRecorder
			var senders sync.WaitGroup
			p.Send(t.Context(), newRecord(strings.Repeat("x", 200)), l.callbackFor("a"))
			senders.Go(func() { p.Send(t.Context(), newRecord(strings.Repeat("x", 200)), l.callbackFor("b")) })
			synctest.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			require.Error(t, p.Close(ctx))
			senders.Wait()
			require.Equal(t, []string{"a", "b"}, l.values())
			require.ErrorIs(t, l.results()[1].err, ErrClosed)
		})
	})
}

func TestConcurrentSendSyncGetsDistinctOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 3
		f.delay = time.Millisecond
		f.injectFault = func(_ context.Context, n int) injectedProduceResult {
			if n%5 == 0 {
				return injectedProduceResult{code: partition.NotLeader}
			}
			return injectedProduceResult{}
		}
		p := startProducer(t, Config{BufferBytes: 4000, BatchBytes: 500}, f)
		var senders sync.WaitGroup
		var mu sync.Mutex
		seen := make(map[string]bool)
		for s := range 20 {
			senders.Go(func() {
				for n := range 20 {
					meta, err := p.SendSync(t.Context(), newRecord(fmt.Sprintf("%d-%d", s, n)))
					if err != nil {
						t.Error(err)
					}
					mu.Lock()
					at := fmt.Sprintf("%d/%d", meta.Partition, meta.Offset)
					if seen[at] {
						t.Errorf("two records at %s", at)
					}
					seen[at] = true
					mu.Unlock()
				}
			})
		}
		senders.Wait()
		require.Len(t, seen, 400)
	})
}

// Other records may join a batch while its SendSync caller yields. The caller must then stay free to
// return when its own context ends.
func TestSyncCallerDeliversOnlyBatchWithItsSoleRecord(t *testing.T) {
	for _, tt := range []struct {
		name    string
		values  []string
		batches int
		blocked time.Duration
	}{
		{"alone", []string{"own"}, 1, time.Second},
		{"joined by another record", []string{"own", "other"}, 1, 0},
		{"sealed before another record", []string{"own", strings.Repeat("x", 900)}, 2, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.delay = time.Second
				p := startProducer(t, Config{BatchBytes: 980}, f)
				q, err := p.queueForRecord(t.Context(), newRecord(""), waitFullDeliveryTimeout)
				require.NoError(t, err)
				var l resultRecorder
				var own enqueueResult
				require.NoError(t, q.add(t.Context(), newRecord(tt.values[0]), 0, l.callbackFor(tt.values[0]), false, &own))
				for _, v := range tt.values[1:] {
					p.Send(t.Context(), newRecord(v), l.callbackFor(v))
				}
				began := time.Now()
				q.sendForSyncCall(&own)
				require.Equal(t, tt.blocked, time.Since(began))
				require.NoError(t, p.Flush(t.Context()))
				require.Equal(t, tt.values, l.values())
				require.Len(t, f.writtenBatches(), tt.batches)
			})
		})
	}
}
