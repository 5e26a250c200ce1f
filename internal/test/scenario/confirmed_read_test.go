package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

// A readCluster has three voters and perhaps further brokers, and a compacted topic with one record.
type readCluster struct {
	*keyedTopic
	network *transport.Network
	brokers map[samsa.BrokerID]*samsa.Broker
}

func readClusterAddr(id samsa.BrokerID) transport.Addr { return transport.Addr(fmt.Sprint("b", id)) }

func withReadCluster(t *testing.T, brokers samsa.BrokerID, run func(t *testing.T, c *readCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := &readCluster{network: transport.NewNetwork(), brokers: make(map[samsa.BrokerID]*samsa.Broker)}
		open := brokerOpener(t, c.network, []samsa.Voter{{ID: 1, Addr: "b1"}, {ID: 2, Addr: "b2"}, {ID: 3, Addr: "b3"}})
		for id := samsa.BrokerID(1); id <= brokers; id++ {
			c.brokers[id] = open(id, string(readClusterAddr(id)), slog.DiscardHandler)
		}
		for _, b := range c.brokers {
			require.NoError(t, b.Ready(ctx))
		}
		c.keyedTopic = newKeyedTopic(ctx, t, c.brokers[brokers].Client(), "prices", true)
		c.write(0, 1, []byte("old"))
		run(t, c)
	})
}

// lead makes a broker the topic's leader, whose own client then reads.
func (c *readCluster) lead(id samsa.BrokerID) {
	require.NoError(c.t, c.client.TransferLeader(c.ctx, c.name, 0, id))
	c.client = c.brokers[id].Client()
	time.Sleep(time.Minute)
}

func (c *readCluster) controller() samsa.BrokerID { return routerView(c.client).Controller() }

// cutOff drops all traffic of some brokers.
func (c *readCluster) cutOff(ids ...samsa.BrokerID) {
	for _, id := range ids {
		for other := range c.brokers {
			c.network.Cut(readClusterAddr(id), readClusterAddr(other))
			c.network.Cut(readClusterAddr(other), readClusterAddr(id))
		}
	}
}

// replaceUnnoticed has another broker lead and overwrite the record, while the leader gets no metadata.
func (c *readCluster) replaceUnnoticed(leader, successor samsa.BrokerID) {
	c.network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
		return f.Kind == transport.Kind(node.KindQuorum) && (from == readClusterAddr(leader) || to == readClusterAddr(leader))
	})
	client := c.brokers[successor].Client()
	require.NoError(c.t, client.TransferLeader(c.ctx, c.name, 0, successor))
	producer := ordersProducer(c.t, client, samsa.ProducerConfig{})
	_, err := producer.Send(c.ctx, c.record(0, []byte("new")))
	require.NoError(c.t, err)
}

func (c *readCluster) get(timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	result, err := c.lookUp(ctx, 0, 1, cluster.HighWatermark)
	if err != nil {
		return "", err
	}
	return string(result.Records[0].Value), nil
}

func (c *readCluster) requirePromptReadsFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		value, err := c.get(50 * time.Millisecond)
		require.NoError(c.t, err)
		require.Equal(c.t, "old", value)
	}
}

func TestLookupContinuesWhileTheControllerIsReplaced(t *testing.T) {
	withReadCluster(t, 3, func(_ *testing.T, c *readCluster) {
		c.lead(c.controller()%3 + 1)
		c.cutOff(c.controller())
		c.requirePromptReadsFor(time.Second) // no election can have begun, and the ISR cannot shrink
	})
}

func TestLookupNeedsNoVoterWhileTheISRResponds(t *testing.T) {
	withReadCluster(t, 6, func(t *testing.T, c *readCluster) {
		require.NoError(t, c.client.Reassign(c.ctx, c.name, 0, brokerIDs(4, 5, 6)))
		time.Sleep(time.Minute)
		c.lead(5)
		c.cutOff(1, 2, 3)
		c.requirePromptReadsFor(20 * time.Second)
	})
}

func TestLookupBelowMinISRIsConfirmedByTheVoters(t *testing.T) {
	withReadCluster(t, 6, func(t *testing.T, c *readCluster) {
		require.NoError(t, c.client.Reassign(c.ctx, c.name, 0, brokerIDs(4, 5, 6)))
		time.Sleep(time.Minute)
		c.lead(5)
		c.cutOff(4, 6)
		c.requirePromptReadsFor(20 * time.Second)
	})
}

func TestLoneLeaderServesRangesButNoLookups(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		c.lead(1)
		require.NoError(t, c.brokers[2].Close())
		require.NoError(t, c.brokers[3].Close())
		time.Sleep(time.Minute)
		if state, _ := routerView(c.client).State(c.id); state.Leader != 1 {
			t.Fatalf("broker %d leads", state.Leader)
		}
		_, err := c.get(time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		offsets, err := rangeOffsets(c.ctx, c.client.Topic(c.name).Partition(0), 0, -1)
		require.NoError(t, err)
		require.Equal(t, []samsa.Offset{0}, offsets)
	})
}

