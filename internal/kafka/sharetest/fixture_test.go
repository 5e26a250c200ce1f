package sharetest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

// A fixture is a cluster with a listener at each broker, for the group "mail" and the topic "jobs".
type fixture struct {
	*samsatest.Cluster
	t *testing.T

	mu     sync.Mutex // guards the fields below
	ports  map[samsa.BrokerID]*pipePort
	logged strings.Builder
}

// run calls test with a cluster that has the topic, with one partition.
func run(t *testing.T, brokers int, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, newFixture(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 1}}}))
	})
}

func newFixture(t *testing.T, cfg samsatest.Config) *fixture {
	f := &fixture{t: t, ports: make(map[samsa.BrokerID]*pipePort)}
	cfg.Logger = slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelWarn}))
	f.Cluster = samsatest.SetupConfig(t, cfg)
	for _, id := range f.Brokers() {
		f.listen(id)
	}
	return f
}

func (f *fixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logged.Write(line)
}

func (f *fixture) log() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logged.String()
}

func (f *fixture) listen(id samsa.BrokerID) {
	port := &pipePort{conns: make(chan net.Conn), closed: make(chan struct{})}
	l, err := kafka.Listen(kafka.Config{Client: f.Broker(id).Client(), Listener: port, AutoCreate: true})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = l.Close() })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ports[id] = port
}

func (f *fixture) restart(ids ...samsa.BrokerID) {
	for _, id := range ids {
		require.NoError(f.t, f.Restart(f.t.Context(), id))
		f.listen(id)
	}
}

// produce appends one batch.
func (f *fixture) produce(values ...string) {
	p, err := f.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f.t, err)
	var records []samsa.Record
	for _, v := range values {
		records = append(records, samsa.Record{Topic: "jobs", Key: []byte(v[:1]), Value: []byte(v)})
	}
	_, err = p.SendTogether(f.t.Context(), records)
	require.NoError(f.t, cmp.Or(err, p.Close()))
}

// configure sets "name=value" configs, without their prefix, and returns the error code.
func (f *fixture) configure(name string, configs ...string) int16 {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name}
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share." + name, Value: &value})
	}
	resp, err := f.connect("admin", 1).call(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	require.NoError(f.t, err)
	return resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}

func (f *fixture) coordinator() (samsa.BrokerID, samsa.PartitionID) {
	t, err := unexported.Router(f.Client()).OffsetsTopic(f.t.Context())
	require.NoError(f.t, err)
	n := group.PartitionOf("mail", len(t.Partitions))
	id, err := f.Leader(f.t.Context(), topics.Offsets, n)
	require.NoError(f.t, err)
	return id, n
}

func (f *fixture) letters() (all []handle.Letter) {
	time.Sleep(time.Second)
	for l, err := range handle.Letters(f.t.Context(), f.Client(), "mail") {
		require.NoError(f.t, err)
		all = append(all, l)
	}
	return all
}

func (f *fixture) lag() samsa.Offset {
	info, err := f.Client().Group("mail").Info(f.t.Context())
	require.NoError(f.t, err)
	lags, err := handle.LagOf(f.t.Context(), f.Client(), info)
	require.NoError(f.t, err)
	return lags[0].Records
}

// A pipePort is a net.Listener for in-memory connections.
type pipePort struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (*pipePort) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092} }
func (p *pipePort) Close() error { close(p.closed); return nil }

func (p *pipePort) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// A worker is a member with one connection and one session.
type worker struct {
	t          *testing.T
	conn       net.Conn
	group, id  string
	maxRecords int32
	assigned   []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition
	epoch      int32 // of the session's next request
	pending    map[partition.ID][]kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	received   int // bytes of records
}

type delivery struct {
	partition.ID
	offset log.Offset
	value  string
	count  int16
}

// A kafkaError is an error code other than 0.
type kafkaError int16

func (e kafkaError) Error() string { return fmt.Sprint("Kafka error ", int16(e)) }

func errorOf(code int16) error {
	if code == 0 {
		return nil
	}
	return kafkaError(code)
}

func (f *fixture) connect(member string, at samsa.BrokerID) *worker {
	f.mu.Lock()
	port := f.ports[at]
	f.mu.Unlock()
	near, far := net.Pipe()
	select {
	case port.conns <- far:
	case <-port.closed:
		_ = far.Close()
	}
	return &worker{t: f.t, conn: near, group: "mail", id: member, maxRecords: 500}
}

