package scenario

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

const (
	// takeoverGoal is how long sends may pause when a leader is cut off.
	takeoverGoal = 15 * time.Second

	ethernetMTU = 1500
	packetBytes = 4000 // the size of a record that needs several Ethernet frames
)

var allLinkFaults = flag.Bool("all-link-faults", false, "cut off each kind of broker by each fault, instead of a third of the pairs")

// A linkCluster has three voters and perhaps further brokers. Its client is not embedded in any of them.
type linkCluster struct {
	t       *testing.T
	network *transport.Network
	brokers map[samsa.BrokerID]*samsa.Broker
	client  *samsa.Client

	unresolved sync.Map // holds each address that nobody can dial, and each dial that fails
}

func withLinkCluster(t *testing.T, brokers samsa.BrokerID, partitions int, run func(t *testing.T, c *linkCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &linkCluster{t: t, network: transport.NewNetwork(), brokers: make(map[samsa.BrokerID]*samsa.Broker)}
		voters := []samsa.Voter{{ID: 1, Addr: "b1"}, {ID: 2, Addr: "b2"}, {ID: 3, Addr: "b3"}}
		for id := samsa.BrokerID(1); id <= brokers; id++ {
			cfg := samsa.Config{InMemory: true, ID: id, Addr: string(readClusterAddr(id)), Transport: c, Voters: voters, Logger: slog.New(slog.DiscardHandler)}
			b, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(func() { _ = b.Close() })
			c.brokers[id] = b
		}
		for _, b := range c.brokers {
			require.NoError(t, b.Ready(t.Context()))
		}
		var err error
		c.client, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"b1", "b2", "b3"}, Transport: c, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.client.Close() })
		t.Cleanup(c.heal)
		require.NoError(t, c.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic, Partitions: partitions}))
		time.Sleep(40 * time.Second) // for the balancer, and because a new controller does not step down
		run(t, c)
	})
}

// Join implements [transport.Transport].
func (c *linkCluster) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := c.network.Join(addr, h)
	return resolvingNode{n, addr, &c.unresolved}, err
}

type dial struct{ from, to transport.Addr }

type resolvingNode struct {
	transport.Node
	addr       transport.Addr
	unresolved *sync.Map
}

func (n resolvingNode) ReportsGone() bool { return transport.ReportsGone(n.Node) }

func (n resolvingNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	_, unknownToAll := n.unresolved.Load(to)
	_, unknownToCaller := n.unresolved.Load(dial{n.addr, to})
	if unknownToAll || unknownToCaller {
		return transport.Frame{}, fmt.Errorf("%w: lookup %s: no such host", transport.ErrRefused, to)
	}
	return n.Node.Call(ctx, to, req)
}

func (c *linkCluster) heal() {
	c.network.Heal()
	c.unresolved.Clear()
}

// A linkSet selects directed links. A client has the empty address.
type linkSet func(from, to transport.Addr) bool

func linksOf(ids ...samsa.BrokerID) linkSet {
	return func(from, to transport.Addr) bool {
		return slices.ContainsFunc(ids, func(id samsa.BrokerID) bool { return from == readClusterAddr(id) || to == readClusterAddr(id) })
	}
}

func (s linkSet) betweenBrokers() linkSet {
	return func(from, to transport.Addr) bool { return from != "" && to != "" && s(from, to) }
}

func (c *linkCluster) dropFramesAbove(limit int, links linkSet) {
	c.network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
		size := len(f.Head)
		for _, d := range f.Data {
			size += len(d)
		}
		return size > limit && links(from, to)
	})
}

func (c *linkCluster) controller() samsa.BrokerID { return routerView(c.client).Controller() }

func (c *linkCluster) states(topic string) []*partition.State {
	found, ok := routerView(c.client).Topic(topic)
	require.True(c.t, ok)
	return found.Partitions
}

func (c *linkCluster) leaderEpochs() (epochs []partition.Epoch) {
	for _, s := range c.states(ordersTopic) {
		epochs = append(epochs, s.Epoch)
	}
	return epochs
}