func TestReplacedLeaderWithALeaseServesNoOutdatedEnd(t *testing.T) {
	for name, read := range map[string]func(context.Context, *readCluster) error{
		"lookup": func(_ context.Context, c *readCluster) error {
			_, err := c.get(500 * time.Millisecond)
			return err
		},
		"Bounds": func(ctx context.Context, c *readCluster) error {
			_, _, err := c.client.Topic(c.name).Partition(0).Bounds(ctx)
			return err
		},
		"Range to the end": func(ctx context.Context, c *readCluster) error {
			_, err := rangeOffsets(ctx, c.client.Topic(c.name).Partition(0), 0, -1)
			return err
		},
		"Range to the new record": func(ctx context.Context, c *readCluster) error {
			_, err := rangeOffsets(ctx, c.client.Topic(c.name).Partition(0), 0, 2)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReadCluster(t, 4, func(t *testing.T, c *readCluster) {
				require.NoError(t, c.client.Reassign(c.ctx, c.name, 0, brokerIDs(4, 1, 2)))
				time.Sleep(time.Minute)
				c.lead(4)
				c.replaceUnnoticed(4, 1)
				require.True(t, routerView(c.client).InTouch())
				ctx, cancel := context.WithTimeout(c.ctx, 500*time.Millisecond)
				defer cancel()
				require.ErrorIs(t, read(ctx, c), context.DeadlineExceeded)

				c.network.Lose(nil)
				time.Sleep(5 * time.Second)
				require.NoError(t, read(c.ctx, c))
			})
		})
	}
}

func TestConcurrentLookupsSharePolls(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		leader := c.controller()%3 + 1
		c.lead(leader)
		var polls atomic.Int32
		for id := range c.brokers {
			c.network.Delay(readClusterAddr(leader), readClusterAddr(id), time.Millisecond)
		}
		c.network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
			isToFollower := to != readClusterAddr(c.controller()) // which polls too, and gets responses
			if f.Kind == transport.Kind(node.KindLogEnds) && from == readClusterAddr(leader) && isToFollower {
				polls.Add(1)
			}
			return false
		})
		began := time.Now()
		var reads sync.WaitGroup
		for range 100 {
			reads.Go(func() {
				_, err := c.get(time.Second)
				assert.NoError(t, err)
			})
		}
		reads.Wait()
		require.LessOrEqual(t, time.Since(began), 2*time.Millisecond)
		require.Contains(t, []int32{1, 2}, polls.Load())
	})
}

// countPolls gives each link a round trip of 1 ms, and counts the polls from then on.
func (c *readCluster) countPolls() (count func() int) {
	var frames atomic.Int32
	for from := range c.brokers {
		for to := range c.brokers {
			if from != to {
				c.network.Delay(readClusterAddr(from), readClusterAddr(to), 500*time.Microsecond)
			}
		}
	}
	c.network.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
		if f.Kind == transport.Kind(node.KindLogEnds) {
			frames.Add(1)
		}
		return false
	})
	return func() int { return int(frames.Load()) / 2 } // a request and a response
}

// countSlowReads reads n times, 10 ms apart, and counts the reads that take more than a round trip of 1 ms.
func (c *readCluster) countSlowReads(n int) (slow int) {
	for range n {
		began := time.Now()
		_, err := c.get(50 * time.Millisecond)
		require.NoError(c.t, err)
		if time.Since(began) > time.Millisecond {
			slow++
		}
		time.Sleep(10 * time.Millisecond)
	}
	return slow
}

func TestLookupPollsOneOfTwoPeers(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		c.lead(c.controller()%3 + 1)
		polls := c.countPolls()
		require.Zero(t, c.countSlowReads(100))
		require.InDelta(t, 105, polls(), 5, "one for each read, and a few for the controller's lease")
	})
}

func TestControllerPollsOneOfTwoVotersForItsLease(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		polls := c.countPolls()
		time.Sleep(time.Minute)
		require.InDelta(t, 125, polls(), 15, "one for each of two heartbeats per second, and a few to measure the other voter")
	})
}

func TestFaultyPeerDelaysAtMostOneLookup(t *testing.T) {
	for name, breakLink := range map[string]func(n *transport.Network, from, to transport.Addr){
		"silent": (*transport.Network).Cut,
		"slow":   func(n *transport.Network, from, to transport.Addr) { n.Delay(from, to, 10*time.Millisecond) },
	} {
		for peer := range samsa.BrokerID(2) {
			t.Run(fmt.Sprint(name, " ", peer), func(t *testing.T) {
				withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
					leader := c.controller()%3 + 1
					c.lead(leader)
					c.countPolls()
					require.Zero(t, c.countSlowReads(5))
					breakLink(c.network, readClusterAddr(leader), readClusterAddr((leader+peer)%3+1))
					require.LessOrEqual(t, c.countSlowReads(100), 1)
				})
			})
		}
	}
}

func TestLookupReturnsToAPeerThatIsFastAgain(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		leader := c.controller()%3 + 1
		c.lead(leader)
		from, near, far := readClusterAddr(leader), readClusterAddr(leader%3+1), readClusterAddr(c.controller())
		c.network.Delay(from, far, 5*time.Millisecond)
		c.network.Delay(from, near, 10*time.Millisecond)
		c.countSlowReads(10)
		require.Equal(t, 10, c.countSlowReads(10))

		c.network.Delay(from, near, 0)
		c.countSlowReads(1000)
		require.Zero(t, c.countSlowReads(100))
	})
}

func TestCutOffControllerLosesItsLeaseWithinOneSession(t *testing.T) {
	withReadCluster(t, 3, func(t *testing.T, c *readCluster) {
		time.Sleep(time.Minute)
		controller := c.controller()
		view := routerView(c.brokers[controller].Client())
		require.True(t, view.InTouch())
		c.cutOff(controller)
		time.Sleep(3 * time.Second)
		require.False(t, view.InTouch())
	})
}
