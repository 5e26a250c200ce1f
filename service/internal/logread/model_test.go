package logread

import (
	"errors"
	"fmt"
	"math/rand"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
)

var modelTopic = samsa.TopicConfig{
	Name: "table", Compact: true, Durability: samsa.Unsynced, MaxCompactionLag: 2 * time.Second, TombstoneRetention: 6 * time.Second,
}

// A model has one broker, and the two readers that use a cursor, on a dialled client.
type model struct {
	*testing.T
	rng     *rand.Rand
	network *transport.Network
	disk    *logtest.Disk
	broker  *samsa.Broker
	archive backup.Store
	writes  int
	history []string

	link    link
	table   *samsa.Table[int]
	tail    Tail
	summary map[string]string
}

// Whatever happens to the log, also in the middle of an update, each reader must agree with a new scan.
func TestFollowersAgreeWithModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(60), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, int64(seed))
			m.link.hidesRemoved.Store(seed%2 == 1)
			for range 60 {
				m.change()
				if m.rng.Intn(5) == 0 {
					m.check()
				}
			}
		})
	})
}

func newModel(t *testing.T, seed int64) *model {
	m := &model{T: t, rng: rand.New(rand.NewSource(seed)), network: transport.NewNetwork(), disk: logtest.NewDisk(log.NewMemFS())}
	m.start()
	t.Cleanup(func() { require.NoError(t, m.broker.Close()) })
	require.NoError(t, m.broker.Client().CreateTopic(t.Context(), modelTopic))
	m.backUp()
	m.link.network = m.network
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: &m.link})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	m.tail = Tail{Router: unexported.Router(client), Topic: modelTopic.Name}
	m.table, err = samsa.JSON[int](modelTopic.Name).OpenTable(t.Context(), client)
	require.NoError(t, err)
	return m
}

func (m *model) start() {
	var err error
	m.broker, err = samsa.Open(m.Context(), samsa.Config{Addr: "a", Transport: m.network, Dir: "data", FS: m.disk})
	require.NoError(m, err)
	require.NoError(m, m.broker.Ready(m.Context()))
}

func (m *model) backUp() {
	m.archive = storetest.Memory()
	_, err := backup.Once(m.Context(), m.broker.Client(), m.archive, backup.Config{})
	require.NoError(m, err)
}

func (m *model) change() {
	kinds := []string{"write", "write", "write", "write", "write", "expire", "expire", "truncate", "restart", "back up", "restore", "recreate"}
	m.do(kinds[m.rng.Intn(len(kinds))])
	m.write(m.rng.Intn(6))
}

func (m *model) do(kind string) {
	ctx, admin := m.Context(), m.broker.Client()
	m.history = append(m.history, kind)
	switch kind {
	case "expire":
		time.Sleep(time.Minute)
	case "truncate":
		m.network.Detach("a")
		m.disk.Fail(errors.New("no power"))
		_ = m.broker.Close() // fails, because the disk does
		require.NoError(m, m.disk.PowerFail(nil))
		m.disk.Revive()
		m.start()
	case "restart":
		require.NoError(m, m.broker.Close())
		m.start()
	case "back up":
		m.backUp()
	case "restore":
		require.NoError(m, m.broker.Close())
		m.disk = logtest.NewDisk(log.NewMemFS())
		m.start()
		_, err := backup.Restore(ctx, m.broker.Client(), m.archive, backup.RestoreConfig{})
		require.NoError(m, err)
	case "recreate":
		require.NoError(m, admin.DeleteTopic(ctx, modelTopic.Name))
		require.NoError(m, admin.CreateTopic(ctx, modelTopic))
	}
}

// write appends n values and tombstones. Some keys are rare, so that they hold back the start of the log.
func (m *model) write(n int) {
	producer, err := m.broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(m, err)
	for range n {
		m.writes++
		rec := samsa.Record{Topic: modelTopic.Name, Key: fmt.Append(nil, int(6*m.rng.ExpFloat64()))}
		if m.rng.Intn(3) > 0 {
			rec.Value = fmt.Append(nil, m.writes)
		}
		_, err = producer.Send(m.Context(), rec)
		require.NoError(m, err)
	}
	require.NoError(m, producer.Close())
}

func apply(summary map[string]string, key, value []byte) {
	delete(summary, string(key))
	if value != nil {
		summary[string(key)] = string(value)
	}
}

func (m *model) update(end func(partition.InfoResponse) log.Offset) {
	discard := func() { m.summary = make(map[string]string) }
	_, err := m.tail.Update(m.Context(), end, discard, func(rec *log.Record) { apply(m.summary, rec.Key, rec.Value) })
	require.NoError(m, err, m.history)
}

func (m *model) check() {
	m.history = append(m.history, "check")
	require.NoError(m, m.table.Sync(m.Context()), m.history) // also refreshes the metadata
	interfere := sync.OnceFunc(m.change)
	m.update(func(info partition.InfoResponse) log.Offset { // called between Resume and Read
		interfere()
		return info.HighWatermark
	})
	require.NoError(m, m.table.Sync(m.Context()), m.history)
	m.update(HighWatermark)

	want, inTable := make(map[string]string), make(map[string]string)
	p := m.broker.Client().Topic(modelTopic.Name).Partition(0)
	start, end, err := p.Bounds(m.Context())
	require.NoError(m, err)
	for rec, err := range p.Range(m.Context(), start, end.Offset) {
		require.NoError(m, err)
		apply(want, rec.Key, rec.Value)
	}
	for entry, err := range m.table.All() {
		require.NoError(m, err)
		inTable[entry.Key] = fmt.Sprint(entry.Value)
	}
	require.Equal(m, want, m.summary, m.history)
	require.Equal(m, want, inTable, m.history)
}
