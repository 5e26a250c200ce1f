package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keylookup"
)

func roundTrip(t *testing.T, message wiretest.Message, want any) wiretest.Message {
	got, err := message.Decode(message.Bytes)
	require.NoError(t, err)
	require.Equal(t, want, got)
	return message
}

func TestMessagesOfReadsThatSkipTransactionsStayCompatible(t *testing.T) {
	id := partition.ID{Topic: partition.UUID{1}, Partition: 2}
	endReq := CommittedEndRequest{ID: id, Epoch: 3, HighWatermark: 4}
	endResp := CommittedEndResponse{Code: partition.NotAvailable, End: 5}
	verdictReq := txn.VerdictRequest{Producer: txn.Identity{ID: 6, Epoch: 7}}
	verdictResp := txn.VerdictResponse{Code: partition.NotCoordinator, Committing: true}
	lookup := keylookup.Request{ID: id, MinOffset: keylookup.HighWatermark, Keys: [][]byte{{8}}, SkipUndecided: true}
	wiretest.StayCompatible(t, "testdata/committed_end.txt",
		roundTrip(t, wiretest.Of("CommittedEndRequest", endReq), endReq),
		roundTrip(t, wiretest.Of("CommittedEndResponse", endResp), endResp),
		roundTrip(t, wiretest.Of("VerdictRequest", verdictReq), verdictReq),
		roundTrip(t, wiretest.Of("VerdictResponse", verdictResp), verdictResp),
		roundTrip(t, wiretest.Of("LookupWithSkipUndecided", lookup), lookup),
	)
}
