package kafka

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A configClient sends config requests to a listener without a network. Its settings have the form
// name=value, and a name without a value is reset.
type configClient struct {
	t      *testing.T
	conn   *conn
	logged bytes.Buffer
}

func newConfigClient(t *testing.T, client *samsa.Client) *configClient {
	c, internals := &configClient{t: t}, cluster.Of(client)
	cfg := Config{Client: client, Logger: slog.New(slog.NewTextHandler(&c.logged, nil))}
	c.conn = &conn{listener: &Listener{cfg: cfg, clientInternals: internals, router: internals.Router}}
	return c
}

func (c *configClient) topic(name string) partition.Topic {
	found, code := c.conn.listener.topicByName(c.t.Context(), name)
	require.Zero(c.t, code)
	return found
}

func (c *configClient) create(topic string, settings ...string) samsa.TopicConfig {
	c.t.Helper()
	req := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: -1}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp := c.conn.handleCreateTopics(c.t.Context(), &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{req}, TimeoutMillis: 30_000})
	result := resp.(*kmsg.CreateTopicsResponse).Topics[0]
	require.Zero(c.t, result.ErrorCode, errorMessageText(result.ErrorMessage))
	return c.topic(topic).Config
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

// openStoredBroker starts a broker on a directory that an earlier release has written. Its metadata
// level stays the same for ten minutes.
func openStoredBroker(t *testing.T, archive string) *samsa.Client {
	z, err := zip.OpenReader("../scenario/testdata/stored/" + archive)
	require.NoError(t, err)
	defer z.Close()
	disk := log.NewMemFS()
	for _, file := range z.File {
		name := path.Join("samsa", file.Name)
		require.NoError(t, disk.MkdirAll(path.Dir(name)))
		content, err := fs.ReadFile(z, file.Name)
		require.NoError(t, err)
		out, err := disk.Create(name)
		require.NoError(t, err)
		_, err = out.WriteAt(content, 0)
		require.NoError(t, err)
		require.NoError(t, out.Close())
	}
	broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
	require.NoError(t, err)
	t.Cleanup(func() { _ = broker.Close() })
	return broker.Client()
}

func TestConfigsIgnoredByOlderReleasesStayIgnoredDuringUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfigClient(t, openStoredBroker(t, "version-4-stopped.zip"))
		level := c.conn.listener.router.MetadataLevel

		plain := c.create("b", "cleanup.policy=compact,delete", "segment.ms=6e5", "delete.retention.ms=0", "min.compaction.lag.ms=0", "flush.ms=5")
		require.False(t, plain.Compact)
		require.Regexp(t, `(?s)flush.ms.*SegmentAge`, c.logged.String())
		require.Equal(t, plain, c.alter("b", "cleanup.policy=compact,delete", "segment.ms", "min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms"))
		require.Equal(t, plain, c.alter("b", c.described("b", false)...))
		c.alter("b", "cleanup.policy=compact", "max.message.bytes=2000000", "retention.ms=5")
		c.change("b", true, 0, "retention.bytes=7")
		c.change("b", false, errcode.InvalidConfig, "retention.ms=soon")
		require.ElementsMatch(t, []string{"cleanup.policy=compact", "max.message.bytes=2000000", "retention.bytes=7"}, c.described("b", true))
		require.Less(t, level(), int32(partition.LevelOfCleanupSettings))

		// Earlier releases rejected these settings, so they are never ignored.
		require.Equal(t, time.Second, c.alter("b", "segment.ms=1000").SegmentAge)
		require.True(t, c.create("c", "cleanup.policy=compact,delete", "min.compaction.lag.ms=5").CompactAndDelete)
		c.alter("c", "min.compaction.lag.ms=172800000")
		c.alter("b", "segment.ms")
		require.ElementsMatch(t, []string{"cleanup.policy=compact,delete", "min.compaction.lag.ms=172800000"}, c.described("c", true))
		require.EqualValues(t, partition.LevelOfCleanupSettings, level())
	})
}

func TestConfigsThatOlderReleasesRejectRaiseTheMetadataLevel(t *testing.T) {
	for _, tt := range []struct {
		setting string
		create  bool
	}{
		{"compression.type=lz4", true},
		{"message.timestamp.type=LogAppendTime", true},
		{"cleanup.policy=", true},
		{"flush.ms=5", false},
		{"cleanup.policy=delete", false},
		{"max.message.bytes=1000", false},
		{"segment.bytes=2000000", false},
		{"message.timestamp.after.max.ms=5", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := newConfigClient(t, openStoredBroker(t, "version-4-stopped.zip")), "fares"
			if tt.create {
				topic = "new"
				c.create(topic, tt.setting)
			} else {
				c.alter(topic, tt.setting)
			}
			require.Contains(t, c.described(topic, true), tt.setting)
			require.EqualValues(t, partition.LevelOfKafkaConfigs, c.conn.listener.router.MetadataLevel(), tt.setting)
		})
	}
}
