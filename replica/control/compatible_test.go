package control

import (
	"testing"

	"github.com/samsalog/samsa/transport/wire/wiretest"
)

func TestMessagesStayCompatibleAcrossReleases(t *testing.T) {
	m := messages
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("RegisterRequest", m.registerReq, DecodeRegisterRequest),
		wiretest.Of("RegisterResponse", m.registerResp, DecodeRegisterResponse),
		wiretest.Of("HeartbeatRequest", m.heartbeatReq, DecodeHeartbeatRequest),
		wiretest.Of("HeartbeatResponse", m.heartbeatResp, DecodeHeartbeatResponse),
		wiretest.Of("LogEndsRequest", m.logEndsReq, DecodeLogEndsRequest),
		wiretest.Of("LogEndsResponse", m.logEndsResp, DecodeLogEndsResponse),
	)
}
