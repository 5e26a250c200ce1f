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

// The lifecycle settings. Values other than their defaults need [partition.LevelOfCleanupSettings].
const (
	configSegmentMs          = "segment.ms"
	configMinCompactionLagMs = "min.compaction.lag.ms"
	configMaxCompactionLagMs = "max.compaction.lag.ms"
	configDeleteRetentionMs  = "delete.retention.ms"
)

// maxDurationMillis is the longest time that a Duration holds, about 292 years.
const maxDurationMillis = math.MaxInt64 / int64(time.Millisecond)

// A durationField selects one duration field of a topic configuration.
type durationField func(*samsa.TopicConfig) *time.Duration

// durationSetting returns a setting in milliseconds. A field value of -1 is reported as minusOne,
// which is 0 if -1 means "none" and math.MaxInt64 if it means "no limit".
func durationSetting(name string, field durationField, minusOne int64, doc string) topicSetting {
	format := func(c samsa.TopicConfig) string {
		if d := *field(new(withCleanupDefaults(c))); d >= 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
		return strconv.FormatInt(minusOne, 10)
	}
	parse := func(c *samsa.TopicConfig, v string) error {
		ms, err := strconv.ParseFloat(v, 64) // some tools write 6e5
		switch {
		case err != nil || math.IsNaN(ms) || ms < 0:
			return fmt.Errorf("is %q; it must be a number of milliseconds, 0 or more", v)
		case minusOne == 0 && ms == 0, minusOne != 0 && ms > float64(maxDurationMillis):
			*field(c) = -1
		default:
			*field(c) = time.Duration(min(max(ms, 1), float64(maxDurationMillis))) * time.Millisecond
		}
		return nil
	}
	return topicSetting{name, kmsg.ConfigTypeLong, format, parse, doc}
}

// withCleanupDefaults replaces the zero lifecycle settings of c with the defaults that they stand
// for.
func withCleanupDefaults(c samsa.TopicConfig) samsa.TopicConfig {
	c.SegmentAge = cmp.Or(c.SegmentAge, -1)
	c.MinCompactionLag = cmp.Or(c.MinCompactionLag, -1)
	c.MaxCompactionLag = cmp.Or(c.MaxCompactionLag, defaultMaxCompactionLag(c.MinCompactionLag))
	c.TombstoneRetention = cmp.Or(c.TombstoneRetention, partition.DefaultTombstoneRetention)
	return c
}

func defaultMaxCompactionLag(minLag time.Duration) time.Duration {
	return max(max(minLag, 0)+partition.DefaultMaxCompactionLag, -1) // -1 after an overflow
}

// withoutUnchangedCleanupSettings clears the lifecycle settings in change that the topic already
// has, so that repeating a default needs no higher metadata level. For a new topic, current is
// zero.
func withoutUnchangedCleanupSettings(current, change samsa.TopicConfig) samsa.TopicConfig {
	clearIf := func(field *time.Duration, same time.Duration) {
		if *field == same {
			*field = 0
		}
	}
	effective := withCleanupDefaults(current)
	clearIf(&change.SegmentAge, effective.SegmentAge)
	clearIf(&change.MinCompactionLag, effective.MinCompactionLag)
	clearIf(&change.TombstoneRetention, effective.TombstoneRetention)
	current.MinCompactionLag = cmp.Or(change.MinCompactionLag, current.MinCompactionLag) // the default maximum depends on it
	clearIf(&change.MaxCompactionLag, withCleanupDefaults(current).MaxCompactionLag)
	return change
}

// adaptConfigToMetadataLevel adapts a new topic, or a change to current, for a cluster that is still
// being upgraded. Earlier releases accept some lifecycle settings and ignore them. Below the
// lifecycle level such a request is treated in the same way, so that it neither fails nor rules out
// a downgrade. Any other request is left as it is, and either raises the level or is rejected.
func (c *conn) adaptConfigToMetadataLevel(ctx context.Context, current, change samsa.TopicConfig) samsa.TopicConfig {
	change = withoutUnchangedCleanupSettings(current, change)
	compatible := change
	if compatible.CompactAndDelete && !current.Compact {
		compatible.Compact, compatible.CompactAndDelete = false, false
	}
	if isNew := current.Name == ""; isNew {
		compatible.SegmentAge = 0
		if d := compatible.TombstoneRetention; d > 0 && d < partition.DefaultTombstoneRetention {
			compatible.TombstoneRetention = 0
		}
	}
	if compatible == change || compatible.Level() >= partition.LevelOfCleanupSettings || c.listener.clusterSupportsCleanupSettings(ctx) {
		return change
	}
	c.log(slog.LevelWarn, "topic settings ignored during an upgrade; set them again when it is complete",
		"topic", change.Name, "settings", compatible.Mismatch(change))
	return compatible
}

// clusterSupportsCleanupSettings reports whether the cluster has reached the lifecycle level. It
// refreshes the metadata before it reports false.
func (l *Listener) clusterSupportsCleanupSettings(ctx context.Context) bool {
	if l.router.MetadataLevel() < partition.LevelOfCleanupSettings {
		l.refreshMetadata(ctx)
	}
	return l.router.MetadataLevel() >= partition.LevelOfCleanupSettings
}
