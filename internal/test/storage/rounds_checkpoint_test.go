package storage

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// A checkpoint that had to sync half a generation at once would stop all sends for 400 ms.
func TestCheckpointOnSlowDiskDelaysSendsOnlyBriefly(t *testing.T) {
	const (
		recordBytes = 16 << 10
		records     = 2000                                                    // two generations, each 1/64 of diskBytes
		interval    = 4 * recordBytes * time.Second / throttledBytesPerSecond // a quarter of the bandwidth
		hot         = 2
	)
	for name, all := range map[string]int{"two partitions": hot, "two hot partitions among many": 100} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &throttledDisk{FS: log.NewMemFS()}
				broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk, Dir: "data", DiskLimit: hostDiskBytes})
				require.NoError(t, err)
				defer broker.Close()
				require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: all}))
				producer, err := broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
				require.NoError(t, err)

				rng := rand.New(rand.NewPCG(1, 2))
				value := make([]byte, recordBytes)
				latencies := make([]time.Duration, records)
				var senders sync.WaitGroup
				for i := range latencies {
					p := rng.IntN(hot)
					if i%4 == 0 {
						p = rng.IntN(all)
					}
					senders.Go(func() {
						began := time.Now()
						_, err := producer.Send(t.Context(), samsa.Record{Topic: topic, Partition: samsa.PartitionID(p), Value: value})
						assert.NoError(t, err)
						latencies[i] = time.Since(began)
					})
					time.Sleep(interval)
				}
				senders.Wait()
				require.EqualValues(t, 2, disk.journalFiles.Load(), "a checkpoint has begun the second generation")
				slowest := slices.Max(latencies[records/8:]) // after the producer and the partitions have started
				require.Less(t, slowest, 100*time.Millisecond)
			})
		})
	}
}

const throttledBytesPerSecond = 20_000_000

// A throttledDisk writes a file's dirty bytes when the file is synced, and serves the syncs in order.
type throttledDisk struct {
	log.FS
	journalFiles atomic.Int64 // the number of generation files created

	mu     sync.Mutex
	idleAt time.Time // when the queued bytes will have been written
}

func (d *throttledDisk) Open(name string) (log.File, error) { return d.wrap(d.FS.Open(name)) }

func (d *throttledDisk) Create(name string) (log.File, error) {
	if strings.Contains(name, "__journal") && !strings.HasSuffix(name, ".tmp") {
		d.journalFiles.Add(1)
	}
	return d.wrap(d.FS.Create(name))
}

func (d *throttledDisk) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &throttledFile{File: f, disk: d}, nil
}

// enqueue returns the time at which n more bytes will have been written.
func (d *throttledDisk) enqueue(n int64) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); d.idleAt.Before(now) {
		d.idleAt = now
	}
	d.idleAt = d.idleAt.Add(time.Duration(n) * time.Second / throttledBytesPerSecond)
	return d.idleAt
}

type throttledFile struct {
	log.File
	disk       *throttledDisk
	dirtyBytes atomic.Int64
}

func (f *throttledFile) WriteAt(p []byte, pos int64) (int, error) {
	f.dirtyBytes.Add(int64(len(p)))
	return f.File.WriteAt(p, pos)
}

func (f *throttledFile) Sync() error {
	time.Sleep(time.Until(f.disk.enqueue(f.dirtyBytes.Swap(0))))
	return f.File.Sync()
}