func (f *fixture) join(member string, at samsa.BrokerID) *worker {
	w := f.connect(member, at)
	require.NoError(f.t, w.heartbeat(0))
	return w
}

// start returns a worker that has found nothing to fetch.
func (f *fixture) start(member string, at samsa.BrokerID) *worker {
	w := f.join(member, at)
	w.expect("")
	return w
}

func (w *worker) call(req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(req.MaxVersion())
	_ = w.conn.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := w.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return nil, err
	}
	var size int32
	if err := binary.Read(w.conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	body, resp := make([]byte, size), req.ResponseKind()
	if _, err := io.ReadFull(w.conn, body); err != nil {
		return nil, err
	}
	return resp, resp.ReadFrom(body[5:])
}

func (w *worker) heartbeat(epoch int32) error {
	resp, err := w.call(&kmsg.ShareGroupHeartbeatRequest{GroupID: w.group, MemberID: w.id, MemberEpoch: epoch, SubscribedTopicNames: []string{"jobs"}})
	if err != nil {
		return err
	}
	r := resp.(*kmsg.ShareGroupHeartbeatResponse)
	if r.Assignment != nil {
		w.assigned = r.Assignment.TopicPartitions
	}
	return errorOf(r.ErrorCode)
}

func (w *worker) leave() {
	require.NoError(w.t, cmp.Or(w.heartbeat(-1), w.conn.Close()))
	synctest.Wait()
}

// mark adds acknowledgements to the next request.
func (w *worker) mark(kind byte, deliveries ...delivery) *worker {
	if w.pending == nil {
		w.pending = make(map[partition.ID][]kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch)
	}
	for _, d := range deliveries {
		w.pending[d.ID] = append(w.pending[d.ID], kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: int64(d.offset), LastOffset: int64(d.offset), AcknowledgeTypes: []int8{int8(kind)},
		})
	}
	return w
}

// exchange sends the pending acknowledgements, and fetches up to n records. It returns the first error of any kind.
func (w *worker) exchange(n int32) (got []delivery, err error) {
	req := &kmsg.ShareFetchRequest{GroupID: &w.group, MemberID: &w.id, ShareSessionEpoch: w.epoch, MaxWaitMillis: 500, MaxBytes: 1 << 20, MaxRecords: n, ShareAcquireMode: 1}
	for _, t := range w.assigned {
		topic := kmsg.ShareFetchRequestTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			acks := w.pending[partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)}]
			topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p, AcknowledgementBatches: acks})
		}
		req.Topics = append(req.Topics, topic)
	}
	w.pending, w.epoch = nil, w.epoch+1
	resp, err := w.call(req)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.ShareFetchResponse)
	if r.ErrorCode != 0 {
		w.epoch = 0
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			r.ErrorCode, got = cmp.Or(r.ErrorCode, p.AcknowledgeErrorCode, p.ErrorCode), append(got, w.decode(t.TopicID, p)...)
		}
	}
	return got, errorOf(r.ErrorCode)
}

func (w *worker) decode(topic partition.UUID, p kmsg.ShareFetchResponseTopicPartition) (got []delivery) {
	values := make(map[log.Offset]string)
	for w.received += len(p.Records); len(p.Records) > 0; {
		b, rest, err := log.SplitBatch(p.Records)
		require.NoError(w.t, cmp.Or(err, b.Check()))
		for rec := range b.Records() {
			values[rec.Offset] = string(rec.Value)
		}
		p.Records = rest
	}
	for _, r := range p.AcquiredRecords {
		for offset := log.Offset(r.FirstOffset); offset <= log.Offset(r.LastOffset); offset++ {
			got = append(got, delivery{partition.ID{Topic: topic, Partition: partition.PartitionID(p.Partition)}, offset, values[offset], r.DeliveryCount})
		}
	}
	return got
}

// flush sends the pending acknowledgements without a fetch.
func (w *worker) flush() {
	w.t.Helper()
	_, err := w.exchange(0)
	require.NoError(w.t, err)
}

// expect fetches, and requires values with their delivery counts, as in "a1 b2".
func (w *worker) expect(want string) []delivery {
	w.t.Helper()
	got, err := w.exchange(w.maxRecords)
	require.NoError(w.t, err)
	var texts []string
	for _, d := range got {
		texts = append(texts, fmt.Sprintf("%.1s%d", d.value, d.count))
	}
	require.Equal(w.t, want, strings.Join(texts, " "))
	return got
}
