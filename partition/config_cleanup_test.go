package partition

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

func topicWithCleanupSettings() Topic {
	topic := topicWithKeyHash(Murmur2)
	c := &topic.Config
	c.SegmentAge, c.MinCompactionLag, c.MaxCompactionLag, c.TombstoneRetention, c.CompactAndDelete = 2, 3, 4, 5, true
	return topic
}

func TestTopicCleanupSettingsAreEncodedAfterOlderFields(t *testing.T) {
	const (
		set   = "01" + "0000000000000002" + "0000000000000003" + "0000000000000004" + "0000000000000005" + "01"
		unset = "01" + "0000000000000000" + "0000000000000000" + "0000000000000000" + "0000000000000000" + "00"
	)
	encode := func(rec Record) string {
		b := EncodeRecords([]Record{rec})
		decoded, err := DecodeRecords(b)
		require.NoError(t, err)
		require.Equal(t, []Record{rec}, decoded)
		return hex.EncodeToString(b)
	}
	plain, topic := topicWithKeyHash(XXHash64), topicWithCleanupSettings()
	require.Equal(t, "01010c"+encode(CreateTopic{Topic: plain})[6:]+set, encode(CreateTopic{Topic: topic}))
	require.Equal(t, "01010d"+encode(ChangeTopic{Expect: plain.Config, Config: plain.Config})[6:]+unset+set,
		encode(ChangeTopic{Expect: topicWithKeyHash(Murmur2).Config, Config: topic.Config}))
}

func TestSnapshotDoesNotMixUpSettingsOfAdjacentTopics(t *testing.T) {
	topics := []Topic{topicWithKeyHash(Murmur2), topicWithKeyHash(XXHash64), topicWithCleanupSettings(), topicWithKeyHash(XXHash64)}
	for i := range topics {
		topics[i].ID, topics[i].Config.Name = UUID{byte(i + 1)}, string(rune('a'+i))
	}
	table, err := Restore(Image{Topics: topics})
	require.NoError(t, err)
	table.Apply(7, []Record{SetLevel{Level: levelOfCleanupSettings}})
	decoded, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	require.Equal(t, table, decoded)
	require.True(t, decoded.PredatesCleanupSettings(ID{Topic: UUID{1}}))
}

func TestMessagesPreserveTopicCleanupSettings(t *testing.T) {
	encode := func(m interface{ Layout(c *wire.Codec) }) []byte {
		var w wire.Writer
		m.Layout(w.Codec())
		return w.Bytes()
	}
	im := Image{Topics: []Topic{topicWithKeyHash(XXHash64), topicWithCleanupSettings()}}
	gotImage, err := wire.Decode[Image](encode(&im))
	require.NoError(t, err)
	require.Equal(t, im, gotImage)

	create := CreateTopicRequest{Config: topicWithCleanupSettings().Config}
	gotCreate, err := wire.Decode[CreateTopicRequest](encode(&create))
	require.NoError(t, err)
	require.Equal(t, create, gotCreate)

	alter := AlterTopicRequest{Config: TopicConfig{TombstoneRetention: -1}}
	gotAlter, err := wire.Decode[AlterTopicRequest](encode(&alter))
	require.NoError(t, err)
	require.Equal(t, alter, gotAlter)
}

func TestTopicCleanupSettingsAreValidatedComparedAndAltered(t *testing.T) {
	base := TopicConfig{Name: "t"}.WithDefaults(1, false)
	require.EqualValues(t, 1, base.Level(), "defaults must not raise the metadata level")
	require.True(t, base.Matches(TopicConfig{TombstoneRetention: 24 * time.Hour, MinCompactionLag: -1}))
	require.ErrorContains(t, base.Mismatch(TopicConfig{MaxCompactionLag: time.Hour}), "MaxCompactionLag is 24h0m0s, not 1h0m0s")

	changed, err := base.With(TopicConfig{CompactAndDelete: true})
	require.NoError(t, err)
	require.True(t, changed.Compact)
	require.EqualValues(t, levelOfCleanupSettings, changed.Level())

	for want, change := range map[string]TopicConfig{
		"SegmentAge is 30ns":        {SegmentAge: 30},
		"TombstoneRetention is -1s": {TombstoneRetention: -time.Second},
		"at least MinCompactionLag": {MinCompactionLag: time.Hour, MaxCompactionLag: time.Minute},
	} {
		changed, err := base.With(change)
		require.NoError(t, err)
		require.ErrorContains(t, changed.Validate(), want)
	}
}

func TestMaxCompactionLagDefaultsToMinCompactionLagPlusOneDay(t *testing.T) {
	have := TopicConfig{Name: "t", Compact: true, MinCompactionLag: time.Hour}
	require.True(t, have.Matches(TopicConfig{Name: "t", MaxCompactionLag: 25 * time.Hour}))
	require.False(t, have.Matches(TopicConfig{Name: "t", MaxCompactionLag: 24 * time.Hour}))
}
