package kafka

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTopicWithConfigs creates a topic with settings of the form name=value.
func createTopicWithConfigs(t *testing.T, c *conn, topic string, settings ...string) samsa.TopicConfig {
	t.Helper()
	q := &kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		q.Configs = append(q.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	code, text := c.createTopic(t.Context(), q, false)
	require.Zero(t, code, errorMessageText(text))
	found, _ := c.listener.topicByName(t.Context(), topic)
	return found.Config
}

// alterTopicConfigs alters a topic, first as a dry run, and expects wantCode. A setting without a
// value is reset to its default.
func alterTopicConfigs(t *testing.T, c *conn, topic string, wantCode int16, settings ...string) samsa.TopicConfig {
	t.Helper()
	q := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for _, s := range settings {
		name, value, set := strings.Cut(s, "=")
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
		if !set {
			config.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		q.Configs = append(q.Configs, config)
	}
	for _, validateOnly := range []bool{true, false} {
		code, text := c.alterResourceConfigs(t.Context(), q, validateOnly)
		require.Equal(t, wantCode, code, errorMessageText(text))
	}
	found, _ := c.listener.topicByName(t.Context(), topic)
	return found.Config
}

func describedConfigs(cfg samsa.TopicConfig) (all []string) {
	for _, s := range topicConfigEntries(cfg) {
		all = append(all, s.name+"="+s.value)
	}
	return all
}

func TestSegmentAndCompactionConfigsRoundTrip(t *testing.T) {
	brokers := samsatest.Start(t, 1)
	for topic, client := range map[string]*samsa.Client{"dialled": brokers.Client(), "own": brokers.Broker(1).Client()} {
		c := newTestConn(t, Config{Client: client})
		settings := []string{"cleanup.policy=compact,delete", "segment.ms=1000", "delete.retention.ms=2000"}
		require.Subset(t, describedConfigs(createTopicWithConfigs(t, c, topic, settings...)), settings)
		cfg := alterTopicConfigs(t, c, topic, 0, "min.compaction.lag.ms=172800000", "max.compaction.lag.ms=9223372036854775807")
		require.True(t, cfg.CompactAndDelete)
		require.Equal(t, []time.Duration{time.Second, 2 * time.Second, 48 * time.Hour, -1},
			[]time.Duration{cfg.SegmentAge, cfg.TombstoneRetention, cfg.MinCompactionLag, cfg.MaxCompactionLag})
		require.Equal(t, cfg, alterTopicConfigs(t, c, topic, 0, describedConfigs(cfg)...))
		require.Equal(t, 72*time.Hour, alterTopicConfigs(t, c, topic, 0, configMaxCompactionLagMs).MaxCompactionLag)
		alterTopicConfigs(t, c, topic, errcode.InvalidConfig, "max.compaction.lag.ms=1000")
		alterTopicConfigs(t, c, topic, errcode.InvalidConfig, "cleanup.policy=compact")
		require.Subset(t, describedConfigs(alterTopicConfigs(t, c, topic, 0, configMaxCompactionLagMs, configMinCompactionLagMs, configSegmentMs, configDeleteRetentionMs)),
			[]string{"segment.ms=9223372036854775807", "min.compaction.lag.ms=0", "max.compaction.lag.ms=86400000", "delete.retention.ms=86400000"})
	}
}

// oldMetadataLevelView is the metadata view of a cluster below the lifecycle level.
type oldMetadataLevelView struct{ cluster.View }

func (oldMetadataLevelView) MetadataLevel() int32 { return partition.LevelOfCleanupSettings - 1 }

func TestConfigsIgnoredByOlderReleasesStayIgnoredDuringUpgrade(t *testing.T) {
	var logged bytes.Buffer
	c := newTestConn(t, Config{})
	// The listener reads the metadata level from this router, but changes topics through its real
	// client.
	router := cluster.New(oldMetadataLevelView{c.listener.router.View}, func(_ context.Context, _ partition.Broker, f transport.Frame) (transport.Frame, error) {
		var w wire.Writer
		new(partition.ChangeResponse).Encode(&w) // the response to a sync
		return transport.Frame{Kind: f.Kind, Head: w.Bytes()}, nil
	}, c.listener.cfg.Logger)
	defer router.Close()
	c.listener = &Listener{cfg: Config{Client: c.listener.cfg.Client, Logger: slog.New(slog.NewTextHandler(&logged, nil))}, router: router}

	plain := createTopicWithConfigs(t, c, "b", "cleanup.policy=compact,delete", "segment.ms=6e5", "delete.retention.ms=0", "min.compaction.lag.ms=0")
	require.EqualValues(t, partition.LevelOfKeyHash, plain.Level())
	require.False(t, plain.Compact)
	require.Contains(t, logged.String(), "SegmentAge")
	require.Equal(t, plain, alterTopicConfigs(t, c, "b", 0, "cleanup.policy=compact,delete", configSegmentMs, configMinCompactionLagMs, configMaxCompactionLagMs, configDeleteRetentionMs))
	require.Equal(t, plain, alterTopicConfigs(t, c, "b", 0, describedConfigs(plain)...))

	// Earlier releases rejected these settings, so they are never ignored.
	require.Equal(t, time.Second, alterTopicConfigs(t, c, "b", 0, "segment.ms=1000").SegmentAge)
	require.True(t, createTopicWithConfigs(t, c, "c", "cleanup.policy=compact,delete", "min.compaction.lag.ms=5").CompactAndDelete)
}

// errorMessageText returns an optional error message for an assertion.
func errorMessageText(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}
