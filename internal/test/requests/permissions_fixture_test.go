package requests

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// A aclFixture is a cluster that enforces ACLs, with the topics "rides" and "wages".
type aclFixture struct {
	*samsatest.Cluster
	t           *testing.T
	ctx         context.Context
	root, alice *samsa.Client // a super user, and a user without ACLs
}

func newACLFixture(t *testing.T, cfg samsatest.Config) *aclFixture {
	cfg.Topics = append(cfg.Topics, samsa.TopicConfig{Name: "rides"}, samsa.TopicConfig{Name: "wages", Compact: true})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	f := &aclFixture{Cluster: samsatest.SetupConfig(t, cfg), t: t, ctx: ctx}
	f.root = f.dial("root")
	require.NoError(t, f.root.AddSuperUser(ctx, "root"))
	require.NoError(t, f.root.EnforceACLs(ctx, true))
	f.alice = f.dial("alice")
	return f
}

// withACLFixture runs a test with one broker in virtual time.
func withACLFixture(t *testing.T, test func(*testing.T, *aclFixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, newACLFixture(t, samsatest.Config{Brokers: 1})) })
}

func (f *aclFixture) dial(name string) *samsa.Client {
	client, err := f.DialAs(f.ctx, name)
	require.NoError(f.t, err)
	return client
}

func onTopic(op samsa.ACLOperation, name string) samsa.ACL {
	return aclOn(samsa.ResourceTopic, op, name)
}
func onGroup(op samsa.ACLOperation, name string) samsa.ACL {
	return aclOn(samsa.ResourceGroup, op, name)
}

func aclOn(resource samsa.ResourceType, op samsa.ACLOperation, name string) samsa.ACL {
	return samsa.ACL{Principal: "alice", Resource: resource, Name: name, Operation: op}
}

func prefixed(a samsa.ACL) samsa.ACL { a.Prefixed = true; return a }

func (f *aclFixture) grant(acls ...samsa.ACL) {
	require.NoError(f.t, f.root.CreateACLs(f.ctx, acls...))
}
func (f *aclFixture) revoke(acls ...samsa.ACL) {
	require.NoError(f.t, f.root.DeleteACLs(f.ctx, acls...))
}

// requireDenied checks that err is a definite denial that names the missing ACL.
func (f *aclFixture) requireDenied(err error, missing samsa.ACL) {
	f.t.Helper()
	require.ErrorIs(f.t, err, samsa.ErrDenied)
	require.NotErrorIs(f.t, err, samsa.ErrOutcomeUnknown)
	require.Regexp(f.t, "(?i)not allowed by the ACLs: User:alice lacks the permission "+strings.ReplaceAll(string(missing.Operation), "-", "")+" on .*"+missing.Name, err.Error())
}

func record(topic, value string) samsa.Record {
	return samsa.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}
}

func (f *aclFixture) send(client *samsa.Client, topic, value string) error {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f.t, err)
	_, err = producer.Send(f.ctx, record(topic, value))
	return errors.Join(err, producer.Close())
}

func (f *aclFixture) seed(topic, value string) { require.NoError(f.t, f.send(f.root, topic, value)) }

func (f *aclFixture) consumer(client *samsa.Client, cfg samsa.ConsumerConfig) *samsa.Consumer {
	cfg.AllPartitions = cfg.Group == ""
	consumer, err := client.NewConsumer(cfg)
	require.NoError(f.t, err)
	return consumer
}

// next returns the next record, and ignores denials before it.
func (f *aclFixture) next(consumer *samsa.Consumer) samsa.Record {
	f.t.Helper()
	for {
		if recs, err := consumer.Poll(f.ctx, 1); !errors.Is(err, samsa.ErrDenied) {
			require.NoError(f.t, err)
			return recs[0]
		}
	}
}

// pollError returns the error of a poll of a few seconds.
func (f *aclFixture) pollError(consumer *samsa.Consumer) error {
	ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
	defer cancel()
	_, err := consumer.Poll(ctx, 1)
	return err
}

func (f *aclFixture) transactor(client *samsa.Client, id string) *samsa.Transactor {
	transactor, err := client.NewTransactor(samsa.TransactorConfig{ID: id})
	require.NoError(f.t, err)
	return transactor
}
