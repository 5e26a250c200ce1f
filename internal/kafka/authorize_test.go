package kafka

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The differential test compares each request's ACLs with Kafka's. These tests cover the behavior for which
// Kafka has no equivalent.

// grants returns ACLs for the client of a wireFixture.
func grants(permissions ...permission) (entries []acl.Entry) {
	for _, p := range permissions {
		entries = append(entries, acl.Entry{Principal: acl.Anonymous, Host: acl.Wildcard, Operation: p.op, Resource: p.resource})
	}
	return entries
}

func (f *wireFixture) changeACLs(change acl.Change) {
	f.t.Helper()
	require.NoError(f.t, unexported.Router(f.Broker(f.leader).Client()).ACLs().Change(f.t.Context(), change))
	synctest.Wait()
}

// enforce grants the permissions, and switches enforcement on. The user "gateway" is a super user.
func (f *wireFixture) enforce(permissions ...permission) {
	f.t.Helper()
	f.changeACLs(acl.Change{Create: grants(permissions...), AddSuperUsers: []string{"User:gateway"}, Enforce: new(true)})
}

func (f *wireFixture) roundTrip(req kmsg.Request) kmsg.Response {
	f.t.Helper()
	f.send(req)
	return f.receive()
}

func (f *wireFixture) produceTo(topic string) kmsg.ProduceResponseTopicPartition {
	f.t.Helper()
	req := produceRequest(-1, 0, batchOf("value"))
	req.Topics[0].Topic = topic
	f.send(req)
	return f.receiveProduce()
}

func denyTopic(name string) func(samsa.Request) error {
	return func(r samsa.Request) error {
		if r.Topic == name {
			return errors.New("denied")
		}
		return nil
	}
}

func TestACLsAndAuthorizeMustBothAllow(t *testing.T) {
	for _, dialled := range []bool{false, true} {
		withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
			require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "b"}))
			cfg := Config{Authorize: denyTopic("b")}
			if dialled {
				var err error
				cfg.Client, err = f.DialAs(t.Context(), "gateway")
				require.NoError(t, err)
			}
			f.connect(cfg, memoryBudgetBytes)
			require.Zero(t, f.produceTo("a").ErrorCode)

			f.enforce(onTopic(acl.Write, "b"))
			require.Equal(t, new(`User:ANONYMOUS lacks the permission Write on topic "a"`), f.produceTo("a").ErrorMessage)
			require.Equal(t, errcode.TopicAuthorizationFailed, f.produceTo("b").ErrorCode)
			f.expectLogEnd(2)

			f.enforce(onTopic(acl.Write, "a"))
			require.Zero(t, f.produceTo("a").ErrorCode)
			operations := make(map[string]int32)
			for _, topic := range f.roundTrip(&kmsg.MetadataRequest{Version: 8, IncludeTopicAuthorizedOperations: true}).(*kmsg.MetadataResponse).Topics {
				operations[*topic.Topic] = topic.AuthorizedOperations
			}
			require.Equal(t, map[string]int32{"a": 1<<acl.Write | 1<<acl.Describe, "b": 0}, operations)

			f.changeACLs(acl.Change{Delete: grants(onTopic(acl.Write, "a")), Enforce: new(false)})
			require.Zero(t, f.produceTo("a").ErrorCode)
		})
	}
}

func TestListenerThatCannotReadACLsClosesConnections(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		var logged strings.Builder
		f.connect(Config{Client: f.Client(), Logger: slog.New(slog.NewTextHandler(&logged, nil))}, memoryBudgetBytes)
		f.enforce(onTopic(acl.Write, "a"))
		f.send(produceRequest(-1, 0, batchOf("value")))
		_, err := f.socket.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Contains(t, logged.String(), "lacks the permission Describe on the cluster")
		f.expectLogEnd(1)
	})
}

func TestWriteToSchedulerTopicNeedsWriteOnItsTarget(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		commands := topics.JobCommandTopic("a")
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: commands}))
		f.enforce(onTopic(acl.Write, commands))
		require.Equal(t, new(`User:ANONYMOUS lacks the permission Write on topic "a"`), f.produceTo(commands).ErrorMessage)
		f.enforce(onTopic(acl.Write, "a"))
		require.Zero(t, f.produceTo(commands).ErrorCode)
		f.connect(Config{Authorize: denyTopic("a")}, memoryBudgetBytes)
		require.Equal(t, errcode.TopicAuthorizationFailed, f.produceTo(commands).ErrorCode)
	})
}

func TestRevocationAppliesToOpenFetchSession(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.enforce(onTopic(acl.Read, "a"))
		var session int32
		fetch := func(epoch int32) kmsg.FetchResponseTopicPartition {
			resp := f.roundTrip(&kmsg.FetchRequest{Version: 7, MaxBytes: 1 << 20, SessionID: session, SessionEpoch: epoch, Topics: []kmsg.FetchRequestTopic{
				{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}},
			}}).(*kmsg.FetchResponse)
			session = resp.SessionID
			require.NotZero(t, session)
			return resp.Topics[0].Partitions[0]
		}
		require.NotEmpty(t, fetch(0).RecordBatches)
		require.NotEmpty(t, fetch(1).RecordBatches)
		f.changeACLs(acl.Change{Delete: grants(onTopic(acl.Read, "a"))})
		denied := fetch(2)
		require.Equal(t, errcode.TopicAuthorizationFailed, denied.ErrorCode)
		require.Empty(t, denied.RecordBatches)
	})
}

