package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/replica/identity"
)

// The original checks no stamps here, like an earlier release on which staging tries an upgrade.
func TestCopyNeitherUsesNorHandsOutAddressesOfOriginal(t *testing.T) {
	for _, started := range [][]samsa.BrokerID{{2}, {2, 3}, {2, 4}, {1, 2, 3}, {2, 3, 4}, {1, 2, 3, 4}} {
		t.Run(fmt.Sprint(started), func(t *testing.T) {
			withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
				n.unstamp["production"] = true
				production := n.startSite("production", 3, 1, 2, 3, 4)
				staging := production.copyAs("staging")
				for range 2 {
					staging.open(started...)
					dialled := staging.dial(staging.addr(2))
					for range 15 {
						for _, client := range []*samsa.Client{dialled, staging.client(started[len(started)-1])} {
							require.NotContains(t, fmt.Sprint(addrsOf(client)), "production")
							if len(unexported.KnownTopics(client)) > 0 {
								_ = staging.send(client, "test", 400*time.Millisecond)
							}
						}
						time.Sleep(200 * time.Millisecond)
					}
					staging.stop(started...)
				}

				for _, call := range n.callsBetween(staging, production) {
					require.Equal(t, namedCall{site: "staging", to: "production-4", quorum: true}, call)
				}
				production.mustSend(production.client(4), "later")
				production.requireValues(4, "production", "later")
				require.Empty(t, n.callsBetween(production, staging))
			})
		})
	}
}

func TestCopyAndOriginalWorkSideBySide(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		production := n.startSite("production", 3, 1, 2, 3)
		staging := production.copyAs("staging")
		staging.start(1, 2, 3)
		staging.mustSend(staging.dial(staging.addr(1)), "test")
		production.mustSend(production.dial(production.addr(1)), "real")
		staging.requireValues(2, "production", "test")
		production.requireValues(2, "production", "real")
		require.Empty(t, n.callsBetween(staging, production))
	})
}

func TestBrokerWithoutVoteStaysWithOriginalThroughItsOutage(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		production := n.startSite("production", 3, 1, 2, 3, 4)
		staging := production.copyAs("staging")
		staging.start(1, 2, 3)
		time.Sleep(20 * time.Second)
		require.Contains(t, staging.logs.String(), "belongs to the cluster from which this one was copied")

		production.stop(1, 2, 3)
		time.Sleep(time.Minute)
		production.start(1, 2, 3)
		production.mustSend(production.client(4), "later")
		production.requireValues(4, "production", "later")
		require.Empty(t, n.callsBetween(production, staging))
	})
}

// The list is that of a cluster which has grown from one broker, so the copy's quorum calls the original.
func TestOriginalRejectsCopyThatOmitsVoters(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		production := n.startSite("production", 3, 1, 2, 3)
		staging := production.copyAs("staging")
		staging.voters = func(samsa.BrokerID) []samsa.Voter { return []samsa.Voter{{ID: 1, Addr: staging.addr(1)}} }
		staging.open(1)
		time.Sleep(time.Minute)

		require.NoError(t, production.brokers[1].Ready(n.ctx))
		require.Empty(t, n.callsBetween(production, staging))
		require.Contains(t, staging.logs.String(), "another process runs with this broker's directory")
	})
}

func TestStaleNameThatLeadsToCopyChangesNeitherCluster(t *testing.T) {
	for id := samsa.BrokerID(1); id <= 3; id++ {
		withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
			production := n.startSite("production", 3, 1, 2, 3)
			staging := production.copyAs("staging")
			staging.start(1, 2, 3)
			for i := range 20 { // the copy has the longer history
				require.NoError(t, staging.client(1).CreateTopic(n.ctx, samsa.TopicConfig{Name: fmt.Sprint("test-", i)}))
			}
			client := production.dial(production.addr(1), production.addr(2), production.addr(3))

			n.point(production.addr(id), staging.addr(id))
			production.stop(id)
			production.mustSend(client, "during")
			time.Sleep(20 * time.Second)
			n.point(production.addr(id), production.addr(id))
			production.start(id)
			production.mustSend(client, "after")

			production.requireValues(id, "production", "during", "after")
			staging.requireValues(id, "production")
			require.Empty(t, n.callsBetween(staging, production))
		})
	}
}

