// Package fulldisk tests whole brokers on disks that are full or limited, in virtual time.
package fulldisk

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/health"
)

const (
	diskBytes  = 64 << 20
	valueBytes = 64 << 10
)

// A host is a machine on which a broker shares its disk with another program.
type host struct {
	t        *testing.T
	cfg      samsa.Config
	broker   *samsa.Broker
	client   *samsa.Client
	producer *samsa.Producer

	disk      *logtest.Disk // nil for a real disk
	takeSpace func()        // the other program takes every free byte
	freeSpace func()        // it deletes its file
}

func newHost(t *testing.T) *host {
	disk := logtest.NewDisk(log.NewMemFS())
	disk.Limit(diskBytes)
	disk.LimitNames(true)
	testhook.KeepBuffering(disk)
	return &host{
		t: t, cfg: samsa.Config{FS: disk, Dir: "data"}, disk: disk,
		takeSpace: func() { disk.Limit(disk.Used()) }, freeSpace: func() { disk.Limit(diskBytes) },
	}
}

func (h *host) ctx() context.Context {
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	h.t.Cleanup(cancel)
	return ctx
}

func (h *host) open(topics ...samsa.TopicConfig) {
	h.t.Helper()
	broker, err := samsa.Open(h.ctx(), h.cfg)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = broker.Close() })
	require.NoError(h.t, broker.Ready(h.ctx()))
	h.broker, h.client = broker, broker.Client()
	for _, topic := range topics {
		require.NoError(h.t, h.client.CreateTopic(h.ctx(), topic))
	}
	h.producer, err = h.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 30 * time.Second})
	require.NoError(h.t, err)
}

func (h *host) restart() {
	h.t.Helper()
	require.NoError(h.t, h.broker.Close())
	h.open()
}

// keepDiskFull lets the other program take all free space every few seconds. The result deletes its file.
func (h *host) keepDiskFull() (end func()) {
	synctest.Wait()
	h.takeSpace()
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-time.After(3*time.Second + 1): // never at the same instant as a timer of the broker
				h.takeSpace()
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
		h.freeSpace()
	}
}

func (h *host) send(topic, key string) (samsa.Offset, error) {
	sent, err := h.producer.Send(h.t.Context(), samsa.Record{Topic: topic, Key: []byte(key), Value: make([]byte, valueBytes)})
	return sent.Offset, err
}

// fill sends n records, of which nine in ten have the same key. It returns the last offset of each key.
func (h *host) fill(topic string, n int) map[string]samsa.Offset {
	h.t.Helper()
	latest := make(map[string]samsa.Offset)
	for i := range n {
		key := "busy"
		if i%10 == 0 {
			key = fmt.Sprint(i)
		}
		offset, err := h.send(topic, key)
		require.NoError(h.t, err)
		latest[key] = offset
	}
	return latest
}

// read returns the last offset of each key of a topic, and the number of its records.
func (h *host) read(topic string) (latest map[string]samsa.Offset, count int) {
	h.t.Helper()
	p := h.client.Topic(topic).Partition(0)
	info, err := p.Info(h.ctx())
	require.NoError(h.t, err)
	latest = make(map[string]samsa.Offset)
	for rec, err := range p.Range(h.ctx(), info.Start, info.HighWatermark) {
		require.NoError(h.t, err)
		latest[string(rec.Key)] = rec.Offset
		count++
	}
	return latest, count
}

// size returns the size of a file or directory below the data directory.
func (h *host) size(name string) (total int64) {
	h.t.Helper()
	synctest.Wait()
	path := filepath.Join(h.cfg.Dir, name)
	if names, err := h.cfg.FS.ReadDir(path); err == nil {
		for _, child := range names {
			total += h.size(filepath.Join(name, child))
		}
		return total
	}
	f, err := h.cfg.FS.Open(path)
	require.NoError(h.t, err)
	defer f.Close()
	total, err = f.Size()
	require.NoError(h.t, err)
	return total
}

func (h *host) requireCritical() {
	h.t.Helper()
	problems := health.Check(h.ctx(), health.Config{Client: h.client}).Problems
	require.NotEmpty(h.t, problems)
	require.Equal(h.t, health.DiskFull, problems[0].Kind)
	require.Equal(h.t, health.Critical, problems[0].Kind.Severity())
}