func TestGeneratedTransactionalIDsAreListedOnlyWithDescribeOnCluster(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.enforce(onTransaction(acl.Write, acl.Wildcard))
		for _, name := range []string{"named", txn.RandomNamePrefix + "x"} {
			f.roundTrip(&kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 60_000})
		}
		list := func() []kmsg.ListTransactionsResponseTransactionState {
			return f.roundTrip(new(kmsg.ListTransactionsRequest)).(*kmsg.ListTransactionsResponse).TransactionStates
		}
		require.Len(t, list(), 1)
		require.Equal(t, "named", list()[0].TransactionalID)
		f.enforce(onCluster(acl.Describe))
		require.Len(t, list(), 2)
	})
}

func TestDenialLogAndMessagesAreBounded(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		var logged strings.Builder
		f.connect(Config{Logger: slog.New(slog.NewTextHandler(&logged, nil))}, memoryBudgetBytes)
		lines := func() int { return strings.Count(logged.String(), "Kafka request denied") }
		f.enforce()
		f.roundTrip(&kmsg.MetadataRequest{Version: 8})
		require.Zero(t, lines(), "filtering a listing is not a denial")
		f.produceTo("a")
		f.produceTo("a")
		require.Equal(t, 1, lines())
		require.Contains(t, logged.String(), `User:ANONYMOUS lacks the permission Write on topic \"a\"`)

		many := &kmsg.ProduceRequest{Version: 8, Acks: -1}
		for i := range 2 * maxDenialMessages {
			many.Topics = append(many.Topics, kmsg.ProduceRequestTopic{Topic: fmt.Sprint(i), Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)})
		}
		for i, topic := range f.roundTrip(many).(*kmsg.ProduceResponse).Topics {
			require.Equal(t, errcode.TopicAuthorizationFailed, topic.Partitions[0].ErrorCode)
			require.Equal(t, i < maxDenialMessages, topic.Partitions[0].ErrorMessage != nil)
		}
		require.Equal(t, maxLoggedDenials, lines())

		time.Sleep(denialLogInterval)
		require.NotNil(t, f.produceTo("a").ErrorMessage)
		require.Equal(t, maxLoggedDenials+1, lines())
	})
}

func TestAllowedRequestAllocatesNothingForACLs(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		c := &conn{listener: f.listener}
		check := func() {
			if c.loadPolicy(t.Context(), kmsg.Produce) != nil || c.authorize(onTopic(acl.Write, "a")) != 0 {
				t.Error("the request is denied")
			}
		}
		require.Zero(t, testing.AllocsPerRun(1000, check))
		f.enforce(onTopic(acl.Write, "a"))
		require.Zero(t, testing.AllocsPerRun(1000, check))
	})
}

func TestACLRequestsWorkWithoutEnforcement(t *testing.T) {
	const anyValue = 1
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		create := func(permission kmsg.ACLPermissionType) int16 {
			return f.roundTrip(&kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "a", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: acl.AnyUser, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: permission,
			}}}).(*kmsg.CreateACLsResponse).Results[0].ErrorCode
		}
		describe := func() *kmsg.DescribeACLsResponse {
			req := &kmsg.DescribeACLsRequest{Version: 1, ResourceType: anyValue, ResourcePatternType: anyValue, Operation: anyValue, PermissionType: anyValue}
			return f.roundTrip(req).(*kmsg.DescribeACLsResponse)
		}
		deleteAll := func(filters int) int16 {
			all := []kmsg.DeleteACLsRequestFilter{{ResourceType: anyValue, ResourcePatternType: anyValue, Operation: anyValue, PermissionType: anyValue}}
			return f.roundTrip(&kmsg.DeleteACLsRequest{Version: 1, Filters: slices.Repeat(all, filters)}).(*kmsg.DeleteACLsResponse).Results[0].ErrorCode
		}
		require.Equal(t, errcode.SecurityDisabled, create(kmsg.ACLPermissionTypeDeny))
		require.Zero(t, create(kmsg.ACLPermissionTypeAllow))
		require.Zero(t, f.produceTo("a").ErrorCode)
		require.Equal(t, errcode.InvalidRequest, deleteAll(maxDeletedACLs+1))
		require.Len(t, describe().Resources, 1)
		require.Zero(t, deleteAll(1))
		require.Empty(t, describe().Resources)

		f.connect(Config{Authorize: denyTopic("")}, memoryBudgetBytes)
		for _, code := range []int16{create(kmsg.ACLPermissionTypeAllow), describe().ErrorCode, deleteAll(1)} {
			require.Equal(t, errcode.ClusterAuthorizationFailed, code)
		}
	})
}

func TestWildcardReadsSchedulerTopicOnlyWithItsTarget(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		jobs := topics.JobTableTopic("a")
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: jobs}))
		fetch := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{
			Topic: jobs, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}},
		}}}
		f.enforce(onTopic(acl.Read, acl.Wildcard))
		f.expect(fetch)
		denial := grants(onTopic(acl.Read, "a"))
		denial[0].Deny = true
		f.changeACLs(acl.Change{Create: denial})
		f.expect(fetch, errcode.TopicAuthorizationFailed)
		f.enforce(onTopic(acl.Read, jobs))
		f.expect(fetch)
	})
}

func TestPrincipalWithDenialFetchesDeadLettersOnlyByName(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		dead := topics.DeadLetterTopic("pay")
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: dead}))
		fetch := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{
			Topic: dead, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}},
		}}}
		f.enforce(onTopic(acl.Read, acl.Wildcard))
		f.expect(fetch)
		denial := grants(onTopic(acl.Read, "a"))
		denial[0].Deny = true
		f.changeACLs(acl.Change{Create: denial})
		f.expect(fetch, errcode.TopicAuthorizationFailed)
		f.enforce(onTopic(acl.Read, dead))
		f.expect(fetch)
	})
}
