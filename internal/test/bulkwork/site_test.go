package bulkwork

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/transport"
)

const (
	bitsPerSecond = 100e6
	linkDelay     = 500 * time.Microsecond
	syncTime      = time.Millisecond

	bulkTopic = "clicks"
	bulkBytes = 24 << 20 // two seconds of a link
	dataDir   = "data"
)

var brokerIDs = []samsa.BrokerID{1, 2, 3}

// A site is a cluster with default settings.
type site struct {
	*testing.T
	network *transport.Network
	disks   map[samsa.BrokerID]*logtest.Disk
	brokers map[samsa.BrokerID]*samsa.Broker
	client  *samsa.Client // of broker 1
}

func addrOf(id samsa.BrokerID) transport.Addr { return transport.Addr(fmt.Sprint("broker-", id)) }

func newSite(t *testing.T) *site {
	s := &site{
		T:       t,
		network: transport.NewNetwork(),
		disks:   map[samsa.BrokerID]*logtest.Disk{},
		brokers: map[samsa.BrokerID]*samsa.Broker{},
	}
	t.Cleanup(func() {
		for _, broker := range s.brokers {
			_ = broker.Close()
		}
	})
	for _, id := range brokerIDs {
		s.disks[id] = logtest.NewDisk(log.NewMemFS())
		s.open(id)
	}
	for _, broker := range s.brokers {
		require.NoError(t, broker.InSync(t.Context()))
	}
	s.client = s.brokers[1].Client()
	return s
}

func (s *site) open(id samsa.BrokerID) {
	cfg := samsa.Config{ID: id, Dir: dataDir, FS: s.disks[id], Addr: string(addrOf(id)), Transport: s.network}
	for _, voter := range brokerIDs {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: voter, Addr: string(addrOf(voter))})
	}
	broker, err := samsa.Open(s.Context(), cfg)
	require.NoError(s, err)
	s.brokers[id] = broker
}

func (s *site) kill(id samsa.BrokerID) {
	s.network.Detach(addrOf(id))
	s.disks[id].Fail(errors.New("killed"))
	_ = s.brokers[id].Close()
	s.disks[id].Revive()
}

// slowDown gives links and disks their speeds. Until then they take no time.
func (s *site) slowDown() {
	for _, from := range brokerIDs {
		s.disks[from].Delay(syncTime)
		for _, to := range brokerIDs {
			if from != to {
				s.network.Bandwidth(addrOf(from), addrOf(to), bitsPerSecond)
				s.network.Delay(addrOf(from), addrOf(to), linkDelay)
			}
		}
	}
}

// delayBulkCalls makes an operation take d on each file of the bulk topic that has the suffix, so that work on one disk lasts.
func (s *site) delayBulkCalls(delayed logtest.Op, suffix string, d time.Duration) {
	for _, disk := range s.disks {
		disk.Before(func(op logtest.Op, name string) {
			if op == delayed && strings.Contains(name, bulkTopic) && strings.HasSuffix(name, suffix) {
				time.Sleep(d)
			}
		})
	}
}

// run starts an App on broker 1. It stops with the test.
func (s *site) run(register func(*service.App)) *service.App {
	app, err := service.Open(s.Context(), service.Config{Client: s.client, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s, err)
	register(app)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := app.Run(ctx); err != nil {
			s.Error(err)
		}
	})
	s.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return app
}

func (s *site) sendAll(cfg samsa.ProducerConfig, recs []samsa.Record) {
	producer, err := s.client.NewProducer(cfg)
	require.NoError(s, err)
	_, err = producer.SendAll(s.Context(), recs)
	require.NoError(s, err)
	require.NoError(s, producer.Close())
}

// A click is a record of the bulk topic.
type click struct{ Page []byte }

var clicks = service.JSON(bulkTopic, func(click) string { return "" })

// fill sends the records of newClicks, and returns their number.
func (s *site) fill(keys int) int {
	recs := s.newClicks(keys)
	s.sendAll(samsa.ProducerConfig{}, recs)
	return len(recs)
}

// newClicks returns bulkBytes of clicks, which compress little, with so many distinct keys.
func (s *site) newClicks(keys int) []samsa.Record {
	page := make([]byte, 3000)
	random := rand.NewChaCha8([32]byte{})
	var recs []samsa.Record
	for size := 0; size < bulkBytes; size += len(recs[0].Value) {
		_, _ = random.Read(page)
		rec, err := clicks.Record(click{page})
		require.NoError(s, err)
		rec.Key = fmt.Append(nil, len(recs)%keys)
		recs = append(recs, rec)
	}
	return recs
}

func (s *site) countRecords(topic string) (n int) {
	for _, p := range unexported.KnownPartitions(s.client, topic) {
		for _, err := range p.Range(context.Background(), 0, -1) {
			require.NoError(s, err)
			n++
		}
	}
	return n
}

func (s *site) await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		require.Less(s, time.Since(began), 10*time.Minute, what)
	}
}