func TestClusterMovesWhileBrokerWithoutVoteStaysPut(t *testing.T) {
	for _, voters := range [][]samsa.BrokerID{{1}, {1, 2, 3}} {
		withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
			old := n.startSite("old", len(voters), append(voters, 4)...)
			client := old.dial(old.addr(4))
			old.stop(voters...)
			moved := old.copyAs("new")
			moved.start(voters...)

			old.mustSend(old.client(4), "own client")
			old.mustSend(client, "dialled")
			moved.requireValues(1, "old", "own client", "dialled")
			require.Contains(t, addrsOf(moved.dial(moved.addr(1))), old.addr(4))
		})
	}
}

func TestRestartedBrokerWithoutVoteFindsMovedCluster(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		old := n.startSite("old", 3, 1, 2, 3, 4)
		old.stop(1, 2, 3, 4)
		old.copyAs("new").open(1, 2, 3)
		start := time.Now()
		old.start(4)
		require.InDelta(t, 25, time.Since(start).Seconds(), 5)
		require.Contains(t, old.logs.String(), "following an invitation")
	})
}

func TestCopyDrainsBrokerWhoseAddressItWithholds(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		staging := n.startSite("production", 3, 1, 2, 3, 4).copyAs("staging")
		staging.start(1, 2, 3)
		for _, client := range []*samsa.Client{staging.client(1), staging.dial(staging.addr(1))} {
			require.Equal(t, []string{"staging-1", "staging-2", "staging-3", ""}, addrsOf(client))
			_, err := client.PlanResize(n.ctx, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)})
			require.NoError(t, err)
		}

		link, err := n.Network.Join("", nil)
		require.NoError(t, err)
		defer link.Close()
		resp, err := link.Call(n.ctx, "staging-1", protocol.MetadataPoll.RequestFrame(delta.NewView().Poll(0)))
		require.NoError(t, err)
		update, err := protocol.MetadataPoll.DecodeResponse(resp.Head)
		require.NoError(t, err)
		require.Equal(t, identity.WithheldAddr, update.Image.Brokers[3].Addr)
		require.NoError(t, staging.client(1).Drain(n.ctx, 4, samsa.ResizeConfig{}))
	})
}

func TestWholeClusterMovesWithoutDelay(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		old := n.startSite("old", 3, 1, 2, 3, 4)
		n.point("seed", old.addr(1))
		client := old.dial("seed")
		old.stop(1, 2, 3, 4)
		moved := old.copyAs("new")
		n.point("seed", moved.addr(1))

		start := time.Now()
		moved.start(1, 2, 3, 4)
		moved.mustSend(client, "moved")
		require.Less(t, time.Since(start), 6*time.Second, "no session had to expire")
		moved.requireValues(4, "old", "moved")
	})
}

func TestVotersWorkAtForwardedAddresses(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		s := n.newSite("shop", 3)
		direct := s.voters
		s.voters = func(self samsa.BrokerID) []samsa.Voter {
			voters := direct(self)
			for i, v := range voters {
				if v.ID != self {
					voters[i].Addr = fmt.Sprint("tunnel-", self, v.ID)
					n.point(voters[i].Addr, v.Addr)
				}
			}
			return voters
		}
		s.start(1, 2, 3)
		require.NoError(t, s.client(1).CreateTopic(n.ctx, samsa.TopicConfig{Name: "orders", Partitions: 3}))
		s.stop(1, 2, 3)
		s.start(1, 2, 3)

		client := s.dial("tunnel-1 2")
		s.mustSend(client, "tea")
		require.Equal(t, []string{"shop-1", "shop-2", "shop-3"}, addrsOf(client))
		require.NotContains(t, s.logs.String(), "address leads to")
	})
}
