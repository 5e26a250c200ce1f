package samsa

import (
	"context"
	"fmt"
	"strings"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// This file holds the request parameters that the broker decides, whatever a client sends.

// maxReadBytes bounds the records of one response, apart from its last batch. Together with the
// largest batch, that is the default message limit of package tcp.
const maxReadBytes = 16 << 20

func decodeRead(head []byte) (partition.ReadRequest, error) {
	req, err := partition.DecodeReadRequest(head)
	req.MaxBytes = min(req.MaxBytes, maxReadBytes)
	return req, err
}

func decodeSessionRead(head []byte) (partition.SessionRequest, error) {
	req, err := partition.DecodeSessionRequest(head)
	req.MaxBytes = min(req.MaxBytes, maxReadBytes)
	return req, err
}

// createTopic passes a request on to the controller. Any client may ask for the offsets topic,
// because the first use of a group creates it, but none may choose its configuration.
func (b *Broker) createTopic(ctx context.Context, req partition.CreateTopicRequest) partition.CreateTopicResponse {
	switch name := req.Config.Name; {
	case name == control.OffsetsTopic:
		req.Config = partition.TopicConfig{Name: name}
	case strings.EqualFold(name, control.OffsetsTopic): // it would prevent the creation of the real one
		if _, exists := b.node.Topic(name); !exists {
			text := fmt.Sprintf("name %q differs from topic %q by case alone", name, control.OffsetsTopic)
			return partition.CreateTopicResponse{Code: partition.InvalidTopic, Text: text}
		}
	}
	return b.node.HandleCreateTopic(ctx, req, cluster.NewUUID())
}
