// Package unexported gives the layers above the root package typed access to the unexported parts of its
// types. The root's unexported.go has the implementations.
package unexported

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// Client returns the internals of a client, or the zero value if it is nil.
func Client(c *samsa.Client) cluster.ClientInternals { return cluster.Root.Client(c) }

// Router returns the router of a client.
func Router(c *samsa.Client) *cluster.Router { return Client(c).Router }

// KnownTopics is like [samsa.Client.Topics], but uses the cached metadata in an outage.
func KnownTopics(c *samsa.Client) []string { return Router(c).TopicAdmin().KnownNames() }

// KnownPartitions is like [samsa.Topic.Partitions], but uses the cached metadata in an outage. The list
// is empty if the client does not know the topic.
func KnownPartitions(c *samsa.Client, topic string) []*samsa.Partition {
	all := make([]*samsa.Partition, Router(c).TopicAdmin().KnownPartitionCount(topic))
	for i := range all {
		all[i] = c.Topic(topic).Partition(samsa.PartitionID(i))
	}
	return all
}

// Consumer returns the engine of a consumer.
func Consumer(c *samsa.Consumer) *consume.Consumer { return cluster.Root.Consumer(c) }

// Table returns the internals of a table.
func Table[T any](t *samsa.Table[T]) cluster.TableInternals { return cluster.Root.Table(t) }

// NewHandlerConsumer is like [samsa.Client.NewConsumer], for handlers and their schedulers. It sets
// internals.BufferBytes from the available memory, because a process has one consumer for each of its handlers.
func NewHandlerConsumer(c *samsa.Client, cfg samsa.ConsumerConfig, internals cluster.ConsumerInternals) (*samsa.Consumer, error) {
	internals.BufferBytes = limits.ConsumerBufferBytes / sysmem.BudgetDivisor(sysmem.Available())
	consumer, err := cluster.Root.NewConsumer(c, cfg, internals)
	return consumer.(*samsa.Consumer), err
}

// NewProducerFor returns a producer with the default settings, whose requests state a purpose.
func NewProducerFor(c *samsa.Client, purpose partition.Purpose) (*samsa.Producer, error) {
	producer, err := cluster.Root.NewProducerFor(c, purpose)
	return producer.(*samsa.Producer), err
}

// MaxTransactionBytes returns the output for which the brokers have space in the next transaction of t.
func MaxTransactionBytes(t *samsa.Transactor) int { return cluster.Root.MaxTransactionBytes(t) }

// NewMemberTransactor is like [samsa.Client.NewTransactor], but an open transaction is aborted as soon as the
// member of cfg.Consumer is removed, or the client's broker is fenced. The caller must repeat aborted transactions.
// cfg must have a Consumer, and no ID.
func NewMemberTransactor(c *samsa.Client, cfg samsa.TransactorConfig) (*samsa.Transactor, error) {
	transactor, err := cluster.Root.NewMemberTransactor(c, cfg)
	return transactor.(*samsa.Transactor), err
}

// SetRecordTopicID sets the topic ID of a record that was read from somewhere other than its topic.
func SetRecordTopicID(rec *samsa.Record, id partition.UUID) { cluster.Root.SetRecordTopicID(rec, id) }

// ValidateRecord returns the error with which p would reject rec for its topic or content. It sends nothing.
func ValidateRecord(ctx context.Context, p *samsa.Producer, rec *samsa.Record) error {
	return cluster.Root.ValidateRecord(ctx, p, rec)
}

// StoreInTransaction sends recs in tx, waits until they are stored, and sets their positions.
func StoreInTransaction(tx *samsa.Tx, recs []samsa.Record) error {
	return cluster.Root.StoreInTransaction(tx, recs)
}

// ResetPosition is like [samsa.Group.Positions] for one partition, so it waits for no other leader.
func ResetPosition(ctx context.Context, p *samsa.Partition, start samsa.Start) (samsa.Position, error) {
	pos, err := cluster.Root.ResetPosition(ctx, p, start)
	return pos.(samsa.Position), err
}

// SendBounded is like [samsa.Producer.SendAsync], but ctx also limits the queued record, as it does for Send.
func SendBounded(ctx context.Context, p *samsa.Producer, rec *samsa.Record, done func(error)) {
	cluster.Root.SendBounded(ctx, p, rec, done)
}
