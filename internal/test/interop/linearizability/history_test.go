package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// Histories are kept short, because the time to check one grows quickly with the number of
// concurrent operations.
const (
	topic            = "t"
	partitions       = 2
	clients          = 4
	appendsPerClient = 25 // per client
)

// historyRecorder records the operations of one run. It uses a logical clock that ticks at every
// call and return, because many events share the same fake time in a synctest bubble.
type historyRecorder struct {
	mu              sync.Mutex // guards the fields below
	logicalClock    int64
	history         []porcupine.Operation
	ackedEndOffsets [partitions]int // offset after the highest acknowledged record
	lastValue       int             // latest value handed out; values are unique
}

func (r *historyRecorder) nextTimestamp() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logicalClock++
	return r.logicalClock
}

// recordOperation adds an operation that returns now to the history. If pending is set, the
// operation never returns, so it may take effect at any later time.
func (r *historyRecorder) recordOperation(client int, call int64, in operation, out operationResult, pending bool) {
	end := r.nextTimestamp()
	if pending {
		end = neverReturns
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history = append(r.history, porcupine.Operation{ClientId: client, Input: in, Call: call, Output: out, Return: end})
	if !in.isRead && out.outcome == outcomeAcked {
		r.ackedEndOffsets[in.partition] = max(r.ackedEndOffsets[in.partition], out.offset+1)
	}
}

func (r *historyRecorder) nextValue() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastValue++
	return r.lastValue
}

func (r *historyRecorder) ackedEndOffset(partition int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ackedEndOffsets[partition]
}

// appendAndRecord produces one value and records the outcome.
func (r *historyRecorder) appendAndRecord(ctx context.Context, client int, p *samsa.Producer, in operation) {
	call := r.nextTimestamp()
	rec, err := p.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(in.partition), Value: strconv.AppendInt(nil, int64(in.value), 10)})
	switch {
	case err == nil:
		r.recordOperation(client, call, in, operationResult{offset: int(rec.Offset)}, false)
	case errors.Is(err, samsa.ErrOutcomeUnknown):
		r.recordOperation(client, call, in, operationResult{outcome: outcomeUnknown}, true)
	default:
		r.recordOperation(client, call, in, operationResult{outcome: outcomeFailed}, false)
	}
}

// readAndRecord reads the record at offset and records the result. It records nothing if no record
// is available before ctx ends.
func (r *historyRecorder) readAndRecord(ctx context.Context, client int, c *samsa.Client, partition, offset int) error {
	call := r.nextTimestamp()
	for rec, err := range c.Topic(topic).Partition(samsa.PartitionID(partition)).Records(ctx, samsa.Offset(offset)) {
		if errors.Is(err, samsa.ErrOutOfRange) {
			return nil // not written yet
		}
		if err != nil {
			return err
		}
		value, err := strconv.Atoi(string(rec.Value))
		if err != nil || int(rec.Offset) != offset {
			return fmt.Errorf("read %q at %d, asked for %d: %w", rec.Value, rec.Offset, offset, err)
		}
		r.recordOperation(client, call, operation{partition: partition, isRead: true, offset: offset}, operationResult{value: value}, false)
		return nil
	}
	return nil
}

// startLoad starts the clients, each of which alternates between appends and reads. The returned
// WaitGroup waits for them to finish.
func (r *historyRecorder) startLoad(t *testing.T, cluster *samsatest.Cluster, seed uint64) *sync.WaitGroup {
	var running sync.WaitGroup
	for n := range clients {
		client, err := cluster.Dial(t.Context())
		require.NoError(t, err)
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 4 * time.Second})
		require.NoError(t, err)
		rng := rand.New(rand.NewPCG(seed, uint64(n)))
		running.Go(func() {
			for range appendsPerClient {
				time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
				r.appendAndRecord(t.Context(), n, producer, operation{partition: rng.IntN(partitions), value: r.nextValue()})
				p := rng.IntN(partitions)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				if err := r.readAndRecord(ctx, n, client, p, rng.IntN(r.ackedEndOffset(p)+1)); err != nil {
					t.Errorf("client %d: %v", n, err)
				}
				cancel()
			}
			if err := producer.Close(); err != nil {
				t.Errorf("client %d: %v", n, err)
			}
		})
	}
	return &running
}

