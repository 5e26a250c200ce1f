package requests

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/transport"
)

var (
	voters   = []samsa.BrokerID{1, 2, 3}
	replicas = []samsa.BrokerID{4, 5, 6} // of all partitions; the first one leads them
	quiet    = slog.New(slog.DiscardHandler)
)

// forwardedAddr leads to broker 1, as a forwarded port does.
const forwardedAddr = "localhost:7070"

func addrOf(id samsa.BrokerID) string { return fmt.Sprintf("broker-%d:7070", id) }

// A outageSite is a cluster whose voters have no partitions, so that the quorum and the partitions fail separately.
type outageSite struct {
	t       *testing.T
	network *transport.Network
	brokers map[samsa.BrokerID]*samsa.Broker
	disks   map[samsa.BrokerID]log.FS
	fault   atomic.Pointer[linkFault] // of the dialled clients
	names   int
}

// A linkFault returns the error of a call to addr, or nil to let it pass.
type linkFault func(ctx context.Context, addr transport.Addr) error

func refused(_ context.Context, addr transport.Addr) error {
	return fmt.Errorf("%w: dial %s: connection refused", transport.ErrRefused, addr)
}

func unresolved(_ context.Context, addr transport.Addr) error {
	if addr == forwardedAddr {
		return nil
	}
	return fmt.Errorf("%w: lookup %s: no such host", transport.ErrRefused, addr)
}

func silent(ctx context.Context, _ transport.Addr) error {
	<-ctx.Done()
	return ctx.Err()
}

func newOutageSite(t *testing.T) *outageSite {
	s := &outageSite{t: t, network: transport.NewNetwork(), brokers: make(map[samsa.BrokerID]*samsa.Broker), disks: make(map[samsa.BrokerID]log.FS)}
	for _, id := range slices.Concat(voters, replicas) {
		s.disks[id] = log.NewMemFS()
		s.open(id)
		t.Cleanup(func() { s.kill(id) })
	}
	for _, b := range s.brokers {
		require.NoError(t, b.Ready(s.context()))
	}
	return s
}

func (s *outageSite) open(id samsa.BrokerID) {
	cfg := samsa.Config{ID: id, Addr: addrOf(id), Dir: "data", FS: s.disks[id], Transport: s.network, Logger: quiet, FoundingDelay: -1}
	for _, voter := range voters {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: voter, Addr: addrOf(voter)})
	}
	b, err := samsa.Open(s.t.Context(), cfg)
	require.NoError(s.t, err)
	s.brokers[id] = b
}

// context returns a context for a step that must succeed.
func (s *outageSite) context() context.Context { return s.within(time.Minute) }

func (s *outageSite) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	s.t.Cleanup(cancel)
	return ctx
}

// admin returns a client that no linkFault affects.
func (s *outageSite) admin() *samsa.Client { return s.brokers[3].Client() }

func (s *outageSite) kill(ids ...samsa.BrokerID) {
	for _, id := range ids {
		s.network.Detach(transport.Addr(addrOf(id)))
	}
	for _, id := range ids {
		_ = s.brokers[id].Close() // it cannot hand anything over
	}
}

// placeReplicas moves all partitions to the brokers in replicas.
func (s *outageSite) placeReplicas() {
	ctx := s.within(time.Hour)
	all := unexported.Router(s.admin()).View.Topics()
	for _, t := range all {
		for p := range samsa.PartitionID(len(t.Partitions)) {
			require.NoError(s.t, s.admin().Reassign(ctx, t.Config.Name, p, replicas))
		}
	}
	for _, t := range all {
		for p := range samsa.PartitionID(len(t.Partitions)) {
			require.NoError(s.t, s.admin().Topic(t.Config.Name).Partition(p).AwaitReassigned(ctx))
			require.NoError(s.t, s.admin().TransferLeader(ctx, t.Config.Name, p, replicas[0]))
		}
	}
	time.Sleep(2 * time.Second)
}

// breakLinks applies a fault to the dialled clients, including their calls in flight. nil repairs the links.
func (s *outageSite) breakLinks(fault linkFault) {
	s.fault.Store(&fault)
	for id := range s.brokers {
		s.network.Break("", transport.Addr(addrOf(id)))
	}
}

