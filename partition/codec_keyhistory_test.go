package partition

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

func topicWithKeyHistory() Topic {
	t := topicWithAllSettings()
	t.Config.KeyHistory = true
	return t
}

// testdata/golden/level-14.txt pins records 26 to 28, and then a snapshot with record 17. See golden_test.go.
func TestKeyHistoryEncodingMatchesGoldenFile(t *testing.T) {
	topic := topicWithKeyHistory()
	create := CreateTopic{Topic: topic, Members: []Member{{1, 2}}}
	longer := topic.Config
	longer.Retention = -1
	longer = longer.WithoutChoices()
	var got []string
	for _, rec := range []Record{
		create,
		ChangeTopic{Topic: topic.ID, Expect: topicWithAllSettings().Config, Config: topic.Config, KafkaConfigs: "a=b\n"},
		ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: longer},
		RestoreTopic{CreateTopic: create, Mark: "mark"},
	} {
		b := EncodeRecords([]Record{rec})
		got = append(got, hex.EncodeToString(b))
		recs, err := DecodeRecords(b)
		require.NoError(t, err)
		require.Equal(t, []Record{rec}, recs)
	}
	table, err := Restore(Image{Offset: 9, Level: levelOfKeyHistory, Topics: []Topic{topic}})
	require.NoError(t, err)
	got = append(got, hex.EncodeToString(table.Snapshot()))
	decoded, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	require.Equal(t, []Topic{topic}, decoded.Topics())

	golden, err := os.ReadFile("testdata/golden/level-14.txt")
	require.NoError(t, err)
	require.Equal(t, strings.Fields(string(golden)), got)
}

// requireOptionalField checks that with survives its encoding, and that this only appends to that of
// without, so that an earlier release can read it.
func requireOptionalField[T any, P interface {
	*T
	Layout(c *wire.Codec)
}](t *testing.T, decode func([]byte) (T, error), without, with T) {
	t.Helper()
	var short, long wire.Writer
	P(&without).Layout(short.Codec())
	P(&with).Layout(long.Codec())
	got, err := decode(long.Bytes())
	require.NoError(t, err)
	require.Equal(t, with, got)
	require.Equal(t, short.Bytes(), long.Bytes()[:len(short.Bytes())])
}

func TestKeyHistoryIsAnOptionalFieldOfMessages(t *testing.T) {
	off, on := TopicConfig{Name: "a", LogAppendTime: true}, TopicConfig{Name: "a", LogAppendTime: true, KeyHistory: true}
	requireOptionalField(t, wire.Decode[CreateTopicRequest], CreateTopicRequest{Config: off}, CreateTopicRequest{Config: on})
	requireOptionalField(t, wire.Decode[AlterTopicRequest], AlterTopicRequest{Config: off, OnlyValues: true}, AlterTopicRequest{Config: on})
	existing := TopicConfig{KeyHash: XXHash64}.WithoutChoices() // the following messages describe such topics
	off = off.WithKeyHashOf(existing)
	on = on.WithKeyHashOf(existing)
	requireOptionalField(t, wire.Decode[RestoreTopicRequest], RestoreTopicRequest{Config: off}, RestoreTopicRequest{Config: on})
	requireOptionalField(t, wire.Decode[Image], Image{Topics: []Topic{{Config: off}, {Config: off}}}, Image{Topics: []Topic{{Config: off}, {Config: on}}})
}

func TestKeyHistoryLiftsOnlyDefaultRetentionLimits(t *testing.T) {
	const week, size = 7 * 24 * time.Hour, 256 << 20
	created := TopicConfig{KeyHistory: true}.WithDefaults(1, true)
	require.EqualValues(t, -1, created.Retention)
	require.EqualValues(t, -1, created.RetentionBytes)

	for name, tt := range map[string]struct{ stored, change, want TopicConfig }{
		"defaults":      {want: created},
		"chosen limits": {stored: TopicConfig{Retention: week, RetentionBytes: size}, want: TopicConfig{Retention: week, RetentionBytes: size}},
		"stored limits": {stored: TopicConfig{Retention: time.Hour, RetentionBytes: 5}, want: TopicConfig{Retention: time.Hour, RetentionBytes: 5}},
		"named limits":  {change: TopicConfig{Retention: week, RetentionBytes: size}, want: TopicConfig{Retention: week, RetentionBytes: size}},
		"already on":    {stored: TopicConfig{KeyHistory: true, Retention: week, RetentionBytes: size}, want: TopicConfig{Retention: week, RetentionBytes: size}},
	} {
		tt.change.KeyHistory = true
		tt.want.KeyHistory = true
		got, err := tt.stored.WithDefaults(1, true).With(tt.change)
		require.NoError(t, err, name)
		require.Equal(t, tt.want.WithDefaults(1, true), got, name)
	}
}

func TestTableKeepsKeyHistoryAndItsPartitions(t *testing.T) {
	for _, keyHistory := range []bool{false, true} {
		topic := topicWithAllSettings()
		topic.Config.KeyHistory = keyHistory
		table, err := Restore(Image{Offset: 9, Level: levelOfKeyHistory, Brokers: []Broker{{ID: 1, Epoch: 2}}, Topics: []Topic{topic}})
		require.NoError(t, err)
		off := topicWithAllSettings().Config
		off.Retention = time.Hour
		table.Apply(10, []Record{
			ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: off, ExpectKafkaConfigs: topic.KafkaConfigs},
			AddPartitions{Topic: topic.ID, Expect: 1, Partitions: topic.Partitions, Members: []Member{{1, 2}}},
		})
		got, _ := table.TopicByID(topic.ID)
		require.Equal(t, keyHistory, got.Config.Retention == topic.Config.Retention)
		require.Equal(t, keyHistory, len(got.Partitions) == 1)
	}
}
