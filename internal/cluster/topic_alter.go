package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// Alter applies the non-zero fields of cfg to the topic cfg.Name.
func (ta TopicAdmin) Alter(ctx context.Context, cfg partition.TopicConfig) error {
	op := fmt.Sprintf("alter topic %.300q", cfg.Name)
	found, err := ta.FindUserTopicFor(ctx, op, cfg.Name, acl.AlterConfigs)
	if err != nil {
		return err
	}
	if _, err := found.Config.With(partition.TopicConfig{KeyHash: cfg.KeyHash}); err != nil {
		return WrapError(op, err)
	}
	if err := ta.CheckKeyHistoryChange(ctx, found, cfg); err != nil {
		return WrapError(op, err)
	}
	if err := ta.CheckChoicesStorable(ctx, found.Config, cfg); err != nil {
		return WrapError(op, err)
	}
	if rest := cfg.ZeroResetFields(cfg); rest != cfg {
		if err := ta.restoreDefaults(ctx, found, cfg, rest); err != nil {
			return err
		}
		cfg = rest
	}
	_, err = SendAdminRequest(ctx, ta.router, op, protocol.AlterTopic, func(seen log.Offset) partition.AlterTopicRequest {
		return partition.AlterTopicRequest{Seen: seen, Topic: found.ID, Config: cfg}
	})
	if err == nil {
		ta.warnSuspiciousSettings(cfg)
	}
	return err
}

// restoreDefaults applies the fields of change that are [partition.UseDefault]. It first validates the rest.
func (ta TopicAdmin) restoreDefaults(ctx context.Context, t partition.Topic, change, rest partition.TopicConfig) error {
	return ta.ReplaceConfig(ctx, t, func(t partition.Topic) (partition.Topic, error) {
		if _, err := t.Config.With(rest); err != nil {
			return t, WrapError(fmt.Sprintf("alter topic %q", t.Config.Name), err)
		}
		t.Config = t.Config.ZeroResetFields(change)
		return t, nil
	})
}

// CheckChoicesStorable fails if change chooses a limit that the metadata level could store only as the default,
// which waits for handlers.
func (ta TopicAdmin) CheckChoicesStorable(ctx context.Context, stored, change partition.TopicConfig) error {
	isLost := stored.HardLimits(change) != stored.HardLimits(change.WithoutChoices())
	if !isLost || ta.router.IsKafka() || ta.router.MetadataLevel() >= partition.LevelOfChoices {
		return nil
	}
	if err := ta.router.Sync(ctx); err != nil || ta.router.MetadataLevel() >= partition.LevelOfChoices {
		return err
	}
	return responseError(partition.Unsupported, fmt.Sprintf("below metadata level %d, a Retention of 7 days or a RetentionBytes of 256 MiB "+
		"counts as the default, which waits for handlers; run `samsa upgrade finalize`, or choose another value", partition.LevelOfChoices))
}
