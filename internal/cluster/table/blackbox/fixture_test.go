package blackbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

var (
	prices       = samsa.JSON[int]("prices")
	pricesConfig = samsa.TopicConfig{Name: prices.Name, Compact: true, MaxCompactionLag: 2 * time.Second, TombstoneRetention: 6 * time.Second}
)

const (
	tombstoneLifetime = 50 * time.Second // with pricesConfig, a tombstone is gone by then
	undecodable       = -1               // stands for a DecodeError in a table's content
)

// A fixture is one broker in virtual time. Its own client writes, and tables use a dialled one whose
// link can fail.
type fixture struct {
	*testing.T
	ctx      context.Context
	network  *transport.Network
	disk     *logtest.Disk
	broker   *samsa.Broker
	producer *samsa.Producer
	reader   *samsa.Client

	offline   atomic.Bool // the reader's requests fail
	slow      atomic.Bool // a fetch takes 2 s, and returns one batch per partition
	forbidden atomic.Bool // the reader may not read
}

func withFixture(t *testing.T, cfg samsa.TopicConfig, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
		defer cancel()
		f := &fixture{T: t, ctx: ctx, network: transport.NewNetwork(), disk: logtest.NewDisk(log.FS(log.NewMemFS()))}
		f.startBroker()
		defer func() { require.NoError(t, f.broker.Close()) }()
		require.NoError(t, f.admin().CreateTopic(ctx, cfg))
		var err error
		f.reader, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: f})
		require.NoError(t, err)
		defer func() { require.NoError(t, f.reader.Close()) }()
		test(f)
	})
}

func (f *fixture) admin() *samsa.Client { return f.broker.Client() }

func (f *fixture) startBroker() {
	var err error
	f.broker, err = samsa.Open(f.ctx, samsa.Config{Addr: "a", Transport: f.network, Dir: "data", FS: f.disk, Authorize: func(r samsa.Request) error {
		if r.Operation == samsa.OpRead && f.forbidden.Load() {
			return errors.New("forbidden")
		}
		return nil
	}})
	require.NoError(f, err)
	require.NoError(f, f.broker.Ready(f.ctx))
	f.producer = nil
}

// cutPower restarts the broker after a power failure, which truncates Unsynced topics.
func (f *fixture) cutPower() {
	f.network.Detach("a")
	f.disk.Fail(errors.New("no power"))
	_ = f.broker.Close() // fails, because the disk does
	require.NoError(f, f.disk.PowerFail(nil))
	f.disk.Revive()
	f.startBroker()
}

func (f *fixture) recreateTopic(cfg samsa.TopicConfig) {
	require.NoError(f, f.admin().DeleteTopic(f.ctx, cfg.Name))
	require.NoError(f, f.admin().CreateTopic(f.ctx, cfg))
	f.producer = nil // the old one would report the deletion
}

// Join makes the fixture the reader's transport.
func (f *fixture) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := f.network.Join(addr, h)
	return faultyNode{n, f}, err
}

type faultyNode struct {
	transport.Node
	f *fixture
}

func (n faultyNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if n.f.offline.Load() {
		return transport.Frame{}, transport.ErrRefused
	}
	resp, err := n.Node.Call(ctx, to, req)
	if n.f.offline.Load() {
		return transport.Frame{}, errors.New("the link broke")
	}
	if err != nil || req.Kind != protocol.Read.Kind || !n.f.slow.Load() {
		return resp, err
	}
	data := make([][]byte, len(resp.Data))
	for i, batches := range resp.Data {
		data[i], _, _ = log.SplitBatch(batches)
	}
	resp.Data = data
	select {
	case <-time.After(2 * time.Second):
		return resp, nil
	case <-ctx.Done():
		return transport.Frame{}, ctx.Err()
	}
}

