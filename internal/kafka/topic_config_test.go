package kafka

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
)

// A configClient sends config requests to a listener without a network. Its settings have the form
// name=value, and a name without a value is reset.
type configClient struct {
	t      *testing.T
	conn   *conn
	logged bytes.Buffer
}

func newConfigClient(t *testing.T, client *samsa.Client) *configClient {
	c, internals := &configClient{t: t}, unexported.Client(client)
	cfg := Config{Client: client, Logger: slog.New(slog.NewTextHandler(&c.logged, nil))}
	c.conn = &conn{listener: &Listener{cfg: cfg, clientInternals: internals, router: internals.Router, loggedWarnings: map[string]bool{}}}
	c.conn.listener.shareSessions.maxWeight = maxFetchSessionPartitions
	return c
}

func (c *configClient) topic(name string) partition.Topic {
	found, code := c.conn.listener.topicByName(c.t.Context(), name)
	require.Zero(c.t, code)
	return found
}

// change alters a topic, first as a dry run, and expects wantCode both times.
func (c *configClient) change(topic string, replace bool, wantCode int16, settings ...string) samsa.TopicConfig {
	c.t.Helper()
	change := configChange{configResource: configResource{kmsg.ConfigResourceTypeTopic, topic}, replace: replace}
	for _, s := range settings {
		if name, value, set := strings.Cut(s, "="); set {
			change.ops = append(change.ops, setOrDeleteOp(name, &value))
		} else {
			change.ops = append(change.ops, setOrDeleteOp(name, nil))
		}
	}
	for _, validateOnly := range []bool{true, false} {
		changes := []configChange{change}
		c.conn.applyConfigChanges(c.t.Context(), changes, validateOnly)
		require.Equal(c.t, wantCode, changes[0].code, errorMessageText(changes[0].text))
	}
	return c.topic(topic).Config
}

func (c *configClient) alter(topic string, settings ...string) samsa.TopicConfig {
	c.t.Helper()
	return c.change(topic, false, 0, settings...)
}

// described returns the configs of a topic: all of them, or those that are set on it.
func (c *configClient) described(topic string, onlySet bool) (settings []string) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}}
	for _, config := range c.conn.handleDescribeConfigs(c.t.Context(), req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if !onlySet || config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			settings = append(settings, config.Name+"="+*config.Value)
		}
	}
	return settings
}

// errorMessageText returns an optional error message for an assertion.
func errorMessageText(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// A configFixture is a cluster with the topic "t", which has one partition.
type configFixture struct {
	*configClient
	*samsatest.Cluster
	producer *samsa.Producer
}

func withConfigFixture(t *testing.T, brokers int, topic samsa.TopicConfig, run func(*testing.T, configFixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, brokers)
		topic.Name = "t"
		require.NoError(t, c.Client().CreateTopic(t.Context(), topic))
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		run(t, configFixture{newConfigClient(t, c.Client()), c, producer})
	})
}

func (f configFixture) send(key, value string) error {
	rec := samsa.Record{Topic: "t", Value: []byte(value)}
	if key != "" {
		rec.Key = []byte(key)
	}
	_, err := f.producer.Send(f.t.Context(), rec)
	return err
}

func (f configFixture) info() samsa.PartitionInfo {
	info, err := f.Client().Topic("t").Partition(0).Info(f.t.Context())
	require.NoError(f.t, err)
	return info
}

// values returns the values in the topic, once its leader has committed them all.
func (f configFixture) values() (all []string) {
	info := f.info()
	for ; info.HighWatermark < max(info.End, 0); info = f.info() {
		time.Sleep(100 * time.Millisecond)
	}
	for rec, err := range f.Client().Topic("t").Partition(0).Range(f.t.Context(), info.Start, -1) {
		require.NoError(f.t, err)
		all = append(all, string(rec.Value))
	}
	return all
}

// promote restarts a broker, and makes it the leader once it has caught up.
func (f configFixture) promote(id samsa.BrokerID) {
	ctx := f.t.Context()
	require.NoError(f.t, f.Restart(ctx, id))
	require.NoError(f.t, f.Broker(id).Ready(ctx))
	require.NoError(f.t, f.WaitISR(ctx, "t", len(f.info().Replicas)))
	require.NoError(f.t, f.Client().TransferLeader(ctx, "t", 0, id))
}

