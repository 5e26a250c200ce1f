package storage

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/diskfull"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

const (
	archiveTopic    = "archive" // has one partition, and one record in each of its segments
	archiveSegments = 40

	segmentBytes = 256 << 10
	removalTime  = 300 * time.Millisecond // of a segment; ext4 takes that long for a gigabyte
)

// A deletionSite is a cluster with the topics "orders" and archive.
type deletionSite struct {
	*testing.T
	*samsatest.Cluster
	producer  *samsa.Producer
	dirs      [4]atomic.Value // of string, by broker ID
	slow      atomic.Bool
	rewritten atomic.Bool // a broker has begun to copy a segment
}

// runWithSlowRemovals calls test with a site whose disks are instant, except for the removal of segments.
func runWithSlowRemovals(t *testing.T, cfg samsatest.Config, test func(*deletionSite)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Dir = t.TempDir()
		cfg.Topics = append(cfg.Topics, samsa.TopicConfig{Name: "orders", Partitions: 3}, samsa.TopicConfig{Name: archiveTopic, SegmentBytes: segmentBytes})
		s := &deletionSite{T: t, Cluster: samsatest.SetupConfig(t, cfg)}
		var err error
		s.producer, err = s.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for _, id := range s.Brokers() {
			s.Disk(id).Before(func(op logtest.Op, name string) { s.beforeDiskCall(id, op, name) })
		}
		s.fill(archiveTopic, archiveSegments)
		s.slow.Store(true)
		defer s.slow.Store(false)
		test(s)
	})
}

func (s *deletionSite) beforeDiskCall(id samsa.BrokerID, op logtest.Op, name string) {
	switch ext := filepath.Ext(name); {
	case op == logtest.Remove && ext == ".log" && s.slow.Load():
		time.Sleep(removalTime)
	case op == logtest.Create && ext == ".log" && strings.Contains(name, archiveTopic):
		s.dirs[id].Store(filepath.Dir(filepath.Dir(name)))
	case op == logtest.Create && ext == ".cleaned":
		s.rewritten.Store(true)
	}
}

// sendSegment sends a record that fills a segment. It fails at once if the disk is full.
func (s *deletionSite) sendSegment(topic string) error {
	ctx, cancel := diskfull.WithoutRetry(s.Context())
	defer cancel()
	_, err := s.producer.Send(ctx, samsa.Record{Topic: topic, Key: []byte("key"), Value: make([]byte, segmentBytes*15/16)})
	return err
}

func (s *deletionSite) fill(topic string, segments int) {
	for range segments {
		require.NoError(s, s.sendSegment(topic))
	}
}

// timeOfSends sends a small record to each partition of a topic.
func (s *deletionSite) timeOfSends(topic string) time.Duration {
	began := time.Now()
	for _, p := range unexported.KnownPartitions(s.Client(), topic) {
		_, err := s.producer.Send(s.Context(), samsa.Record{Topic: topic, Partition: p.ID()})
		require.NoError(s, err)
	}
	return time.Since(began)
}

func (s *deletionSite) deleteArchive() {
	require.NoError(s, s.Client().DeleteTopic(s.Context(), archiveTopic))
}

// trimArchive deletes all but the last segment.
func (s *deletionSite) trimArchive() {
	_, err := s.Client().Topic(archiveTopic).Partition(0).DeleteBefore(s.Context(), archiveSegments-1)
	require.NoError(s, err)
}

// deletions are the calls that delete most of the archive, with the number of its segments that stay.
var deletions = []struct {
	name   string
	delete func(*deletionSite)
	kept   int
}{
	{"DeleteTopic", (*deletionSite).deleteArchive, 0},
	{"DeleteBefore", (*deletionSite).trimArchive, 1},
}

// dirsOf returns the names of a topic's directories on a broker.
func (s *deletionSite) dirsOf(id samsa.BrokerID, topic string) (dirs []string) {
	names, err := s.Disk(id).ReadDir(s.dirs[id].Load().(string))
	require.NoError(s, err)
	for _, name := range names {
		if strings.HasPrefix(name, topic) {
			dirs = append(dirs, name)
		}
	}
	return dirs
}

// segmentsOf returns the number of a topic's segment files on a broker.
func (s *deletionSite) segmentsOf(id samsa.BrokerID, topic string) (n int) {
	for _, dir := range s.dirsOf(id, topic) {
		names, _ := s.Disk(id).ReadDir(filepath.Join(s.dirs[id].Load().(string), dir)) // it may just have been removed
		for _, name := range names {
			if filepath.Ext(name) == ".log" {
				n++
			}
		}
	}
	return n
}

func (s *deletionSite) countRecords(topic string) (n int) {
	p := s.Client().Topic(topic).Partition(0)
	info, err := p.Info(s.Context())
	require.NoError(s, err)
	for _, err := range p.Range(s.Context(), info.Start, -1) {
		require.NoError(s, err)
		n++
	}
	return n
}

func awaitRemoval() { time.Sleep(2 * archiveSegments * removalTime) }
