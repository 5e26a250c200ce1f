package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// Status requests the status of a broker once, whether or not the broker is fenced. If the
// broker does not know the request, the error matches Unsupported.
func (ba BrokerAdmin) Status(ctx context.Context, id partition.BrokerID) (protocol.BrokerStatusResponse, error) {
	if _, known := ba.router.View.Broker(id); !known {
		return protocol.BrokerStatusResponse{}, fmt.Errorf("%w: it has not registered with the cluster", partition.UnknownBroker)
	}
	resp, err := invoke(ctx, ba.router, protocol.BrokerStatus, id, protocol.BrokerStatusRequest{}, func() bool { return true })
	switch {
	case errors.Is(err, transport.ErrUnknownKind):
		return resp, fmt.Errorf("%w: the broker is not a Samsa broker", partition.Unsupported)
	case err != nil:
		return resp, ba.router.Explain(ctx, err, Dependencies{Broker: id})
	}
	return resp, resp.Code.Err()
}
