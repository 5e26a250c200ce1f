package topicconfig

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The tests in transport/kafka/internal/differential compare the accepted values with Kafka's.

var threeBrokers = Cluster{Brokers: 3}

// opsOf returns an operation for each name=value. A name alone is deleted.
func opsOf(settings ...string) (ops []Op) {
	for _, s := range settings {
		name, value, set := strings.Cut(s, "=")
		op := Op{Name: name, Value: value}
		if !set {
			op.Kind = kmsg.IncrementalAlterConfigOpDelete
		}
		ops = append(ops, op)
	}
	return ops
}

// stored fills in the defaults, as the controller does.
func (cl Cluster) stored(t partition.Topic) partition.Topic {
	t.Config = t.Config.WithDefaults(cl.Brokers, cl.InMemory)
	return t
}

func (cl Cluster) mustCreate(t *testing.T, settings ...string) partition.Topic {
	topic, err := cl.Create(partition.TopicConfig{Name: "t", KeyHash: partition.Murmur2}, opsOf(settings...))
	require.NoError(t, err)
	return cl.stored(topic)
}

// copied returns the configs that MirrorMaker gives to a topic's copy.
func (cl Cluster) copied(t partition.Topic) (settings []string) {
	for _, e := range cl.Describe(t) {
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig && !e.ReadOnly {
			settings = append(settings, e.Name+"="+e.Value)
		}
	}
	return settings
}

func TestConfigsSetFieldsAndAreDescribedAsGiven(t *testing.T) {
	type config = partition.TopicConfig
	for settings, want := range map[string]config{
		"cleanup.policy=compact":                     {Compact: true},
		"cleanup.policy=delete,compact":              {CompactAndDelete: true},
		"cleanup.policy= retention.ms=5":             {Retention: -1, RetentionBytes: -1},
		"retention.ms=0 retention.bytes=0":           {Retention: time.Millisecond, RetentionBytes: 1},
		"retention.ms=9223372036854775807":           {Retention: -1},
		"retention.ms=604800000 retention.bytes=-7":  {Retention: 7 * 24 * time.Hour, RetentionBytes: -1},
		"segment.bytes=2147483647 segment.ms=5":      {SegmentBytes: 1 << 30, SegmentAge: 5 * time.Millisecond},
		"min.compaction.lag.ms=172800000":            {MinCompactionLag: 48 * time.Hour},
		"max.compaction.lag.ms=9223372036854775807":  {MaxCompactionLag: -1},
		"delete.retention.ms=0":                      {TombstoneRetention: time.Millisecond},
		"max.message.bytes=1000":                     {MaxBatchBytes: 1000},
		"min.insync.replicas=5":                      {MinISR: 3},
		"message.timestamp.type=LogAppendTime":       {LogAppendTime: true},
		"message.timestamp.before.max.ms=1000":       {MaxTimestampAge: time.Second},
		"message.timestamp.after.max.ms=0":           {MaxTimestampAhead: time.Millisecond},
		"compression.type=lz4 flush.ms=5 flush.ms=5": {},
	} {
		topic := threeBrokers.mustCreate(t, strings.Fields(settings)...)
		want.Name, want.KeyHash = "t", partition.Murmur2
		require.Equal(t, want.WithDefaults(3, false), topic.Config, settings)
		require.Subset(t, threeBrokers.copied(topic), strings.Fields(settings))
		require.Subset(t, strings.Fields(settings), threeBrokers.copied(topic))
	}
}

func TestTopicWithoutConfigsHasOnlyDefaults(t *testing.T) {
	for _, cl := range []Cluster{{Brokers: 1}, threeBrokers, {Brokers: 1, InMemory: true}} {
		for _, e := range cl.Describe(cl.mustCreate(t)) {
			require.Equal(t, kmsg.ConfigSourceDefaultConfig, e.Source, e.Name)
		}
	}
}

func TestCopyOfNativeTopicGetsOnlyConfigsThatKafkaAccepts(t *testing.T) {
	topic := threeBrokers.stored(partition.Topic{Config: partition.TopicConfig{
		Name: "t", KeyHash: partition.XXHash64, Durability: partition.Unsynced, SegmentBytes: 4096,
		Retention: -1, CompactAndDelete: true, MinCompactionLag: 48 * time.Hour,
	}})
	require.Equal(t, []string{"cleanup.policy=compact,delete", "retention.ms=-1", "min.compaction.lag.ms=172800000"}, threeBrokers.copied(topic))
}

