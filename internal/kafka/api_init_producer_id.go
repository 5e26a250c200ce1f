package kafka

import (
	"context"
	"math/rand/v2"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerId, versions 0 to 4.
//
// Gives an idempotent producer a new random producer ID with epoch 0, and needs no permission. The
// epoch of an existing ID is never bumped. A request with a transactional ID gets
// UNSUPPORTED_VERSION.

func (*conn) handleInitProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := kmsg.NewPtrInitProducerIDResponse()
	switch {
	case req.TransactionalID != nil && *req.TransactionalID == "":
		resp.ErrorCode, resp.ProducerEpoch = errcode.InvalidRequest, -1
	case req.TransactionalID != nil:
		resp.ErrorCode, resp.ProducerEpoch = errcode.UnsupportedVersion, -1
	default:
		resp.ProducerID = rand.Int64()
	}
	return resp
}
