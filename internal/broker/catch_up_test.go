package broker_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/transport"
)

func TestBrokerThatHasNotCaughtUpRedirectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &testBroker{network: transport.NewNetwork()}
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}}
		cfg := samsa.Config{ID: 1, Addr: "a", Transport: b, Voters: voters, FS: log.NewMemFS()}
		other, err := samsa.Open(t.Context(), samsa.Config{ID: 2, Addr: "b", Transport: b.network, Voters: voters, FS: log.NewMemFS()})
		require.NoError(t, err)
		b.Broker, err = samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		rides := b.createTopic(t, "rides")
		b.createTopic(t, "fares") // stores the commit index of the first topic
		require.NoError(t, other.Close())
		require.NoError(t, b.Close())
		b.Broker, err = samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer b.Close()
		synctest.Wait()

		requireResponse := func(f transport.Frame, want message) {
			t.Helper()
			resp, _, err := b.call(t, "", f)
			require.NoError(t, err)
			require.Equal(t, encode(want), resp.Head)
		}
		requireResponse(protocol.Produce.RequestFrame(partition.ProduceRequest{ID: rides}), &partition.ProduceResponse{Code: partition.NotLeader})
		requireResponse(requestFrame(protocol.ProduceMany.Kind, produceMany(rides)), partResults(partition.NotLeader))
		requireResponse(protocol.Read.RequestFrame(partition.ReadRequest{Partitions: []partition.ReadPartition{{ID: rides}}}),
			&partition.ReadResponse{Partitions: []partition.ReadAnswer{{Code: partition.NotLeader}}})
		requireResponse(protocol.FetchOffsets.RequestFrame(offsets.FetchRequest{Group: "g"}), &offsets.FetchResponse{Code: partition.NotCoordinator})
		requireResponse(protocol.DeleteTopic.RequestFrame(partition.DeleteTopicRequest{Name: "rides"}), &partition.ChangeResponse{Code: partition.NotController})

		resp, _, err := b.call(t, "", protocol.MetadataPoll.RequestFrame(delta.NewView().Poll(0)))
		require.NoError(t, err)
		require.True(t, bytes.Contains(resp.Head, []byte("rides")))
	})
}

// During a recovery, Authorize blocks until the ACLs and the topics have been restored.
func TestEnforcementReachesARequestThatWaitsInAuthorize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.createTopic(t, "rides")
		b.allow = func(samsa.Request) bool { return b.Client().EnforceACLs(t.Context(), true) == nil }
		require.Contains(t, b.denial(t, protocol.DeleteTopic.RequestFrame(partition.DeleteTopicRequest{Name: "rides"})), "Delete on")
		_, exists := unexported.Router(b.Client()).View.Topic("rides")
		require.True(t, exists)
	})
}