func TestConcurrentChangesOfDifferentConfigsAllTakeEffect(t *testing.T) {
	withConfigFixture(t, 3, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		settings := []string{"flush.ms=1", "flush.messages=2", "retention.ms=3", "segment.ms=4", "preallocate=true", "compression.type=lz4"}
		var wg sync.WaitGroup
		for i, s := range settings {
			c := newConfigClient(t, f.Broker(samsa.BrokerID(i%3+1)).Client())
			name, value, _ := strings.Cut(s, "=")
			changes := []configChange{{configResource: configResource{kmsg.ConfigResourceTypeTopic, "t"}}}
			changes[0].ops = append(changes[0].ops, setOrDeleteOp(name, &value))
			wg.Go(func() {
				c.conn.applyConfigChanges(t.Context(), changes, false)
				assert.Zero(t, changes[0].code, s)
			})
		}
		wg.Go(func() {
			assert.NoError(t, f.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: "t", RetentionBytes: 5}))
		})
		wg.Wait()
		want := append([]string{"retention.bytes=5"}, settings...)
		require.ElementsMatch(t, want, f.described("t", true))

		require.NoError(t, f.KillAll())
		for _, id := range []samsa.BrokerID{1, 2, 3} {
			require.NoError(t, f.Restart(t.Context(), id))
		}
		require.NoError(t, f.Broker(1).Ready(t.Context()))
		require.ElementsMatch(t, want, newConfigClient(t, f.Broker(1).Client()).described("t", true))
	})
}

func TestRepeatedTopicsAndConfigsApplyInOrder(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		req := new(kmsg.IncrementalAlterConfigsRequest)
		for _, configs := range [][]kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{{Name: "retention.ms", Value: new("1")}, {Name: "retention.bytes", Value: new("2")}},
			{{Name: "retention.ms", Value: new("3")}, {Name: "retention.ms", Value: new("4")}},
		} {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: configs})
		}
		for _, result := range f.conn.handleIncrementalAlterConfigs(t.Context(), req).(*kmsg.IncrementalAlterConfigsResponse).Resources {
			require.Zero(t, result.ErrorCode)
		}
		require.ElementsMatch(t, []string{"retention.ms=4", "retention.bytes=2"}, f.described("t", true))
	})
}

func TestCreateTopicsAcceptsInputOfEarlierReleases(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		for _, name := range []string{"a.b", "a_b", "__cluster_metadata"} {
			resp := f.conn.handleCreateTopics(t.Context(), &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{
					{Name: "segment.ms", Value: new("0")}, {Name: "delete.retention.ms", Value: new("1.5")}, {Name: "remote.storage.enable", Value: new("0")},
					{Name: "samsa.durability"}, {Name: "retention.ms", Value: new("5")},
				},
			}}})
			require.Zero(t, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, name)
			require.Equal(t, []string{"retention.ms=5"}, f.described(name, true))
		}
	})
}

func TestCreatePartitionsAppliesTheHighestCountOfARepeatedTopic(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		f.conn.handleCreatePartitions(t.Context(), &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{
			{Topic: "t", Count: 2}, {Topic: "t", Count: 4}, {Topic: "t", Count: 3},
		}})
		require.Len(t, f.topic("t").Partitions, 4)
	})
}

func TestLargerBatchesReplicateAfterMaxMessageBytesIsLowered(t *testing.T) {
	withConfigFixture(t, 3, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		large, follower := strings.Repeat("x", 5000), f.info().Replicas[1]
		require.NoError(t, f.Kill(follower))
		require.NoError(t, f.send("", large))
		f.alter("t", "max.message.bytes=1000")
		require.ErrorIs(t, f.send("", large), samsa.ErrTooLarge)
		require.NoError(t, f.send("", "small"))
		f.promote(follower)
		require.Equal(t, []string{large, "small"}, f.values())
	})
}

