package produce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A fakeCluster stores batches in real logs and validates them as a leader does. If fault is set,
// it is called for each attempt; it may sleep, and it determines the attempt's result.
type fakeCluster struct {
	partitions    int
	maxBatchBytes int
	delay         time.Duration
	injectFault   func(ctx context.Context, n int) injectedProduceResult
	topicMissing  bool // the topic does not exist yet

	mu                  sync.Mutex // guards the fields below
	requiresKey         bool       // records must have a key
	attempts            int
	inFlight            map[partition.ID]int
	maxInFlight         int // maximum number of concurrent attempts for one partition
	files               *log.MemFS
	replicas            map[partition.ID]*log.Log
	logValues           map[partition.ID][]string // the record values written to each partition
	duplicateBatchCount int                       // number of duplicate batches detected
	valuesPerBatch      [][]string                // the record values of each written batch
	topicLookupCount    int
	retainedBatches     []log.Batch // batches retained from attempts that returned an error
}

// An injectedProduceResult is the injected result of an attempt. The zero value means success.
type injectedProduceResult struct {
	code                partition.Code
	err                 error
	writeDespiteFailure bool // write the batch despite the failure
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{
		partitions: 1, inFlight: make(map[partition.ID]int), logValues: make(map[partition.ID][]string),
		files: log.NewMemFS(), replicas: make(map[partition.ID]*log.Log),
	}
}

func (f *fakeCluster) Topic(ctx context.Context, name string) (Topic, error) {
	f.mu.Lock()
	f.topicLookupCount++
	unknown, keyed := f.topicMissing, f.requiresKey
	f.mu.Unlock()
	if unknown {
		<-ctx.Done()
		return Topic{}, ctx.Err()
	}
	return Topic{ID: topicID(name), Partitions: f.partitions, MaxBatchBytes: f.maxBatchBytes, Keyed: keyed}, nil
}

func topicID(name string) (id partition.UUID) {
	copy(id[:], name)
	return id
}

func (f *fakeCluster) Produce(ctx context.Context, req partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	f.mu.Lock()
	f.attempts++
	n := f.attempts
	f.inFlight[req.ID]++
	f.maxInFlight = max(f.maxInFlight, f.inFlight[req.ID])
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.inFlight[req.ID]--
	}()
	if f.delay > 0 {
		if err := sleepCtx(ctx, f.delay); err != nil {
			return partition.ProduceResponse{}, err
		}
	}
	var end injectedProduceResult
	if f.injectFault != nil {
		end = f.injectFault(ctx, n)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var first log.Offset
	if end == (injectedProduceResult{}) || end.writeDespiteFailure {
		var code partition.Code
		first, code = f.write(req.ID, b)
		// A batch that has overtaken its predecessor waits for it briefly.
		for began := time.Now(); code == partition.OutOfSequence && time.Since(began) < 100*time.Millisecond; {
			f.mu.Unlock()
			time.Sleep(time.Millisecond / 4)
			f.mu.Lock()
			first, code = f.write(req.ID, b)
		}
		if code != partition.OK {
			return partition.ProduceResponse{Code: code}, nil
		}
	}
	if end.err != nil {
		f.retainedBatches = append(f.retainedBatches, b)
	}
	return partition.ProduceResponse{Code: end.code, First: first, Epoch: 3}, end.err
}

