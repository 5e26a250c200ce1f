package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// TestKeptTopicsOnKafka takes five minutes, because the trimmer's rounds are a minute apart.
func TestKeptTopicsOnKafka(t *testing.T) {
	if os.Getenv("SAMSA_TESTS") != "full" {
		t.Skip("needs SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	broker := realkafka.Start(ctx, t, realkafka.Config{Properties: []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	}}).Brokers[0]
	login := kgo.SASL(scram.Auth{User: realkafka.User, Pass: realkafka.Password}.AsSha256Mechanism())
	k := newKeptTest(ctx, t, endpoint{addrs: []string{broker.Addr}}, endpoint{[]string{broker.SASLAddr}, []kgo.Opt{login}})
	k.addTopic("jobs-streams", 0)
	k.startStreamsMember("streams", "jobs-streams")
	k.startStreamsMember("wage-streams", "payroll")

	for _, command := range k.awaitDenials() {
		command = strings.NewReplacer("BROKER", broker.Addr, "PRINCIPAL", "User:"+realkafka.User, "'", "").Replace(command)
		tool, err := realkafka.Java(ctx, append([]string{"org.apache.kafka.tools.AclCommand"}, strings.Fields(command)...)...)
		require.NoError(t, err)
		out, err := tool.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	// Unlike kfake, Kafka now lists the group that it denies by name.
	k.await("the denial of a listed group", func() bool {
		_, err := unexported.Router(k.user).Groups().FindOtherReaders(ctx, "work", []string{"jobs-audited"})
		return strings.Contains(fmt.Sprint(err), `group "audit": not allowed by the ACLs: the Kafka user lacks the permission Describe on the group`)
	})
	k.awaitDeletion()

	info, err := k.admin.Group("streams").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Members, 1)
	require.Equal(t, []samsa.TopicPartition{{Topic: "jobs-streams"}}, info.Members[0].Assigned)
}

func TestKeptTopicsOnFakeBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		network := new(kfake.VirtualNetwork)
		fake, addrs := startFakeKafka(t, kfake.Ports(9092), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.Superuser("PLAIN", "admin", "secret"), kfake.User("PLAIN", realkafka.User, "secret"))
		as := func(user string) endpoint {
			return endpoint{addrs, []kgo.Opt{kgo.Dialer(network.DialContext), kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism())}}
		}
		k := newKeptTest(ctx, t, as("admin"), as(realkafka.User))
		// Unlike Kafka, kfake hides only the members of share groups.
		fake.ControlKey(kmsg.ConsumerGroupDescribe.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			name := r.(*kmsg.ConsumerGroupDescribeRequest).Groups[0]
			resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
			resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: name, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
			return resp, nil, name == "running-wages" || name == "mixed"
		})
		k.awaitDenials()
		k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "jobs-*")
		k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "jobs-*")
		k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
		k.awaitDeletion()
	})
}

// An endpoint has the addresses and the login of one user.
type endpoint struct {
	addrs   []string
	options []kgo.Opt
}

// A keptTest has kept topics of ten records, which the group "work" has handled. Each has another
// kind of reader too. The App's user may not describe the topic "payroll".
type keptTest struct {
	*testing.T
	ctx         context.Context
	superUser   endpoint
	admin, user *samsa.Client
	raw         *kgo.Client
	wantStarts  map[string]samsa.Offset // by kept topic
}

func newKeptTest(ctx context.Context, t *testing.T, superUser, user endpoint) *keptTest {
	k := &keptTest{T: t, ctx: ctx, superUser: superUser, wantStarts: make(map[string]samsa.Offset)}
	k.admin = k.dial(superUser)
	k.raw = k.newKafkaClient()
	k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "jobs-*")
	k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, "jobs-*")
	k.createACL(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "*")
	k.createACL(kmsg.ACLPermissionTypeDeny, kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, "audit")

	k.fillTopic("payroll")
	k.commit("stopped-wages", "payroll", 1)
	k.startMember("running-wages", "payroll")
	k.startShareMember("shared-wages", "payroll")
	k.addTopic("jobs-alone", 10)

	k.addTopic("jobs-audited", 2)
	k.commit("audit", "jobs-audited", 2)

	k.addTopic("jobs-mixed", 3)
	k.commit("mixed", "jobs-mixed", 3)
	k.startMember("mixed", "jobs-mixed", "payroll")

	k.addTopic("jobs-shared", 4)
	k.setShareOffset("shared", "jobs-shared", 4)

	k.addTopic("jobs-shared-mixed", 5)
	k.setShareOffset("shared-mixed", "jobs-shared-mixed", 5)
	k.startShareMember("shared-mixed", "jobs-shared-mixed", "payroll")

	k.user = k.dial(user)
	return k
}

