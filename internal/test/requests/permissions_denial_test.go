package requests

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestDenialIsQuickAndNamesTheMissingACL(t *testing.T) {
	read, write := onTopic(samsa.ACLRead, "rides"), onTopic(samsa.ACLWrite, "rides")
	consume := func(cfg samsa.ConsumerConfig) func(*aclFixture) error {
		return func(f *aclFixture) error {
			consumer := f.consumer(f.alice, cfg)
			return errors.Join(f.pollError(consumer), consumer.Close())
		}
	}
	transact := func(id string) func(*aclFixture) error {
		return func(f *aclFixture) error {
			transactor, err := f.alice.NewTransactor(samsa.TransactorConfig{ID: id})
			if err != nil {
				return err
			}
			defer transactor.Close()
			return transactor.Do(f.ctx, func(tx *samsa.Tx) error { return tx.Send(record("rides", "v")) })
		}
	}
	type needs = []samsa.ACL
	for name, c := range map[string]struct {
		needs needs
		call  func(*aclFixture) error
	}{
		"send": {needs{write}, func(f *aclFixture) error { return f.send(f.alice, "rides", "v") }},
		"send if": {needs{write}, func(f *aclFixture) error {
			producer, _ := f.alice.NewProducer(samsa.ProducerConfig{})
			return errorOf(producer.SendIf(f.ctx, samsa.PartitionEnd{Topic: "rides", Offset: 1}, []samsa.Record{record("rides", "v")}))
		}},
		"send if unchanged": {needs{onTopic(samsa.ACLWrite, "events")}, func(f *aclFixture) error {
			producer, _ := f.alice.NewProducer(samsa.ProducerConfig{})
			return errorOf(producer.SendIfUnchanged(f.ctx, -1, []samsa.Record{{Topic: "events", Key: []byte("k")}}))
		}},
		"history": {needs{onTopic(samsa.ACLRead, "events")}, func(f *aclFixture) (err error) {
			for _, err = range f.alice.Topic("events").History(f.ctx, []byte("k"), 0) {
				break
			}
			return err
		}},
		"read":             {needs{read}, consume(samsa.ConsumerConfig{Topics: []string{"rides"}})},
		"read from a time": {needs{read}, consume(samsa.ConsumerConfig{Topics: []string{"rides"}, Start: samsa.StartAt(time.Unix(1, 0))})},
		"read the offsets": {needs{onTopic(samsa.ACLRead, topics.Offsets)}, consume(samsa.ConsumerConfig{Topics: []string{topics.Offsets}})},
		"join":             {needs{read, onGroup(samsa.ACLRead, "new")}, consume(samsa.ConsumerConfig{Group: "new", Topics: []string{"rides"}})},
		"named ID":         {needs{write, aclOn(samsa.ResourceTransactionalID, samsa.ACLWrite, "pay")}, transact("pay")},
		"generated ID":     {needs{write, prefixed(aclOn(samsa.ResourceTransactionalID, samsa.ACLWrite, txn.RandomNamePrefix))}, transact("")},
		"describe group":   {needs{onGroup(samsa.ACLDescribe, "old")}, func(f *aclFixture) error { return errorOf(f.alice.Group("old").Info(f.ctx)) }},
		"delete group":     {needs{onGroup(samsa.ACLDelete, "old")}, func(f *aclFixture) error { return f.alice.Group("old").Delete(f.ctx) }},
		"create":           {needs{onTopic(samsa.ACLCreate, "new")}, func(f *aclFixture) error { return f.alice.CreateTopic(f.ctx, samsa.TopicConfig{Name: "new"}) }},
		"ensure": {needs{onTopic(samsa.ACLCreate, "wages")}, func(f *aclFixture) error {
			return f.alice.EnsureTopic(f.ctx, samsa.TopicConfig{Name: "wages", Partitions: 2})
		}},
		"add partitions": {needs{onTopic(samsa.ACLAlter, "rides")}, func(f *aclFixture) error { return f.alice.AddPartitions(f.ctx, "rides", 2) }},
		"delete":         {needs{onTopic(samsa.ACLDelete, "rides")}, func(f *aclFixture) error { return f.alice.DeleteTopic(f.ctx, "rides") }},
		"status":         {needs{aclOn(samsa.ResourceCluster, samsa.ACLDescribe, "")}, func(f *aclFixture) error { return errorOf(f.alice.BrokerStatus(f.ctx, 1)) }},
		"list ACLs":      {needs{aclOn(samsa.ResourceCluster, samsa.ACLDescribe, "")}, func(f *aclFixture) error { return errorOf(f.alice.Permissions(f.ctx)) }},
	} {
		for _, visible := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/visible=%v", name, visible), func(t *testing.T) {
				withACLFixture(t, func(t *testing.T, f *aclFixture) {
					f.seed("rides", "v")
					require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: "events", KeyHistory: true}))
					require.NoError(t, f.root.Group("old").Reset(f.ctx, samsa.StartLatest, "rides"))
					if f.grant(c.needs...); visible {
						f.grant(onTopic(samsa.ACLDescribe, "rides"), onTopic(samsa.ACLDescribe, "events"))
					}
					for _, missing := range c.needs {
						f.revoke(missing)
						f.alice = f.dial("alice")
						start := time.Now()
						f.requireDenied(c.call(f), missing)
						require.Less(t, time.Since(start), time.Second)
						f.grant(missing)
					}
					require.NoError(t, c.call(f))
				})
			})
		}
	}
}

func TestDenialDoesNotRevealWhetherATopicExists(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		for _, name := range []string{"rides", "none"} {
			f.requireDenied(errorOf(f.alice.Topic(name).Info(f.ctx)), onTopic(samsa.ACLDescribe, name))
		}
		f.grant(onTopic(samsa.ACLDescribe, "none"))
		require.ErrorIs(t, errorOf(f.alice.Topic("none").Info(f.ctx)), samsa.ErrUnknownTopic)
	})
}

func TestHostOfAnACLIsMatchedOverTCP(t *testing.T) {
	f := newACLFixture(t, samsatest.Config{Brokers: 1, TCP: true})
	write := onTopic(samsa.ACLWrite, "rides")
	write.Principal, write.Host = "*", "127.0.0.2"
	f.grant(write)
	f.requireDenied(f.send(f.alice, "rides", "v"), write)
	write.Host = "127.0.0.1"
	f.grant(write)
	require.NoError(t, f.send(f.alice, "rides", "v"))
	require.NoError(t, f.send(f.Client(), "rides", "v"))
}
