package scenario

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

const ordersTopic = "orders"

// testContext returns a context that ends with the test, or after 20 seconds.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// withCluster runs a test against a cluster of n brokers in a synctest bubble.
func withCluster(t *testing.T, n int, run func(ctx context.Context, t *testing.T, c *samsatest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c := samsatest.Start(t, n)
		for _, id := range c.Brokers() {
			c.Disk(id).Delay(200 * time.Microsecond) // otherwise virtual time would not advance under load
		}
		run(ctx, t, c)
	})
}

// openSingleBroker opens one in-memory broker, which is closed when the test ends, and returns its
// client.
func openSingleBroker(ctx context.Context, t *testing.T) *samsa.Client {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	require.NoError(t, broker.Ready(ctx))
	return broker.Client()
}

// brokerOpener returns a function that opens an in-memory broker at a given address. If the broker
// is a voter, that address also replaces its entry in its copy of voters.
func brokerOpener(t *testing.T, network *transport.Network, voters []samsa.Voter) func(samsa.BrokerID, string, slog.Handler) *samsa.Broker {
	return func(id samsa.BrokerID, addr string, logs slog.Handler) *samsa.Broker {
		voters := slices.Clone(voters)
		if at := slices.IndexFunc(voters, func(v samsa.Voter) bool { return v.ID == id }); at >= 0 {
			voters[at].Addr = addr
		}
		b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: id, Addr: addr, Transport: network, Voters: voters, Logger: slog.New(logs)})
		require.NoError(t, err)
		t.Cleanup(func() { _ = b.Close() })
		return b
	}
}

// readyWithin calls Broker.Ready with a timeout.
func readyWithin(t *testing.T, b *samsa.Broker, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return b.Ready(ctx)
}

// waitUntil polls cond until it returns true, and fails the test if ctx ends first. It is meant for
// synctest bubbles.
func waitUntil(ctx context.Context, t *testing.T, what string, cond func() bool) {
	for !cond() {
		require.NoError(t, ctx.Err(), what)
		time.Sleep(time.Millisecond)
	}
}

func brokerIDs(list ...samsa.BrokerID) []samsa.BrokerID { return list }

func mustInfo(ctx context.Context, t *testing.T, client *samsa.Client, topic string) samsa.TopicInfo {
	info, err := client.Topic(topic).Info(ctx)
	require.NoError(t, err)
	return info
}

// ordersProducer creates the orders topic if it is missing, and returns a new producer.
func ordersProducer(t *testing.T, client *samsa.Client, cfg samsa.ProducerConfig) *samsa.Producer {
	t.Helper()
	require.NoError(t, client.EnsureTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic}))
	p, err := client.NewProducer(cfg)
	require.NoError(t, err)
	return p
}

// sendToPartition sends one record to a partition.
func sendToPartition(ctx context.Context, t *testing.T, client *samsa.Client, topic string, p int, value string) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(p), Value: []byte(value)})
	require.NoError(t, err)
	require.NoError(t, producer.Close())
}

// sendToEachPartition sends one record to each partition of a topic.
func sendToEachPartition(t *testing.T, ctx context.Context, client *samsa.Client, topic string, partitions int) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 10 * time.Minute})
	require.NoError(t, err)
	for p := range partitions {
		_, err := producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(p)})
		require.NoError(t, err)
	}
	require.NoError(t, producer.Close())
}

// sendNumbered sends n records to a topic, one per second. Their values contain consecutive numbers
// starting at from.
func sendNumbered(ctx context.Context, t *testing.T, p *samsa.Producer, topic string, from, n int) {
	for i := from; i < from+n; i++ {
		_, err := p.Send(ctx, samsa.Record{Topic: topic, Value: fmt.Appendf(nil, "record %06d", i)})
		require.NoError(t, err)
		time.Sleep(time.Second) // virtual time
	}
}

// maxSendLatency sends records sequentially for the given total time, and returns the highest latency
// of a send.
func maxSendLatency(ctx context.Context, t *testing.T, producer *samsa.Producer, topic string, total time.Duration) time.Duration {
	t.Helper()
	var longest time.Duration
	for began := time.Now(); time.Since(began) < total; time.Sleep(5 * time.Millisecond) {
		sent := time.Now()
		_, err := producer.Send(ctx, samsa.Record{Topic: topic})
		require.NoError(t, err)
		longest = max(longest, time.Since(sent))
	}
	return longest
}

// rangeOffsets returns the offsets of the records that Partition.Range yields.
func rangeOffsets(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (all []samsa.Offset, err error) {
	for rec, err := range p.Range(ctx, from, to) {
		if err != nil {
			return all, err
		}
		all = append(all, rec.Offset)
	}
	return all, nil
}

// firstReadError reads one record from the given offset and returns the resulting error.
func firstReadError(ctx context.Context, p *samsa.Partition, from samsa.Offset) error {
	for _, err := range p.Records(ctx, from) {
		return err
	}
	return ctx.Err()
}

// topicDirs returns the entries of a broker's data directory whose names start with topic.
func topicDirs(t *testing.T, c *samsatest.Cluster, id samsa.BrokerID, topic string) []string {
	names, err := c.Disk(id).ReadDir("samsa")
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, topic) })
}

// countSegments returns the number of segment files of partition 0 of a topic on a broker's disk.
func countSegments(t *testing.T, c *samsatest.Cluster, id samsa.BrokerID, topic string) int {
	names, err := c.Disk(id).ReadDir(filepath.Join("samsa", topic+"-0"))
	require.NoError(t, err)
	n := 0
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			n++
		}
	}
	return n
}

func segmentsContain(t *testing.T, disk log.FS, topic, text string) bool {
	dir := filepath.Join("samsa", topic+"-0")
	names, err := disk.ReadDir(dir)
	require.NoError(t, err)
	data := make([]byte, 32<<10) // larger than any segment in these tests
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			f, err := disk.Open(filepath.Join(dir, name))
			require.NoError(t, err)
			n, _ := f.ReadAt(data, 0)
			require.NoError(t, f.Close())
			if bytes.Contains(data[:n], []byte(text)) {
				return true
			}
		}
	}
	return false
}

func numberedValue(i int) string { return fmt.Sprintf("<value %d>", i) }

// lockedBuffer is a buffer for log output that is safe for concurrent use.
type lockedBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// logRecorder is a slog.Handler that stores the records at or above a minimum level.
type logRecorder struct {
	slog.Handler
	minLevel slog.Level

	mu      sync.Mutex
	records []slog.Record
}

// rejectedRegistrations returns the log messages about rejected broker registrations, with their
// attributes.
func (h *logRecorder) rejectedRegistrations() (texts []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		text := r.Message
		r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
		if strings.HasPrefix(text, "registration refused") {
			texts = append(texts, text)
		}
	}
	return texts
}

func (h *logRecorder) Enabled(_ context.Context, level slog.Level) bool { return level >= h.minLevel }

func (h *logRecorder) Handle(_ context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records = append(h.records, r)
	return nil
}

// timesForTopic returns the times of the log records whose "topic" attribute is topic.
func (h *logRecorder) timesForTopic(topic string) (times []time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "topic" && a.Value.String() == topic {
				times = append(times, r.Time)
			}
			return true
		})
	}
	return times
}

func newLogRecorder(minLevel slog.Level) *logRecorder {
	return &logRecorder{Handler: slog.DiscardHandler, minLevel: minLevel}
}

// routerView returns a client's metadata, which takes no request to read.
func routerView(client *samsa.Client) cluster.View { return unexported.Router(client).View }
