package produce

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Each record passed to SendMany gets exactly one result, and is stored at the reported offset in
// call order. The test mixes in failed attempts, canceled contexts, rejected records and single
// sends.
func TestSendManyBehavesLikeRepeatedSend(t *testing.T) {
	for seed := range int64(sample.Of(150)) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewSource(seed))
			f := newFakeCluster()
			f.partitions, f.maxBatchBytes = 3, 4000
			f.delay = time.Duration(rng.Intn(3)) * time.Millisecond
			f.injectFault = func(_ context.Context, n int) injectedProduceResult {
				if n%5 == 0 {
					return injectedProduceResult{err: errBrokenLink, writeDespiteFailure: n%2 == 0}
				}
				return injectedProduceResult{}
			}
			cfg := Config{BatchBytes: 300 + rng.Intn(3000), BufferBytes: 2000 << rng.Intn(5)}
			if seed%2 == 0 {
				cfg.Partitioner = partition.Manual
			}
			p := startProducer(t, cfg, f)
			var l resultRecorder
			var sent []string
			to := make(map[string]partition.PartitionID) // expected partition of each record that has a fixed one
			for call := range 30 {
				ctx, cancel := context.WithCancel(t.Context())
				recs := make([]Record, rng.Intn(40))
				part := partition.PartitionID(rng.Intn(3))
				for i := range recs {
					recs[i] = *newRecord(fmt.Sprintf("%d.%d %s", call, i, strings.Repeat("x", rng.Intn(300))))
					if rng.Intn(20) == 0 {
						part = partition.PartitionID(rng.Intn(3))
					}
					if recs[i].Partition = part; rng.Intn(3) == 0 {
						recs[i].Key = fmt.Append(nil, part)
					}
					switch rng.Intn(100) {
					case 0:
						recs[i].Value = append(recs[i].Value, make([]byte, 4000)...)
					case 1:
						recs[i].Topic = "other"
					}
					sent = append(sent, string(recs[i].Value))
					if cfg.Partitioner == partition.Manual {
						to[string(recs[i].Value)] = recs[i].Partition
					} else if want, ok := partition.ByKey.Partition(recs[i].Key, f.partitions); ok {
						to[string(recs[i].Value)] = want
					}
				}
				if rng.Intn(5) == 0 {
					time.AfterFunc(time.Duration(rng.Intn(4))*time.Millisecond+1, cancel)
				}
				p.SendMany(ctx, recs, func(i, n int, first RecordMetadata, err error) { l.callbackForAll(recs[i:i+n]).Receive(first, err) })
				if rng.Intn(3) == 0 {
					alone := newRecord(fmt.Sprintf("%d alone", call))
					sent = append(sent, string(alone.Value))
					p.Send(ctx, alone, l.callbackFor(string(alone.Value)))
				}
				if rng.Intn(10) == 0 {
					time.Sleep(10 * time.Millisecond)
				}
				t.Cleanup(cancel)
			}
			require.NoError(t, p.Flush(t.Context()))

			logged := make(map[string]bool)
			for _, values := range f.logValues {
				for _, v := range values {
					require.False(t, logged[v], "seed %d: %q is there twice", seed, v)
					logged[v] = true
				}
			}
			order, written, failed := make(map[string]int), 0, 0
			for i, v := range sent {
				order[v] = i
			}
			last := make(map[string]int) // keyed by topic and partition
			results := l.results()
			require.Len(t, results, len(sent), "seed %d", seed)
			for _, c := range results {
				n, ok := order[c.value]
				require.True(t, ok, "seed %d: %q got two results", seed, c.value)
				delete(order, c.value)
				if want, ok := to[c.value]; ok {
					require.Equal(t, want, c.meta.Partition, "seed %d", seed)
				}
				if c.err != nil {
					failed++
					require.NotErrorIs(t, c.err, partition.BatchTooLarge, "seed %d", seed)
					require.True(t, !logged[c.value] || errors.Is(c.err, ErrOutcomeUnknown), "seed %d: %q: %v", seed, c.value, c.err)
					continue
				}
				written++
				key := fmt.Sprint(c.meta.Topic, c.meta.Partition)
				require.GreaterOrEqual(t, n, last[key], "seed %d: order", seed)
				last[key] = n
				require.Equal(t, c.value, f.partitionValues(c.meta.Topic, c.meta.Partition)[c.meta.Offset], "seed %d", seed)
			}
			require.Greater(t, written, len(sent)/3, "seed %d", seed)
			var counted TopicStats
			for _, c := range Total(p.cfg.Counts).Topics {
				counted.Records += c.Records
				counted.Failed += c.Failed + c.Unknown
			}
			require.EqualValues(t, written, counted.Records, "seed %d", seed)
			require.EqualValues(t, failed, counted.Failed, "seed %d", seed)
		})
	}
}

// A run gets a single callback regardless of its length, and Now resolves to the time of the call.
func TestSendManyInvokesOneCallbackForConsecutiveRecordsOfPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 2
		p := startProducer(t, Config{Partitioner: partition.Manual}, f)
		_, err := p.SendSync(t.Context(), newRecord("first"))
		require.NoError(t, err)
		recs := make([]Record, 10)
		for i := range recs {
			recs[i] = Record{Topic: "t", Partition: partition.PartitionID(i / 7), Timestamp: Now, Value: fmt.Append(nil, i)}
		}
		recs[2].Timestamp = 5
		type row struct {
			i, n int
			at   log.Offset
		}
		var mu sync.Mutex // each partition calls back from its own goroutine
		rows := make(map[row]bool)
		p.SendMany(t.Context(), recs, func(i, n int, first RecordMetadata, err error) {
			require.NoError(t, err)
			mu.Lock()
			defer mu.Unlock()
			rows[row{i, n, first.Offset}] = true
		})
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, map[row]bool{{0, 7, 1}: true, {7, 3, 0}: true}, rows)
		require.EqualValues(t, 5, recs[2].Timestamp)
		require.Equal(t, time.Now().UnixMilli(), recs[9].Timestamp)
	})
}
