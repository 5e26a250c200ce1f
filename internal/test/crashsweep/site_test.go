package crashsweep

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

const (
	dataDir      = "data"
	syncDuration = time.Millisecond
)

var machines = []samsa.BrokerID{1, 2, 3, 4}

// A site is some machines with fake disks. Unlike a samsatest.Cluster, it starts no broker by itself.
type site struct {
	t       *testing.T
	network *transport.Network
	voters  []samsa.Voter
	disks   map[samsa.BrokerID]*logtest.Disk
	starts  map[string]samsa.Offset // the offset at which a topic's partitions must start in the end

	mu      sync.Mutex // guards the fields below
	brokers map[samsa.BrokerID]*samsa.Broker
	acked   map[string][]string // the values of the acknowledged records, by topic
	topics  []samsa.TopicConfig // those whose creation was acknowledged
	sends   int
}

func newSite(t *testing.T, voters []samsa.BrokerID) *site {
	s := &site{
		t:       t,
		network: transport.NewNetwork(),
		disks:   make(map[samsa.BrokerID]*logtest.Disk),
		starts:  make(map[string]samsa.Offset),
		brokers: make(map[samsa.BrokerID]*samsa.Broker),
		acked:   make(map[string][]string),
	}
	for _, id := range voters {
		s.voters = append(s.voters, samsa.Voter{ID: id, Addr: address(id)})
	}
	for _, id := range machines {
		s.installDisk(id, log.NewMemFS())
	}
	t.Cleanup(func() {
		s.kill(machines...)
		time.Sleep(time.Minute) // for the goroutines that wait for a timeout
	})
	return s
}

func address(id samsa.BrokerID) string { return fmt.Sprint("broker-", id) }

func (s *site) installDisk(id samsa.BrokerID, contents log.FS) {
	s.disks[id] = logtest.NewDisk(contents)
	s.disks[id].Delay(syncDuration)
	testhook.KeepBuffering(s.disks[id])
}

// installStoredDirectory gives broker 1 a directory that an earlier release has written.
func (s *site) installStoredDirectory(name string) {
	archive, err := zip.OpenReader(path.Join("../scenario/testdata/stored", name+".zip"))
	require.NoError(s.t, err)
	defer archive.Close()
	contents := log.NewMemFS()
	for _, file := range archive.File {
		if file.FileInfo().IsDir() {
			continue
		}
		data, err := fs.ReadFile(archive, file.Name)
		require.NoError(s.t, err)
		require.NoError(s.t, contents.MkdirAll(path.Join(dataDir, path.Dir(file.Name))))
		f, err := contents.Create(path.Join(dataDir, file.Name))
		require.NoError(s.t, err)
		_, err = f.WriteAt(data, 0)
		require.NoError(s.t, errors.Join(err, f.Close()))
	}
	s.installDisk(1, contents)
}

// broker returns a machine's running broker, or nil.
func (s *site) broker(id samsa.BrokerID) *samsa.Broker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers[id]
}

func (s *site) setBroker(id samsa.BrokerID, b *samsa.Broker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers[id] = b
}

// client returns the client of broker 1, which must be running.
func (s *site) client() *samsa.Client { return s.broker(1).Client() }

// start opens those of the brokers that are not running, and waits until all are ready.
func (s *site) start(ctx context.Context, ids ...samsa.BrokerID) error {
	for _, id := range ids {
		if s.broker(id) != nil {
			continue
		}
		b, err := samsa.Open(ctx, samsa.Config{ID: id, Dir: dataDir, FS: s.disks[id], Addr: address(id), Transport: s.network, Voters: s.voters})
		if err != nil {
			return err
		}
		s.setBroker(id, b)
	}
	for _, id := range ids {
		if err := s.broker(id).Ready(ctx); err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
	}
	return nil
}

// stop shuts a broker down gracefully.
func (s *site) stop(ctx context.Context, id samsa.BrokerID) error {
	b := s.broker(id)
	s.setBroker(id, nil)
	return b.Shutdown(ctx)
}

// unplug cuts the brokers off from their disks and the network, at the same instant.
func (s *site) unplug(ids ...samsa.BrokerID) {
	for _, id := range ids {
		s.disks[id].Fail(errors.New("killed"))
	}
	for _, id := range ids {
		s.network.Detach(transport.Addr(address(id)))
	}
}

// kill ends the processes. All that they have written stays.
func (s *site) kill(ids ...samsa.BrokerID) {
	s.unplug(ids...)
	for _, id := range ids {
		if b := s.broker(id); b != nil {
			_ = b.Close() // fails, because the disk does
		}
		s.setBroker(id, nil)
		s.disks[id].Revive()
	}
}

// tearUnsyncedWrites completes the power failure of killed brokers.
func (s *site) tearUnsyncedWrites(seed int64, ids ...samsa.BrokerID) {
	random := rand.New(rand.NewSource(seed))
	for _, id := range ids {
		require.NoError(s.t, s.disks[id].PowerFailKeeping(0.5, random))
	}
}

// createTopics creates the topics that are missing, and sends a record to each.
func (s *site) createTopics(ctx context.Context, topics ...samsa.TopicConfig) error {
	for _, topic := range topics {
		if err := s.client().EnsureTopic(ctx, topic); err != nil {
			return err
		}
		s.mu.Lock()
		if !slices.Contains(s.topics, topic) {
			s.topics = append(s.topics, topic)
		}
		s.mu.Unlock()
		if err := s.send(ctx, topic.Name); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) createdTopics() []samsa.TopicConfig {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.topics)
}

// send sends a record of several sectors through broker 1, and remembers it if it is acknowledged.
func (s *site) send(ctx context.Context, topic string) error {
	b := s.broker(1)
	if b == nil {
		return errors.New("broker 1 is not running")
	}
	producer, err := b.Client().NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Minute})
	if err != nil {
		return err
	}
	defer producer.Close()
	s.mu.Lock()
	s.sends++
	value := fmt.Sprint(s.sends, strings.Repeat(" torn", 800))
	s.mu.Unlock()
	if _, err := producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte(value)}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acked[topic] = append(s.acked[topic], value)
	return nil
}

// sendToEachTopic starts one send per topic, which may fail.
func (s *site) sendToEachTopic(ctx context.Context, senders *sync.WaitGroup) {
	for _, topic := range s.createdTopics() {
		senders.Go(func() { _ = s.send(ctx, topic.Name) })
	}
}

// values returns the values of a topic's records.
func (s *site) values(ctx context.Context, topic string) (values []string) {
	for _, p := range unexported.KnownPartitions(s.client(), topic) {
		info, err := p.Info(ctx)
		require.NoError(s.t, err)
		require.Equal(s.t, s.starts[topic], info.Start, "start of %s/%d", topic, p.ID())
		for rec, err := range p.Range(ctx, info.Start, -1) {
			require.NoError(s.t, err, "read %s/%d", topic, p.ID())
			values = append(values, string(rec.Value))
		}
	}
	return values
}