// awaitDenials starts the App, which may not describe the cluster yet, and waits for its warnings.
// It returns the arguments of the commands that they recommend.
func (k *keptTest) awaitDenials() (commands []string) {
	var logs lockedBuffer
	app, err := service.Open(k.ctx, service.Config{Client: k.user, Logger: slog.New(slog.NewTextHandler(&logs, nil))})
	require.NoError(k, err)
	k.Cleanup(func() { require.NoError(k, app.Close()) })
	for topic := range k.wantStarts {
		require.NoError(k, service.JSON[int](topic, nil).KeepUntilHandled("work").Send(k.ctx, app, 1))
	}
	k.await("a warning for each topic", func() bool {
		return strings.Count(logs.String(), "the Kafka user lacks the permission Describe on the cluster") == len(k.wantStarts)
	})
	require.NotContains(k, logs.String(), "samsa acl")
	for topic, start := range k.starts() {
		require.Zero(k, start, topic)
	}
	for _, match := range regexp.MustCompile("`kafka-acls.sh (.*?)`").FindAllStringSubmatch(logs.String(), -1) {
		commands = append(commands, match[1])
	}
	slices.Sort(commands)
	commands = slices.Compact(commands)
	require.Len(k, commands, 1+len(k.wantStarts))
	return commands
}

// awaitDeletion stops denying the group "audit", and waits until the handled records are gone.
func (k *keptTest) awaitDeletion() {
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType = kmsg.ACLResourceTypeAny
	filter.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	filter.Operation = kmsg.ACLOperationAny
	filter.PermissionType = kmsg.ACLPermissionTypeDeny
	_, err := k.raw.Request(k.ctx, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{filter}})
	require.NoError(k, err)
	k.await("the deletion", func() bool {
		starts := k.starts()
		for topic, want := range k.wantStarts {
			if want > 0 && starts[topic] == 0 {
				return false
			}
		}
		return true
	})
	require.Equal(k, k.wantStarts, k.starts())

	for _, name := range []string{"running-wages", "shared-wages", "mixed", "shared-mixed"} {
		_, err := k.user.Group(name).Info(k.ctx)
		require.ErrorIs(k, err, samsa.ErrDenied, "Kafka hides the members of %s", name)
	}
	topics := slices.Sorted(maps.Keys(k.wantStarts))
	readers, err := unexported.Router(k.user).Groups().FindOtherReaders(k.ctx, "work", topics)
	require.NoError(k, err)
	for i, topic := range topics {
		require.Equal(k, topic != "jobs-alone", readers[i].Found, topic)
	}
}

func (k *keptTest) await(event string, happened func() bool) {
	for deadline := time.Now().Add(5 * time.Minute); !happened(); time.Sleep(time.Second) {
		require.True(k, time.Now().Before(deadline), "still waiting for %s", event)
	}
}

func (k *keptTest) starts() map[string]samsa.Offset {
	starts := make(map[string]samsa.Offset)
	for topic := range k.wantStarts {
		info, err := k.admin.Topic(topic).Partition(0).Info(k.ctx)
		require.NoError(k, err)
		starts[topic] = info.Start
	}
	return starts
}

func (k *keptTest) dial(e endpoint) *samsa.Client {
	client, err := samsa.Dial(k.ctx, samsa.DialConfig{Addrs: e.addrs, Transport: &Kafka{AcceptWeaker: true, Options: e.options}})
	require.NoError(k, err)
	k.Cleanup(func() { require.NoError(k, client.Close()) })
	return client
}

