package broker

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// This file applies rule T11 of package txn to the requests of Samsa's clients.

type clientInitKey struct{}

// markClientInit records in ctx that f, if it initializes a transactional ID, comes from a client. Its handler
// cannot tell otherwise, because a cluster without ACLs has no authorizer, and brokers forward such requests too.
func markClientInit(ctx context.Context, f transport.Frame) context.Context {
	if f.Kind != protocol.InitTransactions.Kind {
		return ctx
	}
	return context.WithValue(ctx, clientInitKey{}, true)
}

// claimGeneratedID makes a client the principal of its generated ID. It does so without ACLs too, because the ID
// may outlast the switch to enforcement.
func claimGeneratedID(ctx context.Context, req *txn.InitRequest) {
	if ctx.Value(clientInitKey{}) != nil && txn.IsRandomName(req.Name) {
		req.Home = txn.Principals{Sender: txn.DigestOf(senderOf(ctx).Principal), User: txn.PrincipalsOf(req.Home).User}.Home()
	}
}

// checkIDOwner denies the use of another principal's generated ID, unless the client may perform override on
// the cluster. The code is retriable if the coordinator does not respond.
func (a *authorizer) checkIDOwner(ctx context.Context, name string, override operation) partition.Code {
	if a.coordinators == nil || a.acls == nil && a.authorize == nil || !txn.IsRandomName(name) {
		return partition.OK
	}
	use := cluster.IDUse{Name: name, Principal: acl.User(a.peer.Name), Init: a.kind == protocol.InitTransactions.Kind}
	foreign, code, err := a.coordinators.IsForeignID(ctx, use)
	switch failed := err != nil || code != partition.OK; {
	case failed && a.kind == protocol.Produce.Kind:
		return partition.TransactionCompleting // the sender would take other codes for the partition's own
	case code == partition.ReplicaDamaged:
		return partition.ReplicaDamaged
	case failed:
		return partition.CoordinatorLoading
	case !foreign:
		return partition.OK
	}
	if code, _ = a.checkPermission(override, "", ""); code == partition.Denied {
		a.denial = []byte(use.Denial().Error())
	}
	return code
}
