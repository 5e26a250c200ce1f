package partition

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	week        = 7 * 24 * time.Hour
	memoryLimit = 256 << 20
)

func TestOnlyZeroSettingsBecomeDefaults(t *testing.T) {
	defaults := TopicConfig{}.WithDefaults(1, true)
	require.Equal(t, TopicDefaults{Retention: week, RetentionBytes: memoryLimit}, defaults.Defaults)
	require.True(t, defaults.HasDefaultRetention())
	require.True(t, defaults.HasDefaultSize())
	require.Equal(t, defaults, defaults.WithDefaults(1, false), "a configuration that is passed on keeps its marks")

	chosen := TopicConfig{Retention: week, RetentionBytes: memoryLimit}.WithDefaults(1, true)
	require.Zero(t, chosen.Defaults)
	require.False(t, chosen.HasDefaultRetention())
	require.False(t, chosen.HasDefaultSize())
	require.Equal(t, defaults, chosen.WithoutChoices())

	edited := defaults
	edited.Retention = -1
	require.Equal(t, TopicDefaults{RetentionBytes: memoryLimit}, edited.WithDefaults(1, true).Defaults)
	require.False(t, TopicConfig{Retention: time.Hour, Defaults: TopicDefaults{Retention: time.Hour}}.HasDefaultRetention())
}

func TestWithChangesOnlyTheChoicesThatItStates(t *testing.T) {
	defaults := TopicConfig{KeyHash: XXHash64}.WithDefaults(1, true).WithoutChoices()
	chosen := defaults.withMarks(0)
	for name, tt := range map[string]struct {
		stored, change TopicConfig
		want           settingSet
	}{
		"defaults passed back":   {defaults, defaults, allSettings},
		"choices passed back":    {chosen, chosen, 0},
		"another setting":        {defaults, TopicConfig{LogAppendTime: true}, allSettings},
		"another after a choice": {chosen, TopicConfig{LogAppendTime: true}, 0},
		"the same retention":     {defaults, TopicConfig{Retention: week}, retentionBytesSetting | keyHashSetting},
		"the same size":          {defaults, TopicConfig{RetentionBytes: memoryLimit}, retentionSetting | keyHashSetting},
		"the same hash":          {defaults, TopicConfig{KeyHash: XXHash64}, allSettings},
		"earlier defaults":       {chosen, defaults, retentionSetting | retentionBytesSetting},
	} {
		got, err := tt.stored.With(tt.change)
		require.NoError(t, err, name)
		require.Equal(t, tt.want, got.markedSettings(), name)
	}
}

func TestKeepingChoicesOfAppliesOnlyToUnchangedValues(t *testing.T) {
	before := TopicConfig{Retention: week, RetentionBytes: 5, KeyHash: XXHash64}
	after := TopicConfig{Retention: week, RetentionBytes: -1, KeyHash: XXHash64}.WithoutChoices()
	require.Equal(t, TopicDefaults{RetentionBytes: -1}, after.KeepingChoicesOf(before).Defaults)
	require.Equal(t, TopicDefaults{Retention: week, KeyHash: XXHash64}, before.KeepingChoicesOf(after).Defaults)
}

func TestWithKeyHashOfCarriesTheChoice(t *testing.T) {
	chosen := TopicConfig{KeyHash: XXHash64}
	require.Equal(t, chosen, TopicConfig{}.WithKeyHashOf(chosen))
	require.Equal(t, chosen.WithoutChoices(), TopicConfig{}.WithKeyHashOf(chosen.WithoutChoices()))
}

func TestEndedHoldsAreChosenLimitsThatReplaceAnActiveDefault(t *testing.T) {
	type config = TopicConfig
	all := config{Retention: week, RetentionBytes: memoryLimit, TombstoneRetention: time.Hour}
	for name, tt := range map[string]struct {
		stored, change config
		want           Limits
	}{
		"defaults":           {config{}, all, Limits{Retention: week, RetentionBytes: memoryLimit}},
		"compacted":          {config{Compact: true}, all, Limits{TombstoneRetention: time.Hour}},
		"compact and delete": {config{CompactAndDelete: true}, all, Limits{Retention: week, TombstoneRetention: time.Hour}},
		"already chosen":     {config{CompactAndDelete: true, Retention: 1, TombstoneRetention: 1}, all, Limits{}},
		"chosen size":        {config{RetentionBytes: memoryLimit}, config{RetentionBytes: 1 << 30}, Limits{}},
		"no limits":          {config{CompactAndDelete: true}, config{Retention: -1, RetentionBytes: -1, TombstoneRetention: -1}, Limits{}},
		"no size limit":      {config{}, config{RetentionBytes: -1}, Limits{}},
		"marked values":      {config{}, config{}.WithDefaults(1, true), Limits{}},
	} {
		require.Equal(t, tt.want, tt.stored.WithDefaults(1, true).EndedHolds(tt.change), name)
	}
}
