package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

const (
	hostDiskBytes = 1 << 30
	partitions    = 16
	fsync         = 500 * time.Microsecond
	topic         = "events"
)

// A host runs one broker on a fake disk, and remembers the records that it has acknowledged.
type host struct {
	t        *testing.T
	disk     *logtest.Disk
	cfg      samsa.Config
	broker   *samsa.Broker
	client   *samsa.Client
	producer *samsa.Producer

	segmentWrites atomic.Int64
	journalSyncs  atomic.Int64
	beforeWrite   atomic.Pointer[func(name string)] // of a segment of the topic

	mu    sync.Mutex
	sends int
	acked map[position]string
}

type position struct {
	partition samsa.PartitionID
	offset    samsa.Offset
}

// withBusyHost calls test with a busy broker that learns of a fault only when a call fails, as on a real disk.
func withBusyHost(t *testing.T, cfg samsa.TopicConfig, test func(*testing.T, *host)) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		testhook.KeepBuffering(h.disk)
		h.openBusy(cfg)
		test(t, h)
	})
}

// newHost returns a host whose broker is not open yet.
func newHost(t *testing.T) *host {
	disk := logtest.NewDisk(log.NewMemFS())
	disk.Limit(hostDiskBytes)
	return &host{t: t, disk: disk, cfg: samsa.Config{FS: disk, Dir: "data"}, acked: make(map[position]string)}
}

// openBusy opens a broker whose partitions have been busy for a while, and have just been written to
// their segments.
func (h *host) openBusy(cfg samsa.TopicConfig) {
	h.t.Helper()
	h.open()
	h.createBusyTopic(cfg)
}

func (h *host) createBusyTopic(cfg samsa.TopicConfig) {
	h.t.Helper()
	cfg.Name = topic
	cfg.Partitions = partitions
	require.NoError(h.t, h.client.CreateTopic(h.t.Context(), cfg))
	for range 2 {
		h.sendWaves(8, 100)
		time.Sleep(1200 * time.Millisecond)
	}
	h.segmentWrites.Store(0)
	h.journalSyncs.Store(0)
}

func (h *host) open() {
	h.t.Helper()
	h.disk.Delay(fsync)
	h.disk.Before(h.observe)
	broker, err := samsa.Open(h.t.Context(), h.cfg)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = broker.Close() })
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	require.NoError(h.t, broker.Ready(ctx))
	h.broker = broker
	h.client = broker.Client()
	h.startProducer()
}

func (h *host) startProducer() {
	var err error
	h.producer, err = h.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 5 * time.Second})
	require.NoError(h.t, err)
}

func (h *host) observe(op logtest.Op, name string) {
	switch {
	case op == logtest.Sync && strings.Contains(name, "__journal") && !strings.HasSuffix(name, ".tmp"):
		h.journalSyncs.Add(1)
	case op == logtest.Write && strings.Contains(name, topic) && strings.HasSuffix(name, ".log"):
		h.segmentWrites.Add(1)
		if hook := h.beforeWrite.Load(); hook != nil {
			(*hook)(name)
		}
	}
}

// kill ends the process like kill -9.
func (h *host) kill() {
	h.disk.Fail(errors.New("killed"))
	_ = h.broker.Close()
	h.disk.Revive()
	h.beforeWrite.Store(nil)
}

// fillDisk lets another program take every free byte.
func (h *host) fillDisk() { h.disk.Limit(h.disk.Used()) }

func (h *host) send(ctx context.Context, partition, size int) error {
	h.mu.Lock()
	h.sends++
	value := fmt.Sprint(h.sends, strings.Repeat(".", size))
	h.mu.Unlock()
	sent, err := h.producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(partition), Value: []byte(value)})
	if err == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.acked[position{sent.Partition, sent.Offset}] = value
	}
	return err
}

// sendWave sends one record to each partition at the same time, and returns the errors by partition.
func (h *host) sendWave(ctx context.Context, size int) []error {
	errs := make([]error, partitions)
	var senders sync.WaitGroup
	for p := range partitions {
		senders.Go(func() { errs[p] = h.send(ctx, p, size) })
	}
	senders.Wait()
	return errs
}

func (h *host) sendWaves(n, size int) {
	h.t.Helper()
	for range n {
		require.NoError(h.t, errors.Join(h.sendWave(h.t.Context(), size)...))
	}
}

// requireAckedReadable checks that every acknowledged record is at its offset, unless it is below the
// start of its partition.
func (h *host) requireAckedReadable() {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	stored := make(map[position]string)
	starts := make(map[samsa.PartitionID]samsa.Offset)
	for _, p := range unexported.KnownPartitions(h.client, topic) {
		info, err := p.Info(ctx)
		require.NoError(h.t, err)
		starts[p.ID()] = info.Start
		for rec, err := range p.Range(ctx, info.Start, info.HighWatermark) {
			require.NoError(h.t, err)
			stored[position{p.ID(), rec.Offset}] = string(rec.Value)
		}
	}
	require.Len(h.t, starts, partitions)
	for at, value := range h.acked {
		if at.offset >= starts[at.partition] && stored[at] != value {
			h.t.Fatalf("the acknowledged record at %+v is lost", at)
		}
	}
}