// The retry of a batch that may already be in the log exceeds the new limit.
func TestBatchInFlightWhileMaxMessageBytesIsLoweredHasUnknownOutcome(t *testing.T) {
	withConfigFixture(t, 3, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		large, controller := strings.Repeat("x", 5000), f.Client().Cluster().Controller
		leader, sender := controller, controller%3+1
		require.NoError(t, f.Client().TransferLeader(t.Context(), "t", 0, leader))
		var err error
		f.producer, err = f.Broker(sender).Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		require.NoError(t, f.send("", "first"))

		f.Cut(leader, sender) // holds back the acknowledgement
		result := make(chan error)
		go func() { result <- f.send("", large) }()
		time.Sleep(10 * time.Millisecond)
		newConfigClient(t, f.Broker(controller).Client()).alter("t", "max.message.bytes=1000")
		require.NoError(t, f.Kill(leader))
		f.Heal()
		err = <-result
		require.ErrorIs(t, err, samsa.ErrTooLarge)
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
		require.NoError(t, f.send("", "last"))
	})
}

func TestSegmentBytesAppliesToAnOpenLog(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		segmentsAfter := func(setting string) int {
			f.alter("t", setting)
			synctest.Wait()
			for range 3 {
				require.NoError(t, f.send("", strings.Repeat("x", 1000)))
			}
			names, err := f.Disk(1).ReadDir("samsa/t-0")
			require.NoError(t, err)
			return strings.Count(strings.Join(names, " "), ".log")
		}
		require.Equal(t, 1, segmentsAfter("flush.ms=1"))
		require.Equal(t, 4, segmentsAfter("segment.bytes=1024"))
		require.Equal(t, 4, segmentsAfter("segment.bytes"))
	})
}

func TestCleanupPolicyTakesEffectInEveryDirection(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{}, func(t *testing.T, f configFixture) {
		n := 0
		valuesAfter := func(settings ...string) []string {
			f.alter("t", settings...)
			for range 2 {
				n++
				require.NoError(t, f.send("key", fmt.Sprint(n)))
			}
			time.Sleep(time.Minute + time.Second)
			return f.values()
		}
		require.Equal(t, []string{"2"}, valuesAfter("cleanup.policy=compact", "max.compaction.lag.ms=1"))
		require.ErrorIs(t, f.send("", "no key"), samsa.ErrMissingKey)
		require.Equal(t, []string{"2", "3", "4"}, valuesAfter("cleanup.policy=delete"))
		require.NoError(t, f.send("", "no key"))
		require.Empty(t, valuesAfter("retention.ms=0"))
		require.Equal(t, []string{"7", "8"}, valuesAfter("cleanup.policy="))
		require.Empty(t, valuesAfter("cleanup.policy=compact,delete"))
		require.Equal(t, []string{"12"}, valuesAfter("cleanup.policy=compact"))
	})
}

// One replica has compacted an old value away in favor of newer ones, which an unclean election then
// discards. It must be rebuilt, although the topic is no longer compacted.
func TestFormerlyCompactedTopicLosesNoKeysAfterUncleanElection(t *testing.T) {
	topic := samsa.TopicConfig{Compact: true, MaxCompactionLag: time.Second, Replicas: 2, MinISR: 1}
	withConfigFixture(t, 3, topic, func(t *testing.T, f configFixture) {
		ctx, replicas := t.Context(), f.info().Replicas
		compacted, away := replicas[0], replicas[1]
		require.NoError(t, f.send("key", "old"))
		require.NoError(t, f.send("other", "kept"))
		require.NoError(t, f.Kill(away))
		require.NoError(t, f.send("key", "new"))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"kept", "new"}, f.values())
		f.alter("t", "cleanup.policy=delete")

		require.NoError(t, f.Kill(compacted))
		require.NoError(t, f.Restart(ctx, away))
		require.NoError(t, f.Broker(away).Ready(ctx))
		for len(f.Client().Cluster().Offline) == 0 {
			time.Sleep(time.Second)
		}
		_, err := f.Client().ElectUnclean(ctx, "t", 0, away)
		require.NoError(t, err)
		f.promote(compacted)
		require.Equal(t, []string{"old", "kept"}, f.values())
	})
}
