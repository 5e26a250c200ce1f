package kafkaclients

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	mirroredRecords = 300
	mirrorTimeout   = 4 * time.Minute // MirrorMaker starts two Connect workers, which rebalance several times
)

// TestMirrorMakerCopiesBothWaysOnKafka mirrors records, topic configs and group offsets from Samsa to
// Kafka and from Kafka to Samsa. MirrorMaker keeps its own state in both clusters.
func TestMirrorMakerCopiesBothWaysOnKafka(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("starts a real Kafka; set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	keepOldRecords := []string{"log.initial.task.delay.ms=3600000"} // postpones Kafka's first retention check
	kafka := newMirrorSide(t, "kafka", realkafka.Start(ctx, t, realkafka.Config{Properties: keepOldRecords}).Addrs())
	brokers := startListenerCluster(t, 3)
	ours := newMirrorSide(t, "samsa", brokers.addrs())

	tuned := map[string]string{
		"cleanup.policy": "compact,delete", "retention.ms": "-1", "compression.type": "lz4", "segment.ms": "3600000",
		"min.compaction.lag.ms": "7200000", "max.message.bytes": "2000000", "min.cleanable.dirty.ratio": "0.1",
	}
	for _, side := range []mirrorSide{ours, kafka} {
		side.createTopic(ctx, t, "plain", nil)
		side.createTopic(ctx, t, "tuned", tuned)
		side.fill(ctx, t, "plain")
		side.fill(ctx, t, "tuned")
		var offsets kadm.Offsets
		offsets.AddOffset("plain", 0, 100, -1)
		require.NoError(t, side.admin.CommitAllOffsets(ctx, "readers-of-"+side.name, offsets))
	}
	// Kafka has no names for this topic's key hash and durability.
	native := samsa.TopicConfig{Name: "native", Partitions: 2, Retention: 30 * 24 * time.Hour, Durability: samsa.Replicated}
	require.NoError(t, brokers.Client().CreateTopic(ctx, native))
	ours.fill(ctx, t, "native")

	startMirrorMaker(ctx, t, ours, kafka)
	kafka.awaitCopy(ctx, t, ours, "native")
	kafka.awaitConfigs(ctx, t, "samsa.native", map[string]string{"retention.ms": "2592000000"})
	for _, pair := range [][2]mirrorSide{{ours, kafka}, {kafka, ours}} {
		source, target := pair[0], pair[1]
		t.Run(source.name+" to "+target.name, func(t *testing.T) {
			target.awaitCopy(ctx, t, source, "plain")
			target.awaitCopy(ctx, t, source, "tuned")
			target.awaitConfigs(ctx, t, source.name+".plain", map[string]string{})
			target.awaitConfigs(ctx, t, source.name+".tuned", tuned)

			changed := map[string]string{"cleanup.policy": "delete", "retention.ms": "1000000000", "max.message.bytes": "500000"}
			var changes []kadm.AlterConfig
			for name := range tuned {
				change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name}
				if value, ok := changed[name]; ok {
					change.Op, change.Value = kadm.SetConfig, &value
				}
				changes = append(changes, change)
			}
			altered, err := source.admin.AlterTopicConfigs(ctx, changes, "tuned")
			require.NoError(t, err)
			require.NoError(t, altered[0].Err, altered[0].ErrMessage)
			target.awaitConfigs(ctx, t, source.name+".tuned", changed)

			// MirrorMaker translates offsets conservatively: the group may read records again, but skips none.
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				offsets, err := target.admin.FetchOffsets(ctx, "readers-of-"+source.name)
				require.NoError(t, err)
				offset, _ := offsets.Lookup(source.name+".plain", 0)
				require.Positive(t, offset.At)
				require.LessOrEqual(t, offset.At, int64(100))
			}, mirrorTimeout, time.Second)
		})
	}
}

