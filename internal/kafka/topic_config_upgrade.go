package kafka

import (
	"context"
	"log/slog"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/partition"
)

// Below [partition.LevelOfKafkaConfigs], a cluster is still being upgraded. A request that earlier
// releases accepted then has the effect that it had in them, so that it neither fails nor rules out
// a downgrade. Any other request either raises the level or is rejected.

// ignoredByEarlierReleases lists the configs that earlier releases accept for a new topic, and drop.
var ignoredByEarlierReleases = []string{
	"segment.jitter.ms", "segment.index.bytes", "index.interval.bytes", "file.delete.delay.ms", "preallocate",
	"min.cleanable.dirty.ratio", "flush.messages", "flush.ms",
}

// hasMetadataLevel reports whether the cluster has reached a level. It refreshes the metadata before
// it reports false.
func (l *Listener) hasMetadataLevel(ctx context.Context, level int32) bool {
	if l.router.MetadataLevel() < level {
		l.refreshMetadata(ctx)
	}
	return l.router.MetadataLevel() >= level
}

// adaptNewTopicToUpgrade removes from a new topic the settings that earlier releases ignore, unless
// it has others that raise the level anyway.
func (c *conn) adaptNewTopicToUpgrade(t partition.Topic) partition.Topic {
	dropped := topicconfig.StoredOnly(t)
	cfg := c.listener.changedFields(samsa.TopicConfig{}, t.Config)
	if cfg.Level() == partition.LevelOfKafkaConfigs || slices.ContainsFunc(dropped, func(name string) bool { return !slices.Contains(ignoredByEarlierReleases, name) }) {
		return t
	}
	if len(dropped) > 0 {
		c.warnSettingsIgnored(cfg.Name, dropped)
	}
	compatible := cfg
	if cfg.CompactAndDelete {
		compatible.Compact, compatible.CompactAndDelete = false, false
	}
	compatible.SegmentAge = 0
	if d := cfg.TombstoneRetention; d > 0 && d < partition.DefaultTombstoneRetention {
		compatible.TombstoneRetention = 0
	}
	return partition.Topic{Config: c.preferCompatibleConfig(cfg, compatible)}
}

// alterTopicDuringUpgrade makes a change with Client.AlterTopic, which every controller serves, if
// that can express it.
func (c *conn) alterTopicDuringUpgrade(ctx context.Context, t partition.Topic, change configChange, validateOnly bool) (int16, *string) {
	l, cl := c.listener, c.listener.topicConfigs()
	edit := l.topicEditor(change)
	next, err := edit(t)
	if err != nil || validateOnly {
		return configError(err)
	}
	cfg := l.changedFields(t.Config, next.Config)
	result, err := t.Config.With(cfg)
	if err != nil || cl.Effective(result) != cl.Effective(next.Config) || cfg.Level() == partition.LevelOfKafkaConfigs || len(topicconfig.StoredOnly(next)) > 0 {
		return l.alterTopic(ctx, t, edit, false)
	}
	compatible := cfg
	if cfg.CompactAndDelete && !t.Config.Compact {
		compatible.Compact, compatible.CompactAndDelete = false, false
	}
	return configError(l.cfg.Client.AlterTopic(ctx, c.preferCompatibleConfig(cfg, compatible)))
}

// changedFields returns the argument of Client.AlterTopic that comes closest to turning current into
// next. It omits the values that stay the same, because even a default may need a higher level if it
// is explicit. For a new topic, current is zero.
func (l *Listener) changedFields(current, next samsa.TopicConfig) samsa.TopicConfig {
	cl := l.topicConfigs()
	before, change := cl.Effective(current), cl.Effective(next)
	current.MinCompactionLag = next.MinCompactionLag
	before.MaxCompactionLag = cl.Effective(current).MaxCompactionLag // the default maximum follows the new minimum
	if current.Name == "" {                                          // the controller chooses these defaults
		change.Replicas, change.MinISR, change.RetentionBytes = next.Replicas, next.MinISR, next.RetentionBytes
	} else {
		change.Partitions, change.Replicas, change.KeyHash = 0, 0, 0
		clearIfEqual(&change.MinISR, before.MinISR)
		clearIfEqual(&change.RetentionBytes, before.RetentionBytes)
	}
	clearIfEqual(&change.Retention, before.Retention)
	clearIfEqual(&change.SegmentBytes, before.SegmentBytes)
	clearIfEqual(&change.MaxBatchBytes, before.MaxBatchBytes)
	clearIfEqual(&change.SegmentAge, before.SegmentAge)
	clearIfEqual(&change.MinCompactionLag, before.MinCompactionLag)
	clearIfEqual(&change.MaxCompactionLag, before.MaxCompactionLag)
	clearIfEqual(&change.TombstoneRetention, before.TombstoneRetention)
	clearIfEqual(&change.MaxTimestampAge, before.MaxTimestampAge)
	clearIfEqual(&change.MaxTimestampAhead, before.MaxTimestampAhead)
	return change
}

func clearIfEqual[T comparable](field *T, value T) {
	if *field == value {
		*field = *new(T)
	}
}

// preferCompatibleConfig returns compatible, which is cfg without the cleanup settings that earlier
// releases ignore, if that keeps the cluster below [partition.LevelOfCleanupSettings].
func (c *conn) preferCompatibleConfig(cfg, compatible samsa.TopicConfig) samsa.TopicConfig {
	const level = partition.LevelOfCleanupSettings
	if compatible == cfg || compatible.Level() >= level || c.listener.router.MetadataLevel() >= level {
		return cfg
	}
	c.warnSettingsIgnored(cfg.Name, compatible.Mismatch(cfg))
	return compatible
}

func (c *conn) warnSettingsIgnored(topic string, settings any) {
	c.log(slog.LevelWarn, "topic settings ignored during an upgrade; set them again when it is complete", "topic", topic, "settings", settings)
}
