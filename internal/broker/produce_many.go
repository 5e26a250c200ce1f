package broker

import (
	"context"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/transport"
)

// A produceManyRoute authorizes each part of a request as if it were a Produce request.
type produceManyRoute struct {
	server  *Server
	produce *methodRoute[partition.ProduceRequest, partition.ProduceResponse]
}

func (r produceManyRoute) kind() transport.Kind { return protocol.ProduceMany.Kind }

func (r produceManyRoute) serve(ctx context.Context, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error) {
	req, err := protocol.ProduceMany.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	check := func(ctx context.Context, part partition.ProduceRequest) (partition.Code, string) {
		auth, d := r.produce.decide(ctx, part, newAuthorizer)
		if d.allowed {
			return partition.OK, ""
		}
		return d.rejection.Code, string(auth.denial)
	}
	auth := multiproduce.Authorizer{Check: check}
	if a := newAuthorizer(ctx); a != nil {
		auth.MayBlock = a.authorize != nil
	}
	resp := r.server.sharedRequests.Produce(ctx, req, f.Data, auth)
	return protocol.ProduceMany.ResponseFrame(resp, nil), nil
}