// place gives partition 0 these replicas, and pins its leadership to the first.
func (c *linkCluster) place(replicas ...samsa.BrokerID) {
	require.NoError(c.t, c.client.Reassign(c.t.Context(), ordersTopic, 0, replicas))
	time.Sleep(10 * time.Second)
	require.NoError(c.t, c.client.TransferLeader(c.t.Context(), ordersTopic, 0, replicas[0]))
	time.Sleep(time.Second)
}

// A sendLoad sends one record per second to each of the first four partitions, which have different leaders.
type sendLoad struct {
	stop func()

	mu           sync.Mutex // guards the fields below
	acked        int
	longestPause time.Duration
	totalPause   time.Duration // of all partitions, not counting sends that took less than a second
}

func (c *linkCluster) startSending(recordBytes int) *sendLoad {
	ctx, cancel := context.WithCancel(c.t.Context())
	producer, err := c.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 24 * time.Hour})
	require.NoError(c.t, err)
	var senders sync.WaitGroup
	load := &sendLoad{stop: func() {
		cancel()
		senders.Wait()
	}}
	c.t.Cleanup(func() {
		load.stop()
		c.heal()
		_ = producer.Close()
	})
	value := make([]byte, recordBytes)
	rand.Read(value)
	for p := range min(len(c.states(ordersTopic)), 4) {
		senders.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				start := time.Now()
				_, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Partition: samsa.PartitionID(p), Value: value})
				assert.True(c.t, err == nil || ctx.Err() != nil, "send: %v", err)
				load.record(time.Since(start), err == nil)
			}
		})
	}
	time.Sleep(5 * time.Second)
	return load
}

func (l *sendLoad) record(took time.Duration, acked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if acked {
		l.acked++
	}
	if took >= time.Second {
		l.totalPause += took
	}
	l.longestPause = max(l.longestPause, took)
}

func (c *linkCluster) storedRecords() (n int) {
	for _, p := range unexported.KnownPartitions(c.client, ordersTopic) {
		info, err := p.Info(c.t.Context())
		require.NoError(c.t, err)
		n += int(info.End)
	}
	return n
}

func TestCutOffLeaderIsReplacedAndGetsItsPartitionsBack(t *testing.T) {
	into := func(id samsa.BrokerID) linkSet {
		return func(_, to transport.Addr) bool { return to == readClusterAddr(id) }
	}
	outOf := func(id samsa.BrokerID) linkSet {
		return func(from, _ transport.Addr) bool { return from == readClusterAddr(id) }
	}
	faults := []struct {
		name   string
		inject func(c *linkCluster, id samsa.BrokerID)
	}{
		{"host drops large packets", func(c *linkCluster, id samsa.BrokerID) { c.dropFramesAbove(ethernetMTU, linksOf(id)) }},
		{"only between brokers", func(c *linkCluster, id samsa.BrokerID) { c.dropFramesAbove(ethernetMTU, linksOf(id).betweenBrokers()) }},
		{"only incoming", func(c *linkCluster, id samsa.BrokerID) { c.dropFramesAbove(ethernetMTU, into(id)) }},
		{"only outgoing", func(c *linkCluster, id samsa.BrokerID) { c.dropFramesAbove(ethernetMTU, outOf(id)) }},
		{"only jumbo frames", func(c *linkCluster, id samsa.BrokerID) { c.dropFramesAbove(8500, linksOf(id)) }},
		{"name does not resolve", func(c *linkCluster, id samsa.BrokerID) { c.unresolved.Store(readClusterAddr(id), true) }},
	}
	roles := []struct {
		name                string
		brokers, partitions int
		pick                func(c *linkCluster) samsa.BrokerID
	}{
		{"voter", 3, 3, func(c *linkCluster) samsa.BrokerID { return c.controller()%3 + 1 }},
		{"controller", 3, 3, (*linkCluster).controller},
		{"non-voter", 4, 4, func(*linkCluster) samsa.BrokerID { return 4 }},
		{"leader of the only partition", 3, 1, func(c *linkCluster) samsa.BrokerID { return c.states(ordersTopic)[0].Leader }},

		// The changes of so many partitions are large metadata entries.
		{"voter with many partitions", 3, 60, func(c *linkCluster) samsa.BrokerID { return c.controller()%3 + 1 }},
		{"controller with many partitions", 3, 60, (*linkCluster).controller},
		{"non-voter with many partitions", 4, 60, func(*linkCluster) samsa.BrokerID { return 4 }},
	}
	for i, fault := range faults {
		for j, role := range roles {
			if (i+j)%3 != 0 && !*allLinkFaults {
				continue
			}
			t.Run(fault.name+"/"+role.name, func(t *testing.T) {
				withLinkCluster(t, samsa.BrokerID(role.brokers), role.partitions, func(t *testing.T, c *linkCluster) {
					broken := role.pick(c)
					isLedByBroken := func(s *partition.State) bool { return s.Leader == broken }
					load := c.startSending(12 << 10)
					require.True(t, slices.ContainsFunc(c.states(ordersTopic), isLedByBroken))
					fault.inject(c, broken)
					time.Sleep(2 * takeoverGoal)
					load.stop()
					t.Log("longest pause:", load.longestPause)
					require.LessOrEqual(t, load.longestPause, takeoverGoal)
					require.False(t, slices.ContainsFunc(c.states(ordersTopic), isLedByBroken))

					c.heal()
					time.Sleep(90 * time.Second)
					require.True(t, slices.ContainsFunc(c.states(ordersTopic), isLedByBroken))
					require.GreaterOrEqual(t, c.storedRecords(), load.acked)
				})
			})
		}
	}
}