// Join implements [transport.Transport] for the dialled clients.
func (s *outageSite) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	node, err := s.network.Join(addr, handler)
	return faultyNode{node, s}, err
}

type faultyNode struct {
	transport.Node
	site *outageSite
}

func (n faultyNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if fault := n.site.fault.Load(); fault != nil && *fault != nil {
		if err := (*fault)(ctx, to); err != nil {
			return transport.Frame{}, err
		}
	}
	if to == forwardedAddr {
		to = transport.Addr(addrOf(1))
	}
	return n.Node.Call(ctx, to, req)
}

func (s *outageSite) dial(logger *slog.Logger) *samsa.Client {
	client, err := samsa.Dial(s.context(), samsa.DialConfig{Addrs: []string{forwardedAddr}, Transport: s, Logger: logger})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() }) // it reports the records that the outage has dropped
	return client
}

// uniqueName returns a name for a group or a transactional ID.
func (s *outageSite) uniqueName() string {
	s.names++
	return fmt.Sprint("name-", s.names)
}

type order struct{ Customer string }

var (
	orders = service.JSON("orders", func(o order) string { return o.Customer }).With(samsa.TopicConfig{Partitions: 1}).UniqueUntilHandled("count")
	counts = service.JSONState[int]("counts")
	prices = samsa.JSON[int]("prices")
)

// createTopics creates the topics "events", "accounts" and "prices", with one record each.
func (s *outageSite) createTopics() {
	producer := s.producer(s.admin())
	for _, cfg := range []samsa.TopicConfig{{Name: "events", Partitions: 1}, {Name: "accounts", KeyHistory: true}, {Name: prices.Name, Partitions: 1, Compact: true}} {
		require.NoError(s.t, s.admin().CreateTopic(s.context(), cfg))
		_, err := producer.Send(s.context(), samsa.Record{Topic: cfg.Name, Key: []byte("tea"), Value: []byte("1")})
		require.NoError(s.t, err)
	}
}

func (s *outageSite) producer(client *samsa.Client) *samsa.Producer {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s.t, err)
	return producer
}

// consumer returns a consumer of "events" that has read the record there.
func (s *outageSite) consumer(client *samsa.Client, group string) *samsa.Consumer {
	cfg := samsa.ConsumerConfig{Topics: []string{"events"}, AllPartitions: true}
	if group != "" {
		cfg = samsa.ConsumerConfig{Topics: []string{"events"}, Group: group, Manual: true, SessionTimeout: 5 * time.Minute}
	}
	consumer, err := client.NewConsumer(cfg)
	require.NoError(s.t, err)
	_, err = consumer.Poll(s.context(), 1)
	require.NoError(s.t, err)
	return consumer
}

func (s *outageSite) table(client *samsa.Client) *samsa.Table[int] {
	table, err := prices.OpenTable(s.context(), client)
	require.NoError(s.t, err)
	return table
}

func (s *outageSite) app(client *samsa.Client) *service.App {
	app, err := service.Open(s.context(), service.Config{Client: client, Logger: quiet})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = app.Close() })
	return app
}

// runHandlers runs the group "count" on client until the test ends, and leaves it the scheduled job "later".
func (s *outageSite) runHandlers(client *samsa.Client) {
	app := s.app(client)
	service.HandleState(app, "count", orders, counts, func(_ context.Context, _ order, n *int) error {
		*n++
		return nil
	})
	stopped := make(chan error)
	go func() { stopped <- app.Run(s.t.Context()) }()
	s.t.Cleanup(func() { <-stopped })
	require.NoError(s.t, orders.Send(s.context(), app, order{"ann"}))
	require.NoError(s.t, orders.Send(s.context(), app, order{"bob"}, service.ID("later"), service.After(time.Hour)))
	time.Sleep(5 * time.Second)
}

// firstError returns the error of an iterator, or nil.
func firstError[T any](seq func(func(T, error) bool)) error {
	for _, err := range seq {
		if err != nil {
			return err
		}
	}
	return nil
}

func errorOf[T any](_ T, err error) error { return err }

// methodOf strips the variant from the name of a row in calls.
func methodOf(name string) string {
	method, _, _ := strings.Cut(name, " ")
	return method
}
