package scenario

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// allowList is an authorizer that permits only the listed requests and records every request that
// it checks.
type allowList struct {
	mu              sync.Mutex
	allowed         []samsa.Request
	checkedRequests []samsa.Request
}

func (r *allowList) authorize(q samsa.Request) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkedRequests = append(r.checkedRequests, q)
	if !slices.ContainsFunc(r.allowed, func(a samsa.Request) bool {
		return a.Operation == q.Operation && a.Topic == q.Topic && a.Group == q.Group
	}) {
		return errors.New("not on the list")
	}
	return nil
}

func (r *allowList) allow(all ...samsa.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allowed = all
}

func TestAuthorizeChecksEveryOperation(t *testing.T) {
	ctx := testContext(t)
	var rules allowList
	network := transport.NewNetwork()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network, Authorize: rules.authorize})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	own := broker.Client()
	for _, topic := range []string{"rides", "wages"} {
		require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
		require.NoError(t, produceOne(ctx, own, topic))
	}
	require.NoError(t, consumeOne(ctx, own, samsa.ConsumerConfig{Group: "old", Topics: []string{"rides"}}))
	require.Empty(t, rules.checkedRequests, "the embedded client bypasses authorization")

	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	rides := client.Topic("rides").Partition(0)
	on := func(op samsa.Operation, topic string) samsa.Request {
		return samsa.Request{Operation: op, Topic: topic}
	}
	ofGroup := func(op samsa.Operation, group string) samsa.Request {
		return samsa.Request{Operation: op, Group: group}
	}

	for _, c := range []struct {
		what  string
		call  func(context.Context) error
		needs []samsa.Request
	}{
		{"send", func(ctx context.Context) error { return produceOne(ctx, client, "rides") }, []samsa.Request{on(samsa.OpWrite, "rides")}},
		{"read", func(ctx context.Context) error {
			return consumeOne(ctx, client, samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "rides"}}})
		}, []samsa.Request{on(samsa.OpRead, "rides")}},
		{"read from a timestamp", func(ctx context.Context) error {
			cfg := samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "rides"}}, Start: samsa.StartAt(time.Unix(1, 0))}
			return consumeOne(ctx, client, cfg)
		}, []samsa.Request{on(samsa.OpRead, "rides")}},
		{"read in a group", func(ctx context.Context) error {
			return consumeOne(ctx, client, samsa.ConsumerConfig{Group: "new", Topics: []string{"rides"}})
		}, []samsa.Request{ofGroup(samsa.OpJoin, "new"), on(samsa.OpRead, "rides")}},
		{"partition", func(ctx context.Context) error { _, err := rides.Info(ctx); return err }, []samsa.Request{on(samsa.OpDescribe, "rides")}},
		{"partition with read permission", func(ctx context.Context) error { _, err := rides.Info(ctx); return err }, []samsa.Request{on(samsa.OpRead, "rides")}},
		{"offset", func(ctx context.Context) error { _, err := rides.OffsetAt(ctx, time.Now()); return err }, []samsa.Request{on(samsa.OpDescribe, "rides")}},
		{"group", func(ctx context.Context) error { _, err := client.Group("old").Info(ctx); return err },
			[]samsa.Request{ofGroup(samsa.OpDescribe, "old"), on(samsa.OpDescribe, "rides")}},
		{"groups", func(ctx context.Context) error { _, err := client.Groups(ctx); return err }, []samsa.Request{on(samsa.OpDescribe, "")}},
		{"create", func(ctx context.Context) error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: "new"}) }, []samsa.Request{on(samsa.OpCreate, "new")}},
		{"alter", func(ctx context.Context) error {
			return client.AlterTopic(ctx, samsa.TopicConfig{Name: "rides", Retention: time.Hour})
		}, []samsa.Request{on(samsa.OpAlter, "rides")}},
		{"add partitions", func(ctx context.Context) error { return client.AddPartitions(ctx, "wages", 2) }, []samsa.Request{on(samsa.OpAlter, "wages")}},
		{"transfer", func(ctx context.Context) error { return client.TransferLeader(ctx, "rides", 0, 1) }, []samsa.Request{on(samsa.OpOperate, "rides")}},
		{"reassign", func(ctx context.Context) error { return client.Reassign(ctx, "rides", 0, brokerIDs(1)) }, []samsa.Request{on(samsa.OpOperate, "rides")}},
		{"add a voter", func(ctx context.Context) error { return client.AddVoter(ctx, 1) }, []samsa.Request{on(samsa.OpOperate, "")}},
		{"delete records", func(ctx context.Context) error { _, err := rides.DeleteBefore(ctx, 1); return err }, []samsa.Request{on(samsa.OpDelete, "rides")}},
		{"delete", func(ctx context.Context) error { return client.DeleteTopic(ctx, "rides") }, []samsa.Request{on(samsa.OpDelete, "rides")}},
	} {
		t.Run(c.what, func(t *testing.T) {
			for missing := range c.needs {
				rules.allow(slices.Delete(slices.Clone(c.needs), missing, missing+1)...)
				require.ErrorIs(t, c.call(testContext(t)), samsa.ErrDenied, "without %v", c.needs[missing])
			}
			rules.allow(c.needs...)
			require.NoError(t, c.call(testContext(t)))
		})
	}
}

