package replica

import (
	"testing"

	"github.com/samsalog/samsa/transport/wire/wiretest"
)

func TestMessagesOfOtherReleasesDecode(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("FetchRequest", sampleFetchRequest, decodeFetchRequest),
		wiretest.Of("FetchResponse", sampleFetchResponse, decodeFetchResponse),
		wiretest.Of("AlterISR", sampleAlterISR, DecodeAlterISR),
		wiretest.Of("AlterISRAnswer", sampleAlterISRAnswer, DecodeAlterISRAnswer),
		wiretest.Of("Discard", sampleDiscard, DecodeDiscard),
		wiretest.Of("DiscardAnswer", sampleDiscardAnswer, DecodeDiscardAnswer),
	)
}
