package kafka

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The settings in this file need [partition.LevelOfLifecycle], unless they have their defaults.
const (
	segmentAge         = "segment.ms"
	minCompactionLag   = "min.compaction.lag.ms"
	maxCompactionLag   = "max.compaction.lag.ms"
	tombstoneRetention = "delete.retention.ms"
)

// longestMillis is the longest time that a Duration holds, about 292 years.
const longestMillis = math.MaxInt64 / int64(time.Millisecond)

// A durationField selects one field of a configuration.
type durationField func(*samsa.TopicConfig) *time.Duration

// durationSetting returns a setting in milliseconds. A field of -1 is shown as minusOne: 0 if it
// means "none", and Kafka's largest number if it means "no limit".
func durationSetting(name string, field durationField, minusOne int64, doc string) setting {
	show := func(c samsa.TopicConfig) string {
		if d := *field(new(explicit(c))); d >= 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
		return strconv.FormatInt(minusOne, 10)
	}
	set := func(c *samsa.TopicConfig, v string) error {
		ms, err := strconv.ParseFloat(v, 64) // some tools write 6e5
		switch {
		case err != nil || math.IsNaN(ms) || ms < 0:
			return fmt.Errorf("is %q; it must be a number of milliseconds, 0 or more", v)
		case minusOne == 0 && ms == 0, minusOne != 0 && ms > float64(longestMillis):
			*field(c) = -1
		default:
			*field(c) = time.Duration(min(max(ms, 1), float64(longestMillis))) * time.Millisecond
		}
		return nil
	}
	return setting{name, kmsg.ConfigTypeLong, show, set, doc}
}

// explicit replaces the zero lifecycle settings of c by the values that they stand for.
func explicit(c samsa.TopicConfig) samsa.TopicConfig {
	c.SegmentAge = cmp.Or(c.SegmentAge, -1)
	c.MinCompactionLag = cmp.Or(c.MinCompactionLag, -1)
	c.MaxCompactionLag = cmp.Or(c.MaxCompactionLag, defaultMaxLag(c.MinCompactionLag))
	c.TombstoneRetention = cmp.Or(c.TombstoneRetention, partition.DefaultTombstoneRetention)
	return c
}

func defaultMaxLag(minLag time.Duration) time.Duration {
	return max(max(minLag, 0)+partition.DefaultMaxCompactionLag, -1) // -1 after an overflow
}

// withoutRepeats clears the lifecycle settings of a change that the topic has anyway, so that
// repeating a default needs no higher metadata level. For a new topic, current is zero.
func withoutRepeats(current, change samsa.TopicConfig) samsa.TopicConfig {
	clearIf := func(field *time.Duration, same time.Duration) {
		if *field == same {
			*field = 0
		}
	}
	now := explicit(current)
	clearIf(&change.SegmentAge, now.SegmentAge)
	clearIf(&change.MinCompactionLag, now.MinCompactionLag)
	clearIf(&change.TombstoneRetention, now.TombstoneRetention)
	current.MinCompactionLag = cmp.Or(change.MinCompactionLag, current.MinCompactionLag) // the default maximum follows it
	clearIf(&change.MaxCompactionLag, explicit(current).MaxCompactionLag)
	return change
}

// withinLevel adapts a new topic, or a change of current, to a cluster that is still being upgraded.
// Earlier releases accept some lifecycle settings and ignore them. Below the lifecycle level such a
// request is treated in the same way, so that it neither fails nor ends the chance to downgrade.
// Every other request stays as it is, and raises the level or is refused.
func (c *conn) withinLevel(ctx context.Context, current, change samsa.TopicConfig) samsa.TopicConfig {
	change = withoutRepeats(current, change)
	plain := change
	if plain.CompactAndDelete && !current.Compact {
		plain.Compact, plain.CompactAndDelete = false, false
	}
	if isNew := current.Name == ""; isNew {
		plain.SegmentAge = 0
		if d := plain.TombstoneRetention; d > 0 && d < partition.DefaultTombstoneRetention {
			plain.TombstoneRetention = 0
		}
	}
	if plain == change || plain.Level() >= partition.LevelOfLifecycle || c.l.hasLifecycleLevel(ctx) {
		return change
	}
	c.log(slog.LevelWarn, "topic settings ignored during an upgrade; set them again when it is complete",
		"topic", change.Name, "settings", plain.Mismatch(change))
	return plain
}

func (l *Listener) hasLifecycleLevel(ctx context.Context) bool {
	if l.router.MetadataLevel() < partition.LevelOfLifecycle {
		l.refresh(ctx)
	}
	return l.router.MetadataLevel() >= partition.LevelOfLifecycle
}