// produceOne sends one record to topic with a temporary producer.
func produceOne(ctx context.Context, client *samsa.Client, topic string) error {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	_, err = producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte("v")})
	return errors.Join(err, producer.Close())
}

// consumeOne reads one record with a temporary consumer.
func consumeOne(ctx context.Context, client *samsa.Client, cfg samsa.ConsumerConfig) error {
	consumer, err := client.NewConsumer(cfg)
	if err != nil {
		return err
	}
	_, err = consumer.Poll(ctx, 1)
	return errors.Join(err, consumer.Close())
}

func TestGroupAdminCallsRequirePermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, network, allowed := t.Context(), transport.NewNetwork(), samsa.OpDescribe
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network, Authorize: func(r samsa.Request) error {
			if r.Operation != allowed {
				return errors.New("not on the list")
			}
			return nil
		}})
		require.NoError(t, err)
		defer func() { require.NoError(t, broker.Close()) }()
		produceToTwoPartitions(t, broker.Client(), "orders")
		require.NoError(t, joinAndCommitAll(t, broker.Client(), "mail", "orders").Close())

		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer func() { require.NoError(t, client.Close()) }()
		_, err = client.Group("mail").Positions(ctx, samsa.StartLatest)
		require.NoError(t, err)
		require.ErrorIs(t, client.Group("mail").Reset(ctx, samsa.StartLatest), samsa.ErrDenied)
		require.ErrorIs(t, client.Group("mail").Delete(ctx), samsa.ErrDenied)
		_, err = rangeOffsets(ctx, client.Topic("orders").Partition(0), 0, -1)
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

// A read permission is revoked while the partitions are in a fetch session. The broker must return
// no further records.
func TestRevokedPermissionAppliesToFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var rules allowList
		network := transport.NewNetwork()
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network, Authorize: rules.authorize})
		require.NoError(t, err)
		own := broker.Client()
		require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: "wages", Partitions: partitions}))
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: allPartitions("wages", partitions)})
		require.NoError(t, err)
		rules.allow(samsa.Request{Operation: samsa.OpRead, Topic: "wages"})
		for p := range 2 {
			sendToPartition(ctx, t, own, "wages", p, "v")
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
		}
		synctest.Wait()
		rules.allow()
		sendToPartition(ctx, t, own, "wages", 7, "secret")
		for range 3 {
			_, err = consumer.Poll(ctx, 1)
			require.ErrorIs(t, err, samsa.ErrDenied)
		}
		rules.allow(samsa.Request{Operation: samsa.OpRead, Topic: "wages"})
		recs, err := consumer.Poll(ctx, 1)
		for err != nil { // errors from fetches that were denied earlier
			require.ErrorIs(t, err, samsa.ErrDenied)
			recs, err = consumer.Poll(ctx, 1)
		}
		require.Equal(t, "secret", string(recs[0].Value))
		require.NoError(t, consumer.Close())
		require.NoError(t, client.Close())
		require.NoError(t, broker.Close())
	})
}
