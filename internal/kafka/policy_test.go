package kafka

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/transport"
)

func TestListenerOfBrokerWithoutQuorumServesOnlyMetadata(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: transport.NewNetwork(), Voters: []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}}})
		require.NoError(t, err)
		defer b.Close()
		f.connect(Config{Client: b.Client()}, memoryBudgetBytes)
		require.Len(t, f.roundTrip(&kmsg.MetadataRequest{Version: 8}).(*kmsg.MetadataResponse).Brokers, 1)
		f.send(produceRequest(-1, 0, batchOf("value")))
		_, err = f.socket.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
	})
}

func TestListenerAppliesRecoveredACLsToWaitingRequests(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		recovered := make(chan struct{})
		defer f.listener.router.HoldWrites(func(context.Context) error { <-recovered; return nil })()
		time.AfterFunc(2*brokerRequestTimeout, func() {
			defer close(recovered)
			if err := f.Broker(1).Client().EnforceACLs(t.Context(), true); err != nil {
				t.Error(err)
			}
		})
		defer func() { <-recovered }()
		require.Equal(t, errcode.TopicAuthorizationFailed, f.produceTo("a").ErrorCode)
	})
}

func TestMetadataResponseIsNotNewerThanItsACLs(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.connect(Config{Authorize: func(samsa.Request) error { return f.Broker(1).Client().EnforceACLs(t.Context(), true) }}, memoryBudgetBytes)
		require.Empty(t, f.roundTrip(&kmsg.MetadataRequest{Version: 8, IncludeTopicAuthorizedOperations: true}).(*kmsg.MetadataResponse).Topics)
	})
}
