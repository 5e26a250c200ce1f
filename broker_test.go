package samsa_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A successful registration counts as contact with the controller, so a new broker can coordinate a
// group without waiting for its first heartbeat.
func TestNewBrokerCoordinatesGroupBeforeFirstHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const heartbeatInterval = 500 * time.Millisecond
		b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, HeartbeatInterval: heartbeatInterval})
		require.NoError(t, err)
		defer func() { require.NoError(t, b.Close()) }()
		require.NoError(t, b.Ready(t.Context()))
		begun := time.Now()
		_, err = b.Client().Group("g").Info(t.Context())
		require.ErrorIs(t, err, samsa.ErrUnknownGroup)
		require.Less(t, time.Since(begun), heartbeatInterval/5)
	})
}

// A broker that has lost contact with the controller must stop its coordinators before the
// controller replaces them.
func TestIsolatedCoordinatorStopsBeforeReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		var brokers []*samsa.Broker
		for _, v := range voters {
			b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters})
			require.NoError(t, err)
			defer func() { require.NoError(t, b.Close()) }()
			brokers = append(brokers, b)
		}
		for _, b := range brokers {
			require.NoError(t, b.Ready(t.Context()))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = brokers[0].Client().Group("g").Info(ctx) // creates the offsets topic
		client, err := network.Join("", nil)
		require.NoError(t, err)
		defer func() { require.NoError(t, client.Close()) }()
		coordinates := func() []samsa.Voter {
			return slices.DeleteFunc(slices.Clone(voters), func(v samsa.Voter) bool { return !isCoordinator(t, client, v) })
		}
		require.Len(t, coordinates(), 1)
		victim := coordinates()[0]
		for _, v := range voters {
			if v.ID != victim.ID {
				network.Cut(transport.Addr(victim.Addr), transport.Addr(v.Addr))
				network.Cut(transport.Addr(v.Addr), transport.Addr(victim.Addr))
			}
		}
		isolated := time.Now()
		for isCoordinator(t, client, victim) {
			require.LessOrEqual(t, len(coordinates()), 1)
			time.Sleep(10 * time.Millisecond)
		}
		t.Logf("stopped after %v", time.Since(isolated))
		for len(coordinates()) == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		require.NotEqual(t, victim, coordinates()[0])
		t.Logf("replaced after %v", time.Since(isolated))
		network.Heal()
	})
}

// isCoordinator reports whether a broker takes itself for the coordinator of the group "g". Unlike most requests,
// this one does not make it confirm that.
func isCoordinator(t *testing.T, client transport.Node, v samsa.Voter) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	frame, err := client.Call(ctx, transport.Addr(v.Addr), protocol.FindOtherReaders.RequestFrame(protocol.OtherReadersRequest{Group: "g"}))
	if errors.Is(err, context.DeadlineExceeded) { // a coordinator waits for the other brokers
		return true
	}
	require.NoError(t, err)
	resp, err := protocol.FindOtherReaders.DecodeResponse(frame.Head)
	require.NoError(t, err)
	return resp.Code != partition.NotCoordinator
}