// send sends a raw value to the key's partition. Nil is a tombstone.
func (f *fixture) send(key string, value []byte) samsa.Record {
	var err error
	if f.producer == nil {
		f.producer, err = f.admin().NewProducer(samsa.ProducerConfig{})
		require.NoError(f, err)
	}
	rec, err := f.producer.Send(f.ctx, samsa.Record{Topic: prices.Name, Key: []byte(key), Value: value})
	require.NoError(f, err)
	return rec
}

func (f *fixture) put(key string, value int) samsa.Record { return f.send(key, fmt.Append(nil, value)) }

func (f *fixture) deleteFromPartition(key string, p samsa.PartitionID) {
	producer, err := f.admin().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f, err)
	_, err = producer.Send(f.ctx, samsa.Record{Topic: prices.Name, Partition: p, Key: []byte(key)})
	require.NoError(f, errors.Join(err, producer.Close()))
}

// storedRecords returns all records in the topic.
func (f *fixture) storedRecords() (all []samsa.Record) {
	for _, p := range unexported.KnownPartitions(f.admin(), prices.Name) {
		start, end, err := p.Bounds(f.ctx)
		require.NoError(f, err)
		for rec, err := range p.Range(f.ctx, start, end.Offset) {
			require.NoError(f, err)
			all = append(all, rec)
		}
	}
	return all
}

func (f *fixture) requireNoTombstones() {
	for _, rec := range f.storedRecords() {
		require.NotNil(f, rec.Value, "compaction has not removed the tombstone of %s", rec.Key)
	}
}

// A watchedTable is a table, and a copy that a watcher maintains.
type watchedTable struct {
	*samsa.Table[int]
	f *fixture

	mu     sync.Mutex
	mirror map[string]int
	events int
}

func (f *fixture) openTable() *watchedTable {
	table, err := prices.OpenTable(f.ctx, f.reader)
	require.NoError(f, err)
	w := &watchedTable{Table: table, f: f, mirror: make(map[string]int)}
	go func() {
		for e, err := range table.Watch(f.ctx) {
			if _, bad := errors.AsType[*samsa.DecodeError](err); bad {
				e.Value = undecodable
			} else if err != nil {
				return
			}
			w.mu.Lock()
			if _, known := w.mirror[e.Key]; e.Deleted && !known {
				f.Errorf("the watcher received the deletion of %s, which it did not have", e.Key)
			}
			w.events++
			if w.mirror[e.Key] = e.Value; e.Deleted {
				delete(w.mirror, e.Key)
			}
			w.mu.Unlock()
		}
	}()
	synctest.Wait()
	return w
}

func (w *watchedTable) content() map[string]int {
	all := make(map[string]int)
	for e, err := range w.All() {
		if _, bad := errors.AsType[*samsa.DecodeError](err); bad {
			e.Value, err = undecodable, nil
		}
		require.NoError(w.f, err)
		all[e.Key] = e.Value
	}
	return all
}

// requireContent syncs the table, and compares it and the watcher's copy with want.
func (w *watchedTable) requireContent(want map[string]int, msgAndArgs ...any) {
	w.f.Helper()
	require.NoError(w.f, w.Sync(w.f.ctx), msgAndArgs...)
	require.Equal(w.f, want, w.content(), msgAndArgs...)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	require.Equal(w.f, want, w.mirror, msgAndArgs...)
}

// requireOneStep reconnects over a slow link, and requires the table to change to want in one step.
func (w *watchedTable) requireOneStep(want map[string]int) {
	w.f.Helper()
	synctest.Wait() // a response from within the outage must fail, or the table would see an intermediate state
	before := w.content()
	w.f.slow.Store(true)
	w.f.offline.Store(false)
	for deadline := time.Now().Add(5 * time.Minute); maps.Equal(before, w.content()) && time.Now().Before(deadline); {
		time.Sleep(500 * time.Millisecond)
	}
	require.Equal(w.f, want, w.content())
	w.requireContent(want)
}

// grow adds partitions as Kafka's tools do, although the topic has records.
func (f *fixture) grow(total int) {
	require.NoError(f, unexported.Router(f.admin()).TopicAdmin().Grow(f.ctx, prices.Name, total))
}
