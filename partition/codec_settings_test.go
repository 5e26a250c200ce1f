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

func topicWithAllSettings() Topic {
	return Topic{
		ID: UUID{1},
		Config: TopicConfig{
			Name: "rides", KeyHash: Murmur2, SegmentAge: time.Hour, LogAppendTime: true, MaxTimestampAge: time.Minute, MaxTimestampAhead: -1,
		}.WithDefaults(1, false).WithoutChoices(),
		Partitions:   []*State{{Replicas: ids(1), ISR: ids(1), Leader: 1}},
		KafkaConfigs: "flush.ms=5\n",
	}
}

// testdata/golden/level-6.txt pins records 16 and 17, and then a snapshot with record 11. See golden_test.go.
func TestCompleteTopicEncodingMatchesGoldenFile(t *testing.T) {
	var got []string
	for _, prototype := range []Record{CreateTopic{}, ChangeTopic{}} {
		for _, rec := range filledSamples(prototype, structFieldFiller{keyHash: Murmur2, complete: true}) {
			b := EncodeRecords([]Record{rec})
			got = append(got, hex.EncodeToString(b))
			recs, err := DecodeRecords(b)
			require.NoError(t, err)
			require.Equal(t, []Record{rec}, recs)
		}
	}
	table, err := Restore(Image{Offset: 9, Level: levelOfKafkaConfigs, Topics: []Topic{topicWithAllSettings()}})
	require.NoError(t, err)
	got = append(got, hex.EncodeToString(table.Snapshot()))
	golden, err := os.ReadFile("testdata/golden/level-6.txt")
	require.NoError(t, err)
	require.Equal(t, strings.Fields(string(golden)), got)
}

func TestEachAdditionSurvivesSnapshotAndImage(t *testing.T) {
	for _, add := range []func(*Topic){
		func(t *Topic) { t.Config.LogAppendTime = true },
		func(t *Topic) { t.Config.MaxTimestampAge = time.Second },
		func(t *Topic) { t.Config.MaxTimestampAhead = -1 },
		func(t *Topic) { t.KafkaConfigs = "a=b\n" },
		func(t *Topic) { t.FormerlyCompacted = true },
	} {
		topics := make([]Topic, 3)
		for i, name := range []string{"a", "b", "c"} {
			topics[i] = Topic{ID: UUID{byte(i + 1)}, Config: TopicConfig{Name: name, KeyHash: XXHash64}}
		}
		add(&topics[1])
		table, err := Restore(Image{Offset: 9, Topics: topics})
		require.NoError(t, err)
		decoded, err := DecodeSnapshot(table.Snapshot())
		require.NoError(t, err)
		require.Equal(t, topics, decoded.Topics())

		var w wire.Writer
		new(table.Image(UUID{}, NoBroker, nil)).Layout(w.Codec())
		image, err := wire.Decode[Image](w.Bytes())
		require.NoError(t, err)
		require.Equal(t, topics, image.Topics)
	}
}

func TestTopicRequestsCarryAllSettings(t *testing.T) {
	topic := topicWithAllSettings()
	encode := func(m interface{ Layout(c *wire.Codec) }) []byte {
		var w wire.Writer
		m.Layout(w.Codec())
		return w.Bytes()
	}
	create := CreateTopicRequest{Config: topic.Config, KafkaConfigs: topic.KafkaConfigs}
	gotCreate, err := wire.Decode[CreateTopicRequest](encode(&create))
	require.NoError(t, err)
	require.Equal(t, create, gotCreate)

	alter := AlterTopicRequest{Config: TopicConfig{LogAppendTime: true, MaxTimestampAge: 1, MaxTimestampAhead: 2}}
	gotAlter, err := wire.Decode[AlterTopicRequest](encode(&alter))
	require.NoError(t, err)
	require.Equal(t, alter, gotAlter)

	replace := ReplaceTopicConfigRequest{Seen: 7, Change: ChangeTopic{Topic: topic.ID, Config: topic.Config, ExpectKafkaConfigs: "a", KafkaConfigs: "b"}}
	replace.Change.Expect.KeyHash = XXHash64
	gotReplace, err := wire.Decode[ReplaceTopicConfigRequest](encode(&replace))
	require.NoError(t, err)
	require.Equal(t, replace, gotReplace)
}

func TestChangeTopicChecksKafkaConfigsAndRemembersCompaction(t *testing.T) {
	topic := topicWithAllSettings()
	table, err := Restore(Image{Topics: []Topic{topic}})
	require.NoError(t, err)
	change := func(compact bool, expect, next string) bool {
		cfg := topic.Config
		cfg.Compact = compact
		rec := ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: cfg, ExpectKafkaConfigs: expect, KafkaConfigs: next}
		applied := table.Apply(table.Offset()+1, []Record{rec}).Applied[0]
		topic, _ = table.TopicByID(topic.ID)
		return applied
	}
	require.False(t, change(false, "outdated", "a"))
	require.True(t, change(false, topic.KafkaConfigs, "a"))
	require.False(t, topic.EverCompacted())
	for _, step := range []struct {
		compact bool
		configs string
	}{{true, "b"}, {false, "c"}, {false, "d"}} {
		require.True(t, change(step.compact, topic.KafkaConfigs, step.configs))
		require.Equal(t, step.configs, topic.KafkaConfigs)
		require.True(t, topic.EverCompacted())
	}
}
