package requests

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

const (
	events = "events"
	delay  = time.Millisecond // of each disk call
)

// A store has brokers with the topic events, and a dialled client whose requests can be counted and lost.
type store struct {
	*testing.T
	ctx      context.Context
	network  *transport.Network
	brokers  map[samsa.BrokerID]*samsa.Broker
	disks    map[samsa.BrokerID]*logtest.Disk
	client   *samsa.Client
	producer *samsa.Producer

	historyRequests atomic.Int64
	losesResponses  atomic.Bool // of conditional sends
}

// withStore runs a test with that many brokers.
func withStore(t *testing.T, brokers int, topic samsa.TopicConfig, test func(*store)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		s := &store{T: t, ctx: ctx, network: transport.NewNetwork(), brokers: map[samsa.BrokerID]*samsa.Broker{}, disks: map[samsa.BrokerID]*logtest.Disk{}}
		for id := range samsa.BrokerID(brokers) {
			s.disks[id+1] = logtest.NewDisk(log.NewMemFS())
		}
		for id := range s.disks {
			s.open(id)
		}
		for _, b := range s.brokers {
			require.NoError(t, b.Ready(ctx))
		}
		var err error
		s.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"1"}, Transport: s.network})
		require.NoError(t, err)
		defer s.client.Close()
		topic.Name, topic.KeyHistory = events, true
		require.NoError(t, s.client.CreateTopic(ctx, topic))
		s.producer = s.newProducer(samsa.ProducerConfig{})
		test(s)
	})
}

func (s *store) open(id samsa.BrokerID) {
	cfg := samsa.Config{ID: id, Addr: fmt.Sprint(id), Dir: "samsa", FS: s.disks[id], Transport: s}
	for voter := range samsa.BrokerID(len(s.disks)) {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: voter + 1, Addr: fmt.Sprint(voter + 1)})
	}
	b, err := samsa.Open(s.ctx, cfg)
	require.NoError(s, err)
	s.Cleanup(func() { _ = b.Close() })
	s.brokers[id] = b
}

// Join implements [transport.Transport].
func (s *store) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return s.network.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		if f.Kind == protocol.ReadKeyHistory.Kind {
			s.historyRequests.Add(1)
		}
		resp, err := handler(ctx, from, f)
		if f.Kind == protocol.ProduceIf.Kind && s.losesResponses.Load() {
			return transport.Frame{}, transport.ErrBroken
		}
		return resp, err
	})
}

func (s *store) newProducer(cfg samsa.ProducerConfig) *samsa.Producer {
	p, err := s.client.NewProducer(cfg)
	require.NoError(s, err)
	return p
}

func (s *store) slowDownDisks() {
	for _, disk := range s.disks {
		disk.Delay(delay)
	}
}

func (s *store) leader() samsa.BrokerID {
	info, err := s.client.Topic(events).Partition(0).Info(s.ctx)
	require.NoError(s, err)
	return info.Leader
}

func recordsOf(key string, values ...string) (recs []samsa.Record) {
	for _, v := range values {
		recs = append(recs, samsa.Record{Topic: events, Key: []byte(key), Value: []byte(v)})
	}
	return recs
}

// send stores records without a condition, and returns the offset of the last.
func (s *store) send(key string, values ...string) samsa.Offset {
	sent, err := s.producer.SendAll(s.ctx, recordsOf(key, values...))
	require.NoError(s, err)
	return sent[len(sent)-1].Offset
}

// sendAfter returns the offset of the last stored record.
func (s *store) sendAfter(last samsa.Offset, key string, values ...string) (samsa.Offset, error) {
	sent, err := s.producer.SendIfUnchanged(s.ctx, last, recordsOf(key, values...))
	if err != nil {
		return -1, err
	}
	return sent[len(sent)-1].Offset, nil
}

func (s *store) mustSendAfter(last samsa.Offset, key string, values ...string) samsa.Offset {
	s.Helper()
	last, err := s.sendAfter(last, key, values...)
	require.NoError(s, err)
	return last
}

func (s *store) history(key string, from samsa.Offset) (values []string, _ error) {
	for rec, err := range s.client.Topic(events).History(s.ctx, []byte(key), from) {
		if err != nil {
			return values, err
		}
		values = append(values, string(rec.Value))
	}
	return values, nil
}

func (s *store) requireHistory(key string, want ...string) {
	s.Helper()
	values, err := s.history(key, 0)
	require.NoError(s, err)
	require.Equal(s, want, values)
}

// beginTransaction stores a record in a transaction, which stays open until end is called.
func (s *store) beginTransaction(key, value string) (end func(commit bool)) {
	transactor, err := s.client.NewTransactor(samsa.TransactorConfig{Timeout: time.Minute})
	require.NoError(s, err)
	flushed, verdict, result := make(chan struct{}), make(chan error), make(chan error)
	go func() {
		result <- transactor.Do(s.ctx, func(tx *samsa.Tx) error {
			require.NoError(s, tx.Send(recordsOf(key, value)...))
			require.NoError(s, tx.Flush())
			close(flushed)
			return <-verdict
		})
	}()
	<-flushed
	return func(commit bool) {
		var want error
		if !commit {
			want = context.Canceled
		}
		verdict <- want
		require.ErrorIs(s, <-result, want)
		require.NoError(s, transactor.Close())
	}
}

// inBackground returns a channel for the result of call.
func inBackground(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	return result
}

func timeOf(call func()) time.Duration {
	began := time.Now()
	call()
	return time.Since(began)
}

func transportAddr(id samsa.BrokerID) transport.Addr { return transport.Addr(fmt.Sprint(id)) }