func (k *keptTest) newKafkaClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(k.superUser.options, options, []kgo.Opt{kgo.SeedBrokers(k.superUser.addrs...)})...)
	require.NoError(k, err)
	k.Cleanup(client.Close)
	return client
}

// createACL adds an ACL for the App's user. A name that ends in "-*" is a prefix.
func (k *keptTest) createACL(permission kmsg.ACLPermissionType, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	creation := kmsg.CreateACLsRequestCreation{
		Principal: "User:" + realkafka.User, Host: "*", PermissionType: permission, Operation: op,
		ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
	}
	if strings.HasSuffix(name, "-*") {
		creation.ResourceName = strings.TrimSuffix(name, "*")
		creation.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{creation}}
	resp, err := req.RequestWith(k.ctx, k.raw)
	require.NoError(k, err)
	require.Zero(k, resp.Results[0].ErrorCode)
}

func (k *keptTest) fillTopic(topic string) {
	require.NoError(k, k.admin.CreateTopic(k.ctx, samsa.TopicConfig{Name: topic, Partitions: 1, Retention: -1, RetentionBytes: -1}))
	producer, err := k.admin.NewProducer(samsa.ProducerConfig{})
	require.NoError(k, err)
	_, err = producer.SendAll(k.ctx, slices.Repeat([]samsa.Record{{Topic: topic, Value: []byte("1")}}, 10))
	require.NoError(k, err)
	require.NoError(k, producer.Close())
}

func (k *keptTest) addTopic(topic string, wantStart samsa.Offset) {
	k.fillTopic(topic)
	k.commit("work", topic, 10)
	k.wantStarts[topic] = wantStart
}

func (k *keptTest) commit(group, topic string, offset samsa.Offset) {
	require.NoError(k, k.admin.Group(group).Commit(k.ctx, samsa.Position{Topic: topic, Offset: offset}))
}

// startMember starts a member that never commits.
func (k *keptTest) startMember(group string, topics ...string) {
	consumer, err := k.admin.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: topics, Manual: true})
	require.NoError(k, err)
	k.Cleanup(func() { require.NoError(k, consumer.Close()) })
	_, err = consumer.Poll(k.ctx, 1)
	require.NoError(k, err)
}

// startShareMember starts a member that never accepts a record.
func (k *keptTest) startShareMember(group string, topics ...string) {
	k.newKafkaClient(kgo.ShareGroup(group), kgo.ConsumeTopics(topics...))
	k.await("the assignment of "+group, func() bool {
		info, _ := k.admin.Group(group).Info(k.ctx)
		return len(info.Members) == 1 && len(info.Members[0].Assigned) == len(topics)
	})
}

func (k *keptTest) setShareOffset(group, topic string, offset int64) {
	require.NoError(k, alterShareOffset(k.ctx, k.raw, group, topic, offset))
}

// startStreamsMember starts a member of a Streams group that only sends heartbeats.
func (k *keptTest) startStreamsMember(group, topic string) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group = group
	req.MemberID = "member"
	req.ProcessID = new("process")
	req.RebalanceTimeoutMillis = 60_000
	req.ActiveTasks = []kmsg.TaskIDs{}
	req.StandbyTasks = []kmsg.TaskIDs{}
	req.WarmupTasks = []kmsg.TaskIDs{}
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
	}
	heartbeat := func() error {
		resp, err := req.RequestWith(k.ctx, k.raw.Broker(1)) // franz-go cannot route this request
		if err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return errors.New(errorText(resp.ErrorCode, resp.ErrorMessage))
		}
		req.MemberEpoch = resp.MemberEpoch
		req.Topology = nil
		return nil
	}
	require.NoError(k, heartbeat())
	info, err := k.admin.Group(group).Info(k.ctx)
	require.NoError(k, err)
	require.Len(k, info.Members, 1)
	var heartbeats sync.WaitGroup
	k.Cleanup(heartbeats.Wait)
	heartbeats.Go(func() {
		for ; k.ctx.Err() == nil; time.Sleep(time.Second) {
			_ = heartbeat() // the test checks at its end that the member is still there
		}
	})
}

// A lockedBuffer collects a log that the test reads meanwhile.
type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
