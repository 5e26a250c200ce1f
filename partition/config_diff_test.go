package partition

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// If an existing topic differs from the requested one in a field, the error names the field, both
// values, and the call that changes the field.
func TestTopicConfigMismatchErrorNamesFieldAndHowToChangeIt(t *testing.T) {
	have := TopicConfig{Name: "rides", Partitions: 6, KeyHash: XXHash64}.WithDefaults(3, false)
	for _, tt := range []struct {
		want TopicConfig
		text string
	}{
		{TopicConfig{Partitions: 12}, "Partitions is 6, not 12 (add partitions with Client.AddPartitions)"},
		{TopicConfig{Partitions: 3}, "Partitions is 6, not 3 (partitions cannot be taken away)"},
		{TopicConfig{Replicas: 2}, "Replicas is 3, not 2 (change it with Client.Reassign, one partition after another)"},
		{TopicConfig{MinISR: 1}, "MinISR is 2, not 1 (change it with Client.AlterTopic)"},
		{TopicConfig{Retention: time.Hour}, "Retention is 168h0m0s, not 1h0m0s (change it with Client.AlterTopic)"},
		{TopicConfig{RetentionBytes: 5}, "RetentionBytes is -1, not 5 (change it with Client.AlterTopic)"},
		{TopicConfig{SegmentBytes: 2048}, "SegmentBytes is 67108864, not 2048 (it cannot be changed)"},
		{TopicConfig{MaxBatchBytes: 512}, "MaxBatchBytes is 1048576, not 512 (it can be raised, but not lowered)"},
		{TopicConfig{MaxBatchBytes: 2 << 20}, "MaxBatchBytes is 1048576, not 2097152 (change it with Client.AlterTopic)"},
		{TopicConfig{Compact: true}, "Compact is false, not true (change it with Client.AlterTopic)"},
		{TopicConfig{Durability: Unsynced}, "Durability is synced, not unsynced (it cannot be changed)"},
		{TopicConfig{KeyHash: Murmur2}, "KeyHash is xxhash64, not murmur2 (it cannot be changed)"},
	} {
		err := have.Mismatch(tt.want)
		require.ErrorIs(t, err, TopicExists)
		require.EqualError(t, err, "topic exists with another configuration: "+tt.text)
	}
	require.NoError(t, have.Mismatch(TopicConfig{}))
	require.NoError(t, have.Mismatch(have))
}

// Mismatch must compare every field of TopicConfig, including fields that are added later.
func TestTopicConfigComparisonCoversEveryField(t *testing.T) {
	var want TopicConfig
	for _, field := range settingFields() {
		want = withField(want, field.Name, 7)
	}
	text := TopicConfig{Name: "rides"}.Mismatch(want).Error()
	for _, field := range settingFields() {
		require.Contains(t, text, field.Name+" is ")
	}
	require.Equal(t, len(settingFields())-1, strings.Count(text, "; "), "one line: %s", text)
}