func TestBalancerLeavesPartitionAwayFromCutOffPinnedLeader(t *testing.T) {
	withLinkCluster(t, 6, 1, func(t *testing.T, c *linkCluster) {
		c.place(4, 5, 6)
		load := c.startSending(packetBytes)
		// Broker 4 stays in the ISR, and responds to the controller.
		c.unresolved.Store(dial{"b5", "b4"}, true)
		c.unresolved.Store(dial{"b6", "b4"}, true)
		time.Sleep(2 * time.Minute)
		require.NoError(t, c.brokers[c.controller()].Close())
		time.Sleep(2 * time.Minute)
		load.stop()
		require.Contains(t, c.states(ordersTopic)[0].ISR, samsa.BrokerID(4))
		require.LessOrEqual(t, load.totalPause, takeoverGoal)
	})
}

func TestLeaderStaysIfNoMoveCanHelp(t *testing.T) {
	tests := map[string]func(leader samsa.BrokerID) linkSet{
		"followers are broken": func(leader samsa.BrokerID) linkSet { return linksOf(leader%3+1, (leader+1)%3+1).betweenBrokers() },
		"followers cannot receive": func(leader samsa.BrokerID) linkSet {
			return func(_, to transport.Addr) bool { return to != "" && to != readClusterAddr(leader) }
		},
		"one follower is broken": func(leader samsa.BrokerID) linkSet { return linksOf(leader%3 + 1) },
	}
	for name, links := range tests {
		for _, duration := range []time.Duration{8 * time.Second, time.Minute} {
			t.Run(fmt.Sprint(name, "/", duration), func(t *testing.T) {
				withLinkCluster(t, 3, 1, func(t *testing.T, c *linkCluster) {
					c.startSending(packetBytes)
					before, controller := c.leaderEpochs(), c.controller()
					c.dropFramesAbove(ethernetMTU, links(c.states(ordersTopic)[0].Leader))
					time.Sleep(duration)
					c.heal()
					time.Sleep(time.Minute)
					require.Equal(t, before, c.leaderEpochs())
					if name != "one follower is broken" {
						require.Equal(t, controller, c.controller())
					}
				})
			})
		}
	}
}

