package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

func TestMethodsHaveUniqueKindsAndNames(t *testing.T) {
	kinds, names := make(map[transport.Kind]string), make(map[string]bool)
	require.NotEmpty(t, Methods())
	for _, m := range Methods() {
		require.GreaterOrEqual(t, m.Kind, FirstClientKind, "%s has a kind that is reserved for brokers", m.Name)
		require.NotContains(t, kinds, m.Kind, "%s has the kind of %s", m.Name, kinds[m.Kind])
		require.NotContains(t, names, m.Name)
		kinds[m.Kind], names[m.Name] = m.Name, true
	}
}

func TestRequestAndResponseFramesRoundTrip(t *testing.T) {
	req := group.ListRequest{Partition: 3}
	f := ListGroups.RequestFrame(req)
	require.Equal(t, ListGroups.Kind, f.Kind)
	gotReq, err := ListGroups.DecodeRequest(f.Head)
	require.NoError(t, err)
	require.Equal(t, req, gotReq)

	resp := group.ListResponse{Groups: []string{"mail"}}
	f = ListGroups.ResponseFrame(resp, nil)
	require.Equal(t, ListGroups.Kind, f.Kind)
	gotResp, err := ListGroups.DecodeResponse(f.Head)
	require.NoError(t, err)
	require.Equal(t, resp, gotResp)
}

func TestProduceAndFetchFramesAreMarkedAsBulkTraffic(t *testing.T) {
	require.True(t, Produce.RequestFrame(partition.ProduceRequest{}).Bulk)
	require.True(t, Read.RequestFrame(partition.ReadRequest{}).Bulk)
	require.True(t, ReadSession.RequestFrame(partition.SessionRequest{}).Bulk)
	require.False(t, GroupHeartbeat.RequestFrame(group.HeartbeatRequest{}).Bulk)
}