// startMirrorMaker runs MirrorMaker 2 between two clusters until the test ends. Only its intervals
// and replication factors differ from the defaults.
func startMirrorMaker(ctx context.Context, t *testing.T, a, b mirrorSide) {
	dir := t.TempDir()
	out, err := exec.CommandContext(ctx, "mvn", "-q", "-f", "testdata/mirrormaker/pom.xml", "dependency:copy-dependencies", "-DoutputDirectory="+dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	properties := filepath.Join(dir, "mm2.properties")
	require.NoError(t, os.WriteFile(properties, fmt.Appendf(nil, `
clusters = %[1]s, %[2]s
%[1]s.bootstrap.servers = %[3]s
%[2]s.bootstrap.servers = %[4]s
%[1]s->%[2]s.enabled = true
%[2]s->%[1]s.enabled = true
sync.group.offsets.enabled = true
offset.lag.max = 0
refresh.topics.interval.seconds = 5
refresh.groups.interval.seconds = 5
sync.topic.configs.interval.seconds = 2
sync.group.offsets.interval.seconds = 2
emit.checkpoints.interval.seconds = 2
replication.factor = 1
checkpoints.topic.replication.factor = 1
heartbeats.topic.replication.factor = 1
offset-syncs.topic.replication.factor = 1
offset.storage.replication.factor = 1
status.storage.replication.factor = 1
config.storage.replication.factor = 1
`, a.name, b.name, strings.Join(a.addrs, ","), strings.Join(b.addrs, ",")), 0o600))
	args := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(dir, "*"), "org.apache.kafka.connect.mirror.MirrorMaker", properties}
	c := exec.CommandContext(ctx, "java", slices.Concat(jvmFastStartFlags, args)...)
	var output bytes.Buffer
	c.Stdout, c.Stderr = &output, &output
	require.NoError(t, c.Start())
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
		if t.Failed() {
			t.Logf("MirrorMaker's warnings:\n%s", &output)
		}
	})
}

// A mirrorSide is one of the clusters that MirrorMaker connects.
type mirrorSide struct {
	name   string
	addrs  []string
	client *kgo.Client
	admin  *kadm.Client
}

func newMirrorSide(t *testing.T, name string, addrs []string) mirrorSide {
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return mirrorSide{name: name, addrs: addrs, client: client, admin: kadm.NewClient(client)}
}

func (s mirrorSide) createTopic(ctx context.Context, t *testing.T, topic string, configs map[string]string) {
	values := make(map[string]*string)
	for name, value := range configs {
		values[name] = &value
	}
	_, err := s.admin.CreateTopic(ctx, 2, -1, values, topic)
	require.NoError(t, err)
}

// fill produces to both partitions of a topic. The first record of each is older than the default
// retention.
func (s mirrorSide) fill(ctx context.Context, t *testing.T, topic string) {
	for i := range mirroredRecords {
		r := &kgo.Record{Topic: topic, Partition: int32(i % 2), Key: []byte(strconv.Itoa(i)), Value: []byte(s.name), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}}
		if i < 2 {
			r.Timestamp = time.Now().Add(-8 * 24 * time.Hour)
		}
		require.NoError(t, s.client.ProduceSync(ctx, r).FirstErr())
	}
}

// read waits for the records that fill has produced, or their copies, and returns them as sorted text.
func (s mirrorSide) read(ctx context.Context, t *testing.T, topic string) []string {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.addrs...), kgo.ConsumeTopics(topic), kgo.MetadataMaxAge(time.Second), kgo.MetadataMinAge(time.Second))
	require.NoError(t, err)
	defer client.Close()
	var records []string
	for len(records) < mirroredRecords {
		require.NoError(t, ctx.Err(), "%s has %d records in %s", s.name, len(records), topic)
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			records = append(records, fmt.Sprintf("%d %d %d %s %s %v", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
		})
	}
	slices.Sort(records)
	return records
}

func (s mirrorSide) awaitCopy(ctx context.Context, t *testing.T, source mirrorSide, topic string) {
	require.Equal(t, source.read(ctx, t, topic), s.read(ctx, t, source.name+"."+topic))
}

// awaitConfigs waits until exactly the given configs are set on a topic.
func (s mirrorSide) awaitConfigs(ctx context.Context, t *testing.T, topic string, want map[string]string) {
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		described, err := s.admin.DescribeTopicConfigs(ctx, topic)
		require.NoError(t, err)
		require.NoError(t, described[0].Err)
		got := make(map[string]string)
		for _, c := range described[0].Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				got[c.Key] = c.MaybeValue()
			}
		}
		require.Equal(t, want, got)
	}, mirrorTimeout, time.Second, "configs of %s in %s", topic, s.name)
}
