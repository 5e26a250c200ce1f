package differential

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const adminTimeoutMillis = 30_000

func TestDeleteTopics(t *testing.T) {
	run(t, func(c *client) {
		orders := c.createTopic("orders", 2)
		send(c, "before", 12, &kmsg.MetadataRequest{})
		send(c, "an existing topic", 1, &kmsg.DeleteTopicsRequest{TopicNames: []string{orders}, TimeoutMillis: adminTimeoutMillis})
		send(c, "a deleted topic", 1, &kmsg.DeleteTopicsRequest{TopicNames: []string{orders}, TimeoutMillis: adminTimeoutMillis})
		send(c, "after", 12, &kmsg.MetadataRequest{})
	})
}
