package topics

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestPlanChangesCoversEverySetting(t *testing.T) {
	const safe, unchanged = "", "unchanged"
	const hour = time.Hour
	type row struct {
		stored, declared any
		want             string
	}
	rows := map[string][]row{
		"Partitions":         {{2, 3, refusalReorders}, {2, 1, refusalReorders}},
		"Replicas":           {{2, 3, refusalMoves}, {3, 2, refusalMoves}},
		"MinISR":             {{1, 2, safe}, {2, 1, refusalLoses}},
		"Retention":          {{hour, 2 * hour, safe}, {hour, -1, safe}, {2 * hour, hour, refusalLoses}, {-1, hour, refusalLoses}, {0, hour, refusalUnknown}},
		"RetentionBytes":     {{1, 2, safe}, {1, -1, safe}, {2, 1, refusalLoses}, {-1, 1, refusalLoses}},
		"SegmentBytes":       {{2000, 3000, refusalImmutable}},
		"MaxBatchBytes":      {{2000, 3000, safe}, {3000, 2000, refusalRejects}},
		"Compact":            {{false, true, refusalLoses}, {true, false, unchanged}},
		"CompactAndDelete":   {{false, true, refusalLoses}},
		"Durability":         {{partition.Synced, partition.Unsynced, refusalImmutable}},
		"KeyHash":            {{partition.XXHash64, partition.Murmur2, refusalReorders}, {partition.Murmur2, partition.XXHash64, refusalReorders}},
		"SegmentAge":         {{0, hour, safe}, {hour, -1, safe}, {0, -1, unchanged}},
		"MinCompactionLag":   {{0, hour, safe}, {-1, hour, safe}, {2 * hour, hour, refusalLoses}, {hour, -1, refusalLoses}, {0, -1, unchanged}},
		"MaxCompactionLag":   {{0, hour, safe}, {hour, -1, safe}, {0, 24 * hour, unchanged}},
		"TombstoneRetention": {{0, 48 * hour, safe}, {0, -1, safe}, {0, hour, refusalLoses}, {-1, 48 * hour, refusalLoses}},
		"LogAppendTime":      {{false, true, refusalRetimes}},
		"MaxTimestampAge":    {{hour, 2 * hour, safe}, {hour, -1, safe}, {0, hour, refusalRejects}},
		"MaxTimestampAhead":  {{0, 2 * hour, safe}, {0, time.Minute, refusalRejects}, {-1, 2 * hour, refusalRejects}},
		"KeyHistory":         {{false, true, unchanged}, {true, false, unchanged}}, // an App turns it on separately
	}
	named := partition.TopicConfig{Name: "t"}
	for _, field := range reflect.VisibleFields(reflect.TypeOf(named))[1:] {
		if field.Name == "Defaults" { // no setting
			continue
		}
		require.NotEmpty(t, rows[field.Name], "PlanChanges needs a rule for %s", field.Name)
		with := func(cfg partition.TopicConfig, value any) partition.TopicConfig {
			reflect.ValueOf(&cfg).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(value).Convert(field.Type))
			return cfg
		}
		for _, r := range rows[field.Name] {
			name := fmt.Sprint(field.Name, r)
			stored, declared := with(named.WithDefaults(3, false), r.stored), with(named, r.declared)
			require.Empty(t, PlanChanges(stored, named), name)
			require.Empty(t, PlanChanges(stored, stored), name)
			changes := PlanChanges(stored, declared)
			if r.want == unchanged {
				require.Empty(t, changes, name)
				continue
			}
			require.Len(t, changes, 1, name)
			require.Equal(t, Change{field.Name, changes[0].Value, declared, r.want}, changes[0], name)
			if r.want == safe {
				altered, err := stored.With(declared)
				require.NoError(t, err, name)
				require.Empty(t, PlanChanges(altered, declared), name)
			}
		}
	}
}

func TestPlanChangesTurnsADefaultThatWaitsIntoTheDeclaredChoice(t *testing.T) {
	type config = partition.TopicConfig
	const day = 24 * time.Hour
	defaults := config{CompactAndDelete: true}.WithDefaults(1, false)
	for field, declared := range map[string]config{"Retention": {Retention: 7 * day}, "TombstoneRetention": {TombstoneRetention: day}} {
		changes := PlanRaises(defaults, declared)
		require.Len(t, changes, 1, field)
		require.Equal(t, field, changes[0].Field)
		require.False(t, changes[0].KeepsRecords(defaults), field)
		chosen, err := defaults.With(changes[0].Settings)
		require.NoError(t, err)
		require.Empty(t, PlanChanges(chosen, declared), field)
		require.Empty(t, PlanChanges(chosen, defaults), "no automatic change takes a choice back")
	}
	require.Empty(t, PlanChanges(defaults, config{RetentionBytes: -1}), "this default waits for nothing")

	changes := PlanRaises(config{Retention: day}.WithDefaults(1, false), config{}.WithDefaults(1, false))
	require.True(t, changes[0].Settings.HasDefaultRetention(), "a declared default stays one")
}