func TestLeaderStaysWhileItsRecordsAreSmallEnoughToPass(t *testing.T) {
	withLinkCluster(t, 6, 1, func(t *testing.T, c *linkCluster) {
		c.place(4, 5, 6)
		before := c.leaderEpochs()
		small := c.startSending(20)
		c.dropFramesAbove(ethernetMTU, linksOf(4).betweenBrokers())
		c.unresolved.Store(dial{"b5", "b4"}, true) // the failed fetches start the probes
		time.Sleep(2 * time.Second)
		c.unresolved.Clear()
		time.Sleep(time.Minute)
		status, err := c.client.BrokerStatus(t.Context(), 5)
		require.NoError(t, err)
		require.Equal(t, []samsa.BrokerID{4}, status.Unreachable)
		require.Empty(t, status.Stalled)
		require.Equal(t, before, c.leaderEpochs())
		require.Len(t, c.states(ordersTopic)[0].ISR, 3)

		c.startSending(packetBytes)
		time.Sleep(2 * takeoverGoal)
		small.stop()
		require.NotEqual(t, before, c.leaderEpochs())
		require.LessOrEqual(t, small.longestPause, takeoverGoal)
	})
}

func TestStatusReportsStalledLinksForTheWholeFault(t *testing.T) {
	withLinkCluster(t, 3, 12, func(t *testing.T, c *linkCluster) { // the fetches of the idle partitions succeed
		leader := c.states(ordersTopic)[0].Leader
		c.startSending(packetBytes)
		c.dropFramesAbove(ethernetMTU, linksOf(1, 2, 3).betweenBrokers())
		time.Sleep(takeoverGoal)
		for i := range 60 {
			var stalled []samsa.BrokerID
			for id := range c.brokers {
				status, err := c.client.BrokerStatus(t.Context(), id)
				require.NoError(t, err)
				stalled = append(stalled, status.Stalled...)
			}
			require.Contains(t, stalled, leader, "check %d", i)
			time.Sleep(7 * time.Second)
		}
	})
}

func TestNarrowLinksMoveNoLeader(t *testing.T) {
	for _, test := range []struct{ bitsPerSecond, recordBytes int }{
		{16_000, 500}, {64_000, packetBytes}, {256_000, 900_000},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			withLinkCluster(t, 6, 1, func(t *testing.T, c *linkCluster) {
				c.place(4, 5, 6)
				before := c.leaderEpochs()
				for _, follower := range []transport.Addr{"b5", "b6"} {
					c.network.Bandwidth("b4", follower, test.bitsPerSecond)
					c.network.Bandwidth(follower, "b4", test.bitsPerSecond)
				}
				load := c.startSending(test.recordBytes)
				time.Sleep(3 * time.Minute)
				load.stop()
				require.Equal(t, before, c.leaderEpochs())
				require.Greater(t, load.acked, 2)
			})
		})
	}
}

func TestHealthyClusterSendsNoProbes(t *testing.T) {
	withLinkCluster(t, 4, 4, func(t *testing.T, c *linkCluster) {
		c.startSending(100)
		c.unresolved.Store(transport.Addr("b4"), true)
		time.Sleep(time.Minute)
		c.heal()
		time.Sleep(time.Minute)

		var probes atomic.Int32
		c.network.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
			if f.Kind == transport.Kind(node.KindFetch) && len(f.Head) > ethernetMTU {
				probes.Add(1)
			}
			return false
		})
		time.Sleep(time.Minute)
		require.Zero(t, probes.Load())
	})
}

func TestGroupCommitsWhenItsCoordinatorIsCutOff(t *testing.T) {
	withLinkCluster(t, 3, 1, func(t *testing.T, c *linkCluster) {
		c.startSending(100)
		consumer, err := c.client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = consumer.Close() })
		pollAndCommit := func() {
			ctx, cancel := context.WithTimeout(t.Context(), takeoverGoal)
			defer cancel()
			_, err := consumer.Poll(ctx, 1)
			require.NoError(t, err)
			require.NoError(t, consumer.Commit(ctx))
		}
		pollAndCommit()
		for id := range samsa.BrokerID(3) { // one of them is the coordinator
			addr := readClusterAddr(id + 1)
			c.network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
				return f.Kind == transport.Kind(node.KindFetch) && (from == addr || to == addr)
			})
			for range 30 {
				pollAndCommit()
			}
			c.heal()
			time.Sleep(time.Minute)
		}
	})
}
