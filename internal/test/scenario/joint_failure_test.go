package scenario

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// stopTogether closes the site's brokers so that none notices the end of another.
func (s *site) stopTogether(ids ...samsa.BrokerID) {
	for _, from := range ids {
		for _, to := range ids {
			s.Cut(transport.Addr(s.addr(from)), transport.Addr(s.addr(to)))
		}
	}
	s.stop(ids...)
	s.Heal()
}

func TestClusterThatRestartsWithoutOneBrokerServesMinISROne(t *testing.T) {
	for _, tt := range []struct {
		replicas   int
		durability samsa.Durability
		moves      bool
		absent     samsa.BrokerID
	}{
		{replicas: 3, durability: samsa.Synced, moves: true, absent: 3},
		{replicas: 3, durability: samsa.Unsynced, moves: true, absent: 1},
		{replicas: 2, durability: samsa.Synced, moves: true, absent: 2},
		{replicas: 2, durability: samsa.Synced, absent: 3},
	} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
				s := n.newSite("old", 3)
				s.start(1, 2, 3)
				orders := samsa.TopicConfig{Name: "orders", Partitions: 3, Replicas: tt.replicas, MinISR: 1, Durability: tt.durability}
				require.NoError(t, s.client(1).CreateTopic(n.ctx, orders))
				s.mustSend(s.client(1), "before")
				time.Sleep(time.Second)
				s.stopTogether(1, 2, 3)

				if tt.moves {
					moved := n.newSite("new", 3)
					moved.disks = s.disks
					s = moved
				}
				running := slices.DeleteFunc(brokerIDs(1, 2, 3), func(id samsa.BrokerID) bool { return id == tt.absent })
				s.start(running...)
				s.mustSend(s.client(running[0]), "after")
				s.requireValues(running[1], "before", "after")

				s.start(tt.absent)
				s.requireValues(tt.absent, "before", "after")
			})
		})
	}
}

func TestInSyncWaitsForMissingReplicasOfTheOffsets(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		s := n.startSite("shop", 3, 1, 2, 3)
		s.stop(3)
		time.Sleep(10 * time.Second)
		position := samsa.Position{Topic: "orders", Offset: 1}
		require.NoError(t, s.client(1).Group("mail").Commit(n.ctx, position))

		for _, leader := range brokerIDs(1, 2) {
			n.Delay(transport.Addr(s.addr(leader)), transport.Addr(s.addr(3)), 20*time.Millisecond)
		}
		s.start(3)
		ctx, cancel := context.WithTimeout(n.ctx, time.Minute)
		defer cancel()
		for _, p := range mustInfo(ctx, t, s.client(3), "__consumer_offsets").Partitions {
			require.Contains(t, p.ISR, samsa.BrokerID(3))
		}
	})
}
