package partition

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
)

// topicWithMarks returns a topic whose three settings could all be defaults.
func topicWithMarks(marks settingSet) Topic {
	t := topicWithAllSettings()
	t.Config.Retention = week
	t.Config.RetentionBytes = memoryLimit
	t.Config = t.Config.withMarks(marks)
	return t
}

// testdata/golden/level-16.txt pins record 29 around each type that it can hold, and then a snapshot with record 18.
func TestChoicesEncodingMatchesGoldenFile(t *testing.T) {
	topic := topicWithMarks(retentionSetting)
	create := CreateTopic{Topic: topic, Members: []Member{{1, 2}}}
	var got []string
	for _, rec := range []Record{
		create,
		ChangeTopic{Topic: topic.ID, Expect: topicWithMarks(allSettings).Config, Config: topicWithMarks(keyHashSetting).Config},
		RestoreTopic{Topic: topicWithMarks(retentionBytesSetting), Mark: "mark"},
	} {
		b := EncodeRecords([]Record{rec})
		got = append(got, hex.EncodeToString(b))
		recs, err := DecodeRecords(b)
		require.NoError(t, err)
		require.Equal(t, []Record{rec}, recs)
	}
	table, err := Restore(Image{Offset: 9, Level: LevelOfChoices, Topics: []Topic{topic}})
	require.NoError(t, err)
	got = append(got, hex.EncodeToString(table.Snapshot()))
	decoded, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	require.Equal(t, []Topic{topic}, decoded.Topics())

	golden, err := os.ReadFile("testdata/golden/level-16.txt")
	require.NoError(t, err)
	require.Equal(t, strings.Fields(string(golden)), got)
}

func TestRecordWithChoicesHasOneEncoding(t *testing.T) {
	plain := EncodeRecords([]Record{CreateTopic{Topic: topicWithMarks(allSettings)}})
	require.EqualValues(t, typeCreateTopicComplete, plain[2], "0.10.0 must read a topic without choices")
	chosen := EncodeRecords([]Record{CreateTopic{Topic: topicWithMarks(0)}})
	for name, marks := range map[string]byte{"no choices": byte(allSettings), "an unknown setting": 8} {
		chosen[len(chosen)-1] = marks
		_, err := DecodeRecords(chosen)
		require.ErrorIs(t, err, wire.ErrMalformed, name)
	}
	for _, inner := range []byte{typeDeleteTopic, typeWithChoices} {
		_, err := DecodeRecords(append([]byte{recordsFormatVersion, 1, typeWithChoices, inner}, make([]byte, 16)...))
		require.ErrorIs(t, err, wire.ErrMalformed, "around type %d", inner)
	}
}

func TestChoicesAreAnOptionalFieldOfMessages(t *testing.T) {
	byValue := topicWithMarks(allSettings).Config
	for marks := range allSettings {
		c := topicWithMarks(marks).Config
		requireOptionalField(t, wire.Decode[CreateTopicRequest], CreateTopicRequest{Config: byValue}, CreateTopicRequest{Config: c})
		requireOptionalField(t, wire.Decode[RestoreTopicRequest], RestoreTopicRequest{Config: byValue}, RestoreTopicRequest{Config: c})
		requireOptionalField(t, wire.Decode[Image], Image{Topics: []Topic{{Config: byValue}, {Config: byValue}}}, Image{Topics: []Topic{{Config: byValue}, {Config: c}}})

		older := ReplaceTopicConfigRequest{Change: ChangeTopic{Expect: byValue, Config: byValue}, OnlyValues: true}
		requireOptionalField(t, wire.Decode[ReplaceTopicConfigRequest], older, older)
		requireOptionalField(t, wire.Decode[ReplaceTopicConfigRequest], older, ReplaceTopicConfigRequest{Change: ChangeTopic{Expect: byValue, Config: c}})
	}
	values := TopicConfig{Retention: week}
	older := AlterTopicRequest{Config: values.WithoutChoices(), OnlyValues: true}
	requireOptionalField(t, wire.Decode[AlterTopicRequest], older, older)
	requireOptionalField(t, wire.Decode[AlterTopicRequest], older, AlterTopicRequest{Config: values})
}

func TestCountHeldMessagesStayCompatible(t *testing.T) {
	req := CountHeldRequest{ID: ID{Topic: UUID{1}, Partition: 2}, Limits: Limits{3, 4, 5}}
	requireOptionalField(t, wire.Decode[CountHeldRequest], req, req)
	resp := CountHeldResponse{Code: NotLeader, Problem: "a", Records: 6, Group: "b"}
	requireOptionalField(t, wire.Decode[CountHeldResponse], resp, resp)
	wiretest.StayCompatible(t, "testdata/golden/count-held.txt",
		wiretest.Of("CountHeldRequest", req),
		wiretest.Of("CountHeldResponse", resp))
}
