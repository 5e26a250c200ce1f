package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// ReplaceConfig replaces the Config and KafkaConfigs of a topic by those that edit returns. The
// change is atomic: if the topic is no longer the one that edit was given, edit is called again with
// newer metadata. An error of edit is returned unwrapped, and only if it applies to the current topic.
func (ta TopicAdmin) ReplaceConfig(ctx context.Context, topic partition.Topic, edit func(partition.Topic) (partition.Topic, error)) error {
	var editErr error
	op := fmt.Sprintf("alter topic %q", topic.Config.Name)
	_, err := SendAdminRequest(ctx, ta.router, op, protocol.ReplaceTopicConfig, func(seen log.Offset) partition.ReplaceTopicConfigRequest {
		if latest, ok := ta.router.View.TopicByID(topic.ID); ok {
			topic = latest
		}
		var next partition.Topic
		if next, editErr = edit(topic); editErr == nil {
			editErr = ta.CheckChoicesStorable(ctx, next.Config, next.Config)
		}
		if editErr != nil {
			next = topic // the controller then only confirms that the topic is current
		}
		return partition.ReplaceTopicConfigRequest{Seen: seen, Change: partition.ChangeTopic{
			Topic: topic.ID, Expect: topic.Config, Config: next.Config, ExpectKafkaConfigs: topic.KafkaConfigs, KafkaConfigs: next.KafkaConfigs,
		}}
	})
	if err != nil {
		return err
	}
	return editErr
}
