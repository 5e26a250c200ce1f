package samsa

import (
	"context"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// The typed functions of internal/unexported call these, so the type assertions hold.
var _ = cluster.RegisterRoot(cluster.RootFuncs{
	Client:   clientInternals,
	Consumer: func(c any) *consume.Consumer { return c.(*Consumer).inner },
	Table: func(t any) cluster.TableInternals {
		return t.(interface{ internals() cluster.TableInternals }).internals()
	},
	NewConsumer: func(c, cfg any, internals cluster.ConsumerInternals) (any, error) {
		return c.(*Client).newConsumer(cfg.(ConsumerConfig), internals)
	},
	NewProducerFor: func(c any, purpose partition.Purpose) (any, error) {
		return c.(*Client).newProducer(ProducerConfig{}, purpose)
	},
	MaxTransactionBytes: func(t any) int { return t.(*Transactor).inner.MaxBytes() },
	NewMemberTransactor: func(c, cfg any) (any, error) {
		return c.(*Client).newMemberTransactor(cfg.(TransactorConfig))
	},
	SetRecordTopicID: func(rec any, id partition.UUID) { rec.(*Record).topicID = id },
	ValidateRecord: func(ctx context.Context, p, rec any) error {
		return wrapSendError(p.(*Producer).inner.Validate(ctx, rec.(*Record).toProducerRecord()))
	},
	SendBounded: func(ctx context.Context, p, rec any, done func(error)) {
		p.(*Producer).sendBounded(ctx, rec.(*Record), done)
	},
	StoreInTransaction: func(tx, recs any) error { return tx.(*Tx).store(recs.([]Record)) },
	ResetPosition: func(ctx context.Context, p, start any) (any, error) {
		return p.(*Partition).resetPosition(ctx, start.(Start))
	},
})

func clientInternals(client any) cluster.ClientInternals {
	c, ok := client.(*Client)
	if !ok || c == nil {
		return cluster.ClientInternals{}
	}
	return cluster.ClientInternals{
		Router: c.router, Home: c.owningBroker, Authorize: c.authorize, InMemory: c.inMemory, Dir: c.dir,
		Backups: &c.backups, HoldTopicCreation: c.holdTopicCreation, Relay: c.relay, Disconnect: c.disconnect, Policy: c.router.ACLs().Policy,
		LeaveGroups: c.leaveGroups,
	}
}
