package remote

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
	"github.com/stretchr/testify/require"
)

func TestEveryMethodWorksOrIsUnsupportedAtOnce(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		testEveryMethod(ctx, t, kafka.dial())
	})
}

// testEveryMethod calls every method of a client and of the handles that it returns. It fails if
// one of these types has a method that it does not list.
func testEveryMethod(ctx context.Context, t *testing.T, c *samsa.Client) {
	const name = "methods"
	topic, group, broker := c.Topic(name), c.Group(name), c.Cluster().Brokers[0].ID
	part, resize := topic.Partition(0), samsa.ResizeConfig{Brokers: []samsa.BrokerID{broker}}
	listed := make(map[string]bool)
	works := func(method string, err error) {
		t.Helper()
		listed[method] = true
		require.NoError(t, err, method)
	}
	unsupported := func(method string, err error) {
		t.Helper()
		listed[method] = true
		require.ErrorIs(t, err, samsa.ErrUnsupported, method)
		require.NoError(t, ctx.Err(), method)
	}
	holds := func(method string, ok bool) {
		t.Helper()
		listed[method] = true
		require.True(t, ok, method)
	}

	works("Client.CreateTopic", c.CreateTopic(ctx, samsa.TopicConfig{Name: name}))
	works("Client.EnsureTopic", c.EnsureTopic(ctx, samsa.TopicConfig{Name: name}))
	works("Client.AlterTopic", c.AlterTopic(ctx, samsa.TopicConfig{Name: name, Retention: time.Hour}))
	works("Client.AddPartitions", c.AddPartitions(ctx, name, 2))
	names, err := c.Topics(ctx)
	holds("Client.Topics", err == nil && slices.Contains(names, name))
	holds("Client.Cluster", c.Cluster().Controller == broker)
	holds("Client.Topic", topic.Name() == name)
	holds("Topic.Name", topic.Name() == name)
	partitions, err := topic.Partitions(ctx)
	holds("Topic.Partitions", err == nil && len(partitions) == 2)
	holds("Topic.Partition", topic.Partition(1).ID() == 1)
	holds("Partition.ID", part.ID() == 0)
	works("Topic.Info", errorOf(topic.Info(ctx)))

	works("Client.NewProducer", errorOf(c.NewProducer(samsa.ProducerConfig{})))
	sendValues(ctx, t, c, name, "a", "b")
	holds("Client.Stats", !reflect.ValueOf(c.Stats()).IsZero())
	works("Partition.Info", errorOf(part.Info(ctx)))
	_, end, err := part.Bounds(ctx)
	works("Partition.Bounds", err)
	producer, err := c.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	unsupported("Producer.SendIf", errorOf(producer.SendIf(ctx, end, []samsa.Record{{}})))
	_, err = producer.SendIfUnchanged(ctx, -1, []samsa.Record{{Topic: name, Key: []byte("key")}})
	holds("Producer.SendIfUnchanged", errors.Is(err, samsa.ErrInvalidTopic))
	transactor, err := c.NewTransactor(samsa.TransactorConfig{ID: name})
	works("Client.NewTransactor", err)
	require.ErrorIs(t, transactor.Do(ctx, func(tx *samsa.Tx) error {
		require.NoError(t, errors.Join(tx.Send(samsa.Record{Topic: name}), tx.Flush()))
		works("Client.Transactions", errorOf(c.Transactions(ctx)))
		works("Client.AbortTransaction", c.AbortTransaction(ctx, name))
		return nil
	}), samsa.ErrAborted)
	works("Partition.OffsetAt", errorOf(part.OffsetAt(ctx, time.Now())))
	holds("Topic.History", errors.Is(firstError(topic.History(ctx, []byte("key"), 0)), samsa.ErrInvalidTopic))
	works("Partition.Range", firstError(part.Range(ctx, 0, -1)))
	works("Partition.ReadUncommitted", firstError(part.ReadUncommitted().Range(ctx, 0, -1)))
	works("Partition.Records", firstError(part.Records(ctx, 0)))
	works("Partition.DeleteBefore", errorOf(part.DeleteBefore(ctx, 1)))
	works("Partition.AwaitReassigned", part.AwaitReassigned(ctx))

	holds("Client.Group", group.Name() == name)
	holds("Group.Name", group.Name() == name)
	works("Group.Commit", group.Commit(ctx, samsa.Position{Topic: name, Offset: 2}))
	works("Group.Positions", errorOf(group.Positions(ctx, samsa.StartLatest)))
	works("Group.Reset", group.Reset(ctx, samsa.StartEarliest))
	works("Client.Groups", errorOf(c.Groups(ctx)))
	consumer, err := c.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{name}, InstanceID: "pod-0"})
	works("Client.NewConsumer", errors.Join(err, errorOf(consumer.Poll(ctx, 1)), consumer.Close()))
	info, err := group.Info(ctx)
	works("Group.Info", err)
	report := health.Check(ctx, health.Config{Client: c})
	require.Empty(t, report.GroupsError)
	for _, p := range report.Problems {
		if p.Group == "" || p.Group == name { // other tests may share the cluster
			require.Contains(t, []health.Kind{health.Unchecked, health.SingleReplica}, p.Kind, p.Message)
		}
	}
	works("Group.Evict", group.Evict(ctx, info.Members[0].ID))
	works("Group.Delete", group.Delete(ctx))

	works("Client.ResizeStatus", errorOf(c.ResizeStatus(ctx))) // none is running
	unsupported("Client.PlanResize", errorOf(c.PlanResize(ctx, resize)))
	unsupported("Client.Resize", c.Resize(ctx, resize))
	unsupported("Client.CancelResize", c.CancelResize(ctx))
	unsupported("Client.PlanDrain", errorOf(c.PlanDrain(ctx, broker, samsa.ResizeConfig{})))
	unsupported("Client.Drain", c.Drain(ctx, broker, samsa.ResizeConfig{}))
	unsupported("Client.Reassign", c.Reassign(ctx, name, 0, resize.Brokers))
	unsupported("Client.CancelReassign", c.CancelReassign(ctx, name, 0))
	unsupported("Client.TransferLeader", c.TransferLeader(ctx, name, 0, broker))
	unsupported("Client.ElectUnclean", errorOf(c.ElectUnclean(ctx, name, 0, broker)))
	rule := samsa.ACL{Principal: "alice", Resource: samsa.ResourceTopic, Name: name, Operation: samsa.ACLRead}
	unsupported("Client.Permissions", errorOf(c.Permissions(ctx)))
	unsupported("Client.CreateACLs", c.CreateACLs(ctx, rule))
	unsupported("Client.DeleteACLs", c.DeleteACLs(ctx, rule))
	grant := samsa.Grant{Principal: "alice", May: samsa.MaySend, Name: name}
	unsupported("Client.Grant", c.Grant(ctx, grant))
	unsupported("Client.Revoke", c.Revoke(ctx, grant))
	unsupported("Client.AddSuperUser", c.AddSuperUser(ctx, "alice"))
	unsupported("Client.RemoveSuperUser", c.RemoveSuperUser(ctx, "alice"))
	unsupported("Client.EnforceACLs", c.EnforceACLs(ctx, true))
	unsupported("Client.AddVoter", c.AddVoter(ctx, broker))
	unsupported("Client.RemoveVoter", c.RemoveVoter(ctx, broker))
	unsupported("Client.RemoveBroker", c.RemoveBroker(ctx, broker))
	unsupported("Client.FinalizeUpgrade", c.FinalizeUpgrade(ctx))
	unsupported("Client.BrokerStatus", errorOf(c.BrokerStatus(ctx, broker)))

	works("Client.DeleteTopic", c.DeleteTopic(ctx, name))
	works("Client.Close", c.Close())
	for _, handle := range []any{c, topic, part, group} {
		typ := reflect.TypeOf(handle)
		for m := range typ.Methods() {
			require.True(t, listed[typ.Elem().Name()+"."+m.Name], "call %s.%s here: on Kafka, it must work or return ErrUnsupported", typ.Elem().Name(), m.Name)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func firstError(records iter.Seq2[samsa.Record, error]) error {
	for _, err := range records {
		return err
	}
	return errors.New("no record")
}
