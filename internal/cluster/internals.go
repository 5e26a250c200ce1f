package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// Of returns what is behind a *samsa.Client. If client is none, Router is nil. It is for modules below the
// root package, which thus needs no exported method for them.
//
// Such a module may be older than this package. So an identifier that one of them uses never changes.
func Of(client any) Behind { return of(client) }

var of func(client any) Behind

// Show sets the function behind [Of]. The root package calls it once, in a declaration.
func Show(f func(client any) Behind) struct{} {
	of = f
	return struct{}{}
}

// Behind is what a module that serves other programs needs of the client that it works through.
type Behind struct {
	Router *Router
	Home   group.Home // the broker that the client belongs to; zero: none
	// Authorize asks Config.Authorize of that broker. Nil: there is none, and everything is allowed.
	Authorize func(peer transport.Peer, operation, topic, group string) error
}

// Fetch reads from partitions that one broker leads. data has the batches of each partition, in the
// order of the request. The call ends early if one of them gets another leader.
func (r *Router) Fetch(ctx context.Context, from partition.BrokerID, req partition.ReadRequest) (resp partition.ReadResponse, data [][]byte, err error) {
	got, err := r.call(ctx, from, encoded(KindRead, req.Encode), func() bool {
		for i := range req.Partitions {
			if st, ok := r.route(req.Partitions[i].ID); !ok || st.Leader != from {
				return false
			}
		}
		return true
	})
	if err != nil {
		return partition.ReadResponse{}, nil, err
	}
	resp, err = partition.DecodeReadResponse(got.Head)
	if err == nil && (len(resp.Partitions) != len(req.Partitions) || len(got.Data) != len(req.Partitions)) {
		err = fmt.Errorf("samsa: broker %d answered %d partitions with %d", from, len(req.Partitions), len(resp.Partitions))
	}
	return resp, got.Data, err
}