func TestFixedConfigsAreSetOnlyAtCreation(t *testing.T) {
	topic := threeBrokers.mustCreate(t, "samsa.key.hash=xxhash64", "samsa.durability=unsynced")
	require.Equal(t, partition.TopicConfig{Name: "t", Durability: partition.Unsynced, KeyHash: partition.XXHash64}.WithDefaults(3, false), topic.Config)
	same, err := threeBrokers.Replace(topic, opsOf("samsa.durability=unsynced", "samsa.key.hash"))
	require.NoError(t, err)
	require.Equal(t, topic, same)
	_, err = threeBrokers.Alter(topic, opsOf("samsa.durability=synced"))
	require.EqualError(t, err, "samsa.durability is unsynced, and is fixed when the topic is created")
}

func TestRetentionSetNativelyEndsAnEmptyCleanupPolicy(t *testing.T) {
	topic := threeBrokers.mustCreate(t, "cleanup.policy=")
	topic.Config.RetentionBytes = 5
	require.Equal(t, []string{"cleanup.policy=delete", "retention.ms=-1", "retention.bytes=5"}, threeBrokers.copied(topic))
}

// Kafka clients and Samsa clients take turns. The description must always be enough to create an
// equivalent topic, and a change of one name must leave the others alone.
func TestDescriptionMatchesBehaviorAfterMixedChanges(t *testing.T) {
	kafkaChanges := strings.Fields(`cleanup.policy cleanup.policy= cleanup.policy=compact cleanup.policy=compact,delete
		retention.ms retention.ms=0 retention.ms=-1 retention.bytes retention.bytes=9 min.compaction.lag.ms min.compaction.lag.ms=7
		max.compaction.lag.ms max.compaction.lag.ms=86400000 min.insync.replicas min.insync.replicas=9 max.message.bytes=300
		message.timestamp.type message.timestamp.type=LogAppendTime flush.ms flush.ms=3
		retention.ms=604800000 retention.bytes=268435456 delete.retention.ms delete.retention.ms=86400000`)
	nativeChanges := []partition.TopicConfig{
		{Compact: true}, {CompactAndDelete: true}, {Retention: time.Hour}, {Retention: -1}, {RetentionBytes: 5}, {MinISR: 1},
		{MinCompactionLag: time.Second}, {MinCompactionLag: -1}, {MaxCompactionLag: -1}, {MaxBatchBytes: 2 << 20}, {LogAppendTime: true},
		{Retention: 7 * 24 * time.Hour}, {RetentionBytes: 256 << 20}, {TombstoneRetention: 24 * time.Hour},
	}
	for seed := range sample.Of(200) {
		rng, cl := rand.New(rand.NewPCG(uint64(seed), 0)), Cluster{Brokers: 3, InMemory: seed%2 == 0}
		topic := cl.mustCreate(t)
		for range 30 {
			var err error
			if rng.IntN(3) == 0 {
				topic.Config, err = topic.Config.With(nativeChanges[rng.IntN(len(nativeChanges))])
			} else {
				ops, want := opsOf(kafkaChanges[rng.IntN(len(kafkaChanges))]), cl.overridesOf(topic)
				require.NoError(t, want.apply(topic.Config, ops[0]))
				topic, err = cl.Alter(topic, ops)
				topic = cl.stored(topic)
				require.Equal(t, want, cl.overridesOf(topic), "seed %d", seed)
			}
			require.NoError(t, err)
			copied := cl.mustCreate(t, cl.copied(topic)...).Config
			require.Equal(t, cl.Effective(topic.Config).WithoutChoices(), cl.Effective(copied).WithoutChoices(), "seed %d", seed)
			require.Equal(t, cl.holdsOf(topic.Config), cl.holdsOf(copied), "seed %d", seed)
		}
	}
}

// A value that is accepted yields a valid topic, and setting its description again changes nothing.
func FuzzConfigValue(f *testing.F) {
	for i := range definitions {
		for _, value := range []string{"1", "9223372036854775807", "1e-9", "0:1,\n", "compact\n,delete"} {
			f.Add(uint8(i), value)
		}
	}
	f.Fuzz(func(t *testing.T, index uint8, value string) {
		op := Op{Name: definitions[int(index)%len(definitions)].name, Value: value}
		topic, err := threeBrokers.Alter(threeBrokers.mustCreate(t), []Op{op})
		if err != nil {
			return
		}
		topic = threeBrokers.stored(topic)
		require.NoError(t, topic.Config.Validate())
		require.Equal(t, 1, strings.Count(topic.KafkaConfigs, "\n"))
		again, err := threeBrokers.Alter(topic, opsOf(threeBrokers.copied(topic)...))
		require.NoError(t, err)
		require.Equal(t, topic, again)
	})
}
