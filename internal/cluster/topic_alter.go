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
	_, err = SendAdminRequest(ctx, ta.router, op, protocol.AlterTopic, func(seen log.Offset) partition.AlterTopicRequest {
		return partition.AlterTopicRequest{Seen: seen, Topic: found.ID, Config: cfg}
	})
	if err == nil {
		ta.warnSuspiciousSettings(cfg)
	}
	return err
}
