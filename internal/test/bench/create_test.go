package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
)

// BenchmarkCreate creates a topic on disk, with a replica on each broker, and deletes it. It
// reports:
//
//	create-ms     from CreateTopic until the leader of each partition has responded
//	delete-ms     from DeleteTopic until no broker has a directory of the topic
//	syncs/copy    syncs per replica, for creation and deletion together
//
// For stable results: go test ./internal/test/bench -run - -bench Create -benchtime 5x
func BenchmarkCreate(b *testing.B) {
	for _, brokers := range []int{1, 3} {
		for _, partitions := range []int{100, 1000} {
			b.Run(fmt.Sprintf("%d brokers/%d partitions", brokers, partitions), func(b *testing.B) {
				ctx := b.Context()
				var syncs atomic.Int64
				disk := countingFS{log.OS(), &syncs, make(chan string, brokers*partitions)}
				client := openOnDisk(ctx, b, brokers, disk)
				var created, deleted []time.Duration
				for i := 0; b.Loop(); i++ {
					topic := fmt.Sprintf("%s%d", topicPrefix, i)
					began := time.Now()
					require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: partitions, Replicas: brokers}))
					awaitLeaders(b, client, topic)
					created = append(created, time.Since(began))
					began = time.Now()
					require.NoError(b, client.DeleteTopic(ctx, topic))
					for range brokers * partitions {
						<-disk.removedFiles
					}
					deleted = append(deleted, time.Since(began))
				}
				b.ReportMetric(percentile(created, 50), "create-ms")
				b.ReportMetric(percentile(deleted, 50), "delete-ms")
				b.ReportMetric(float64(syncs.Load())/float64(b.N*partitions*brokers), "syncs/copy")
			})
		}
	}
}

const topicPrefix = "topic" // followed by a number

// awaitLeaders returns when the leader of each partition of a topic has responded.
func awaitLeaders(b *testing.B, client *samsa.Client, topic string) {
	for _, p := range unexported.KnownPartitions(client, topic) {
		_, err := p.Info(b.Context())
		require.NoError(b, err)
	}
}

// openOnDisk opens a cluster of brokers, each with its own directory. The brokers close when the benchmark ends.
func openOnDisk(ctx context.Context, b *testing.B, brokers int, disk log.FS) *samsa.Client {
	network := transport.NewNetwork()
	var voters []samsa.Voter
	for i := range brokers {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprintf("broker%d", i+1)})
	}
	var opened []*samsa.Broker
	for _, v := range voters {
		broker, err := samsa.Open(ctx, samsa.Config{ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters, Dir: b.TempDir(), FS: disk})
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, broker.Close()) })
		opened = append(opened, broker)
	}
	awaitReady(b, opened)
	return opened[brokers-1].Client()
}

// countingFS counts file and directory syncs, and reports the removal of partition directories.
type countingFS struct {
	log.FS
	syncs        *atomic.Int64
	removedFiles chan string // buffered for all replicas of a topic
}

func (d countingFS) Remove(name string) error {
	err := d.FS.Remove(name)
	if err == nil && strings.HasPrefix(filepath.Base(name), topicPrefix) {
		d.removedFiles <- name
	}
	return err
}

type countingFile struct {
	log.File
	syncs *atomic.Int64
}

func (d countingFS) Open(name string) (log.File, error)   { return d.wrap(d.FS.Open(name)) }
func (d countingFS) Create(name string) (log.File, error) { return d.wrap(d.FS.Create(name)) }

func (d countingFS) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, d.syncs}, nil
}

func (d countingFS) SyncDir(dir string) error {
	d.syncs.Add(1)
	return d.FS.SyncDir(dir)
}

func (f countingFile) Sync() error {
	f.syncs.Add(1)
	return f.File.Sync()
}
