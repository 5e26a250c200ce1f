package partition

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// settingFields returns the fields of TopicConfig that are settings.
func settingFields() []reflect.StructField {
	all := reflect.VisibleFields(reflect.TypeFor[TopicConfig]())
	return slices.DeleteFunc(all, func(f reflect.StructField) bool { return f.Name == "Defaults" })
}

// withField returns c with the named field set to v. A bool or string field gets a non-zero value.
func withField(c TopicConfig, name string, v int64) TopicConfig {
	switch field := reflect.ValueOf(&c).Elem().FieldByName(name); {
	case field.CanInt():
		field.SetInt(v)
	case field.CanUint():
		field.SetUint(uint64(v))
	case field.Kind() == reflect.Bool:
		field.SetBool(true)
	default:
		field.SetString("x")
	}
	return c
}

func TestEveryTopicConfigFieldHasOneRowInTopicSettings(t *testing.T) {
	for _, field := range settingFields() {
		diffs := TopicConfig{}.differences(withField(TopicConfig{}, field.Name, 1))
		require.Len(t, diffs, 1, "rows of topicSettings that access %s", field.Name)
		require.Equal(t, field.Name, diffs[0].field)
	}
}

// The table and the encodings must agree, or a broker would receive a record that it cannot read.
func TestEveryTopicSettingIsStoredInRecordOfItsLevel(t *testing.T) {
	levelOfType := map[byte]int32{
		typeCreateTopic:            1,
		typeCreateTopicWithKeyHash: levelOfKeyHash,
		typeCreateTopicExtended:    levelOfCleanupSettings,
		typeCreateTopicComplete:    levelOfKafkaConfigs,

		typeCreateTopicWithKeyHistory: levelOfKeyHistory,
	}
	for _, field := range settingFields() {
		c := withField(TopicConfig{KeyHash: XXHash64}, field.Name, 1).WithoutChoices()
		records := []Record{CreateTopic{Topic: Topic{Config: c}}}
		entry := EncodeRecords(records)
		recordType := entry[2] // after the version and the count
		require.Equal(t, levelOfType[recordType], c.Level(), field.Name)
		decoded, err := DecodeRecords(entry)
		require.NoError(t, err, field.Name)
		require.Equal(t, records, decoded, field.Name)
	}
}

func TestTopicSettingsAreValidatedAtTheirBoundaries(t *testing.T) {
	const ms = int64(time.Millisecond)
	validOptional, invalidOptional := []int64{-1, 0, ms, math.MaxInt64}, []int64{-3, 1, ms - 1}
	base := TopicConfig{Name: "rides", MinISR: 1}.WithDefaults(3, false)
	for _, tt := range []struct {
		field          string
		valid, invalid []int64
		text           string
	}{
		{"Partitions", []int64{1, 10_000}, []int64{-1, 0, 10_001}, "it may be 1 to 10000"},
		{"Replicas", []int64{1, 64}, []int64{-1, 0, 65}, "it may be 1 to 64"},
		{"MinISR", []int64{1, 3}, []int64{-1, 0, 4}, "it may be 1 to Replicas, which is 3"},
		{"Retention", []int64{-1, ms}, []int64{-3, 0, ms - 1}, "it may be 1ms or more, or -1 for ever"},
		{"RetentionBytes", []int64{-1, 1}, []int64{-3, 0}, "it may be 1 or more, or -1 for no limit"},
		{"SegmentBytes", []int64{1024, 1 << 30}, []int64{-1, 0, 1023, 1<<30 + 1}, "it may be 1024 to 1073741824"},
		{"MaxBatchBytes", []int64{256, 64 << 20}, []int64{-1, 0, 255, 64<<20 + 1}, "it may be 256 to 67108864"},
		{"Durability", []int64{0, 2}, []int64{3}, "has no level 3"},
		{"KeyHash", []int64{0, 1, 2}, []int64{3}, "has no value 3"},
		{"SegmentAge", validOptional, invalidOptional, "-1 for the default"},
		{"MinCompactionLag", validOptional, invalidOptional, "-1 for none"},
		{"MaxCompactionLag", validOptional, invalidOptional, "-1 for no limit"},
		{"TombstoneRetention", validOptional, invalidOptional, "-1 for ever"},
		{"MaxTimestampAge", validOptional, invalidOptional, "-1 for no limit"},
		{"MaxTimestampAhead", validOptional, invalidOptional, "-1 for no limit"},
	} {
		for _, v := range tt.valid {
			require.NoError(t, withField(base, tt.field, v).Validate())
		}
		for _, v := range tt.invalid {
			err := withField(base, tt.field, v).Validate()
			require.ErrorIs(t, err, InvalidTopic, "%s = %d", tt.field, v)
			require.Regexp(t, ": "+tt.field+" .*"+tt.text+"$", err.Error())
		}
	}
}

func TestZeroTopicSettingsMatchTheirDefaults(t *testing.T) {
	require.NoError(t, TopicConfig{}.Mismatch(TopicConfig{
		SegmentAge: -1, MinCompactionLag: -1, MaxCompactionLag: 24 * time.Hour, TombstoneRetention: 24 * time.Hour,
		MaxTimestampAge: -1, MaxTimestampAhead: time.Hour,
	}))
}
