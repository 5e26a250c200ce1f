package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
)

func TestOtherReadersMessagesStayCompatible(t *testing.T) {
	req := OtherReadersRequest{Group: "g", Topics: []string{"a", "b", "c"}}
	resp := OtherReadersResponse{Readers: []OtherReader{{Found: true, Group: "h"}, {Code: partition.Denied}, {}}}
	request := wiretest.Of("OtherReadersRequest", req)
	response := wiretest.Of("OtherReadersResponse", resp)
	wiretest.StayCompatible(t, "testdata/other_readers.txt", request, response)

	gotReq, err := wire.Decode[OtherReadersRequest](request.Bytes)
	require.NoError(t, err)
	require.Equal(t, req, gotReq)
	gotResp, err := wire.Decode[OtherReadersResponse](response.Bytes)
	require.NoError(t, err)
	require.Equal(t, resp, gotResp)
}
