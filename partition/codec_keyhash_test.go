package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

func topicWithKeyHash(h KeyHash) Topic {
	topic := sampleRecordsOfEveryType()[2].(CreateTopic).Topic
	topic.Config.KeyHash = h
	topic.Config = topic.Config.WithoutChoices()
	return topic
}

// A topic with XXHash64 is encoded as in earlier releases. Any other hash is written before the
// topic.
func TestSnapshotPreservesKeyHash(t *testing.T) {
	snapshot := func(h KeyHash) string {
		table, err := Restore(Image{Topics: []Topic{topicWithKeyHash(h)}})
		require.NoError(t, err)
		b := table.Snapshot()
		again, err := DecodeSnapshot(b)
		require.NoError(t, err)
		require.Equal(t, table, again)
		return hex.EncodeToString(b)
	}
	const front = "01" + "0000000000000000" + "01" // version, offset, count
	plain := snapshot(XXHash64)
	require.Equal(t, front+"02", plain[:len(front)+2])
	require.Equal(t, front+"05"+"01"+plain[len(front)+2:], snapshot(Murmur2))
}

func TestImageAndCreateTopicRequestPreserveKeyHash(t *testing.T) {
	im := Image{Cluster: UUID{1}, Topics: []Topic{topicWithKeyHash(XXHash64), topicWithKeyHash(Murmur2)}}
	var w, create wire.Writer
	im.Layout(w.Codec())
	got, err := wire.Decode[Image](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, im, got)
	require.Equal(t, "02"+"05"+"00000001"+"01", hex.EncodeToString(w.Bytes()[len(w.Bytes())-7:]), "an optional field")

	req := CreateTopicRequest{Config: topicWithKeyHash(Murmur2).Config}
	req.Layout(create.Codec())
	made, err := wire.Decode[CreateTopicRequest](create.Bytes())
	require.NoError(t, err)
	require.Equal(t, req, made)
}

// A controller of 0.9.0 reads field 1 with the value 0 as XXHash64, and skips field 6.
func TestCreateTopicRequestSeparatesUnspecifiedHashFromXXHash64(t *testing.T) {
	var released wire.Writer
	released.Write(TopicConfig{Name: "a"}, layOutBasicSettings)
	for fields, req := range map[string]CreateTopicRequest{
		"":       {Config: TopicConfig{Name: "a"}},
		"010100": {Config: TopicConfig{Name: "a", KeyHash: XXHash64}.WithoutChoices()},
		"060101": {Config: TopicConfig{Name: "a"}, ChooseKeyHash: true},
	} {
		var w wire.Writer
		req.Layout(w.Codec())
		require.Equal(t, hex.EncodeToString(released.Bytes())+fields, hex.EncodeToString(w.Bytes()))
		decoded, err := wire.Decode[CreateTopicRequest](w.Bytes())
		require.NoError(t, err)
		require.Equal(t, req, decoded)
		require.EqualValues(t, 1, req.Config.Level())
	}
}

func TestUnknownKeyHashIsRejected(t *testing.T) {
	good := EncodeRecords([]Record{CreateTopic{Topic: topicWithKeyHash(Murmur2)}})
	require.EqualValues(t, typeCreateTopicWithKeyHash, good[2])
	for hash, want := range map[byte]error{0: wire.ErrMalformed, 2: Unsupported} {
		good[3] = hash
		_, err := DecodeRecords(good)
		require.ErrorIs(t, err, want, "hash %d", hash)
	}
	config := TopicConfig{Name: "a", KeyHash: 9}.WithDefaults(1, false)
	require.ErrorContains(t, config.Validate(), "KeyHash has no value 9")
}