// readFinalLog adds a read of every committed record to the history. A retried append may have been
// stored more than once without its sender knowing, so each duplicate is recorded as an additional
// append with an unknown outcome.
func (r *historyRecorder) readFinalLog(t *testing.T, client *samsa.Client) {
	appendOps := make(map[int]porcupine.Operation)
	recorded := make(map[int]int)
	for _, op := range r.history {
		if in := op.Input.(operation); !in.isRead {
			appendOps[in.value], recorded[in.value] = op, 1
		}
	}
	stored := make(map[int]int)
	for p := range partitions {
		info, err := client.Topic(topic).Partition(samsa.PartitionID(p)).Info(t.Context())
		require.NoError(t, err)
		for offset := range int(info.HighWatermark) {
			require.NoError(t, r.readAndRecord(t.Context(), clients, client, p, offset))
			value := r.history[len(r.history)-1].Output.(operationResult).value
			if stored[value]++; stored[value] > recorded[value] {
				op := appendOps[value]
				r.recordOperation(clients+1, op.Call, op.Input.(operation), operationResult{outcome: outcomeUnknown}, true)
				recorded[value]++
			}
		}
	}
}

// injectFaults applies four random faults or leader transfers, one after another.
func injectFaults(t *testing.T, cluster *samsatest.Cluster, rng *rand.Rand) {
	for range 4 {
		time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
		id := samsa.BrokerID(1 + rng.IntN(3))
		hold := time.Duration(rng.IntN(5000)) * time.Millisecond
		switch rng.IntN(5) {
		case 0:
			require.NoError(t, cluster.Kill(id))
			time.Sleep(hold / 2)
			require.NoError(t, cluster.Restart(t.Context(), id))
		case 1:
			require.NoError(t, cluster.PowerFailAll())
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(t.Context(), id))
			}
		case 2:
			cluster.Isolate(id)
			time.Sleep(hold)
			cluster.Heal()
		case 3:
			cluster.Pause(id)
			time.Sleep(hold)
			cluster.Resume(id)
		case 4:
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_ = cluster.Client().TransferLeader(ctx, topic, samsa.PartitionID(rng.IntN(partitions)), id) // may fail if the broker is fenced
			cancel()
		}
	}
}

func startCluster(t *testing.T) *samsatest.Cluster {
	cluster := samsatest.Start(t, 3)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions, Replicas: 3, MinISR: 2}))
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(200 * time.Microsecond)
	}
	return cluster
}

// recordHistory runs the load under random faults and returns the history.
func recordHistory(t *testing.T, seed uint64) []porcupine.Operation {
	cluster := startCluster(t)
	r := new(historyRecorder)
	load := r.startLoad(t, cluster, seed)
	injectFaults(t, cluster, rand.New(rand.NewPCG(seed, 1000)))
	load.Wait()
	require.NoError(t, cluster.WaitISR(t.Context(), topic, 3))
	r.readFinalLog(t, cluster.Client())
	return r.history
}

// TestPartitionIsLinearizable checks that all clients see a partition as a single log (I20).
func TestPartitionIsLinearizable(t *testing.T) {
	sample.Seeds(t, 1, 10, func(t *testing.T, seed uint64) {
		var history []porcupine.Operation
		synctest.Test(t, func(t *testing.T) { history = recordHistory(t, seed) })
		count := make(map[appendOutcome]int)
		for _, op := range history {
			if !op.Input.(operation).isRead {
				count[op.Output.(operationResult).outcome]++
			}
		}
		began := time.Now()
		got := checkHistory(history)
		t.Logf("%d operations; appends: %d ok, %d failed, %d unknown; %v after %v", len(history), count[outcomeAcked], count[outcomeFailed], count[outcomeUnknown], got, time.Since(began))
		if got == porcupine.Illegal {
			t.Errorf("the history is not linearizable, and a replay may need several runs; see %s", writeVisualization(t, history))
		}
	})
}

// writeVisualization writes an HTML visualization of a non-linearizable history and returns its
// path.
func writeVisualization(t *testing.T, history []porcupine.Operation) string {
	name := filepath.Join(os.TempDir(), "samsa-linear.html")
	_, info := porcupine.CheckOperationsVerbose(partitionLogModel.ToModel(), history, checkTimeout)
	if err := porcupine.VisualizePath(partitionLogModel.ToModel(), info, name); err != nil {
		t.Error(err)
	}
	return name
}