// sleepCtx waits for d, or until ctx ends.
func sleepCtx(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// write appends a batch unless it is a duplicate. The caller holds mu.
func (f *fakeCluster) write(id partition.ID, b log.Batch) (log.Offset, partition.Code) {
	l := f.replicas[id]
	if l == nil {
		var err error
		if l, _, err = log.Open(f.files, fmt.Sprintf("%x-%d", id.Topic, id.Partition), log.Config{}); err != nil {
			return 0, partition.StorageFailed
		}
		f.replicas[id] = l
	}
	if f.maxBatchBytes > 0 && len(b) > f.maxBatchBytes {
		return 0, partition.BatchTooLarge
	}
	if b.CheckRecords() != nil {
		return 0, partition.CorruptBatch
	}
	first, known, err := l.CheckProducer(b)
	switch {
	case errors.Is(err, log.ErrOutOfSequence):
		return 0, partition.OutOfSequence
	case err != nil:
		return 0, partition.CorruptBatch
	case known:
		f.duplicateBatchCount++
		return first, partition.OK
	}
	if first, err = l.Append(3, b); err != nil {
		return 0, partition.StorageFailed
	}
	var values []string
	for rec, err := range b.Records() {
		if err != nil {
			return 0, partition.CorruptBatch
		}
		values = append(values, string(rec.Value))
	}
	f.logValues[id] = append(f.logValues[id], values...)
	f.valuesPerBatch = append(f.valuesPerBatch, values)
	return first, partition.OK
}

// enableCompaction makes the topic require keys from now on.
func (f *fakeCluster) enableCompaction() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requiresKey = true
}

// partitionValues returns the record values in a partition's log.
func (f *fakeCluster) partitionValues(topic string, part partition.PartitionID) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logValues[partition.ID{Topic: topicID(topic), Partition: part}]
}

func startProducer(t *testing.T, cfg Config, f *fakeCluster) *Producer {
	t.Helper()
	p, err := New(cfg, asCluster(f))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close(context.Background())) })
	return p
}

// A callbackResult holds the arguments of one callback, and the value of its record.
type callbackResult struct {
	value string
	meta  RecordMetadata
	err   error
}

// A resultRecorder collects the results reported to callbacks.
type resultRecorder struct {
	mu    sync.Mutex // guards calls
	calls []callbackResult
}

func (l *resultRecorder) callbackFor(value string) ReceiverFunc {
	return func(meta RecordMetadata, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.calls = append(l.calls, callbackResult{value, meta, err})
	}
}

// callbackForAll returns a receiver that expands the single result of a run into one result per
// record.
func (l *resultRecorder) callbackForAll(recs []Record) ReceiverFunc {
	return func(meta RecordMetadata, err error) {
		for _, r := range recs {
			l.callbackFor(string(r.Value)).Receive(meta, err)
			meta.Offset++
		}
	}
}

func (l *resultRecorder) results() []callbackResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]callbackResult(nil), l.calls...)
}

func (l *resultRecorder) values() []string {
	var values []string
	for _, c := range l.results() {
		values = append(values, c.value)
	}
	return values
}

func newRecord(v string) *Record { return &Record{Topic: "t", Timestamp: 1000, Value: []byte(v)} }

// writtenBatches returns the values of each batch that was written.
func (f *fakeCluster) writtenBatches() [][]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.valuesPerBatch
}

// fakeBrokers has the two methods in which the tests' clusters differ.
type fakeBrokers interface {
	Topic(ctx context.Context, name string) (Topic, error)
	Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error)
}

// A testCluster adds the other methods of a Cluster. Its metadata changes once per second.
type testCluster struct{ fakeBrokers }

func asCluster(b fakeBrokers) Cluster { return testCluster{b} }

func (c testCluster) CachedTopic(name string) (Topic, error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return c.Topic(ctx, name)
}

func (testCluster) Outdated() *atomic.Bool {
	expired := new(atomic.Bool)
	time.AfterFunc(time.Second, func() { expired.Store(true) })
	return expired
}

func (testCluster) CachedTopicConfig(partition.UUID) (partition.TopicConfig, bool) {
	return partition.TopicConfig{}, false
}

func (testCluster) ResolveWritable(context.Context, string, string, partition.PartitionID) (partition.ID, error) {
	return partition.ID{}, partition.Unsupported
}

func (testCluster) ProduceIf(context.Context, partition.ProduceIfRequest, log.Batch) (partition.ProduceIfResponse, error) {
	return partition.ProduceIfResponse{}, partition.Unsupported
}

func (testCluster) AcceptsRecords(partition.ID, partition.Acks) bool { return true }
func (testCluster) TestHooks() *testhook.Registry                    { return nil }
func (testCluster) TestObserver() testhook.Observer                  { return nil }
