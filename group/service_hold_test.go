package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// slowMarkerPeers takes a fixed time to deliver a marker.
type slowMarkerPeers struct {
	TransactionPeers
	delay time.Duration
}

func (slowMarkerPeers) NewProducerID() int64 { return 7 }

func (p slowMarkerPeers) DeliverMarker(context.Context, txn.Participant, log.Marker) error {
	time.Sleep(p.delay)
	return nil
}

// withOpenTransaction runs a test against a Service in which the request commit would end a transaction.
func withOpenTransaction(t *testing.T, markerDelay time.Duration, test func(t *testing.T, s *Service, commit txn.EndRequest)) {
	synctest.Test(t, func(t *testing.T) {
		s := NewService(ServiceConfig{Transactions: slowMarkerPeers{delay: markerDelay}}, &memStore{}, singleTopicMetadata)
		go func() { _ = s.Run(t.Context()) }()
		synctest.Wait()
		id := s.InitTransactions(t.Context(), txn.InitRequest{Name: "t", Owner: partition.UUID{1}, TimeoutMs: 60_000}).Producer
		joined := s.JoinTransaction(t.Context(), txn.JoinRequest{Name: "t", Producer: id, Add: true, Participants: []txn.Participant{{Group: "g"}}})
		require.Equal(t, partition.OK, joined.Code)
		test(t, s, txn.EndRequest{Name: "t", Producer: id, Commit: true})
		time.Sleep(markerDelay)
	})
}

func TestHoldWaitsForMarkersOfEarlierCommits(t *testing.T) {
	for _, delay := range []time.Duration{txn.MaxHold / 2, 2 * txn.MaxHold} {
		withOpenTransaction(t, delay, func(t *testing.T, s *Service, commit txn.EndRequest) {
			began := time.Now()
			require.Equal(t, partition.OK, s.EndTransaction(t.Context(), commit).Code)
			require.False(t, s.HoldCommits(t.Context(), txn.HoldRequest{}).Settled)
			require.Equal(t, delay < txn.MaxHold, s.HoldCommits(t.Context(), txn.HoldRequest{Hold: true}).Settled)
			require.Equal(t, min(delay, txn.MaxHold), time.Since(began))
		})
	}
}

func TestHoldDropsCommitWhoseSenderHasGone(t *testing.T) {
	withOpenTransaction(t, 0, func(t *testing.T, s *Service, commit txn.EndRequest) {
		before := s.HoldCommits(t.Context(), txn.HoldRequest{Hold: true})
		ctx, cancel := context.WithTimeout(t.Context(), txn.MaxHold/2)
		defer cancel()
		require.Equal(t, partition.NotCoordinator, s.EndTransaction(ctx, commit).Code)
		time.Sleep(txn.MaxHold)
		require.Equal(t, before, s.HoldCommits(t.Context(), txn.HoldRequest{}))
	})
}
