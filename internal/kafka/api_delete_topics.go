package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteTopics, versions 1 to 6.
//
// Deletes topics by name or, in version 6, by ID, and requires OpDelete on each.

func (c *conn) handleDeleteTopics(ctx context.Context, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	for i := range req.TopicNames { // before version 6
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &req.TopicNames[i]})
	}
	resp := kmsg.NewPtrDeleteTopicsResponse()
	resp.Topics = make([]kmsg.DeleteTopicsResponseTopic, len(req.Topics))
	forEachParallel(len(req.Topics), func(i int) {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic, respTopic.TopicID = reqTopic.Topic, reqTopic.TopicID
		var t partition.Topic
		if reqTopic.Topic != nil {
			t, respTopic.ErrorCode = c.listener.topicByName(ctx, *reqTopic.Topic)
		} else if t, respTopic.ErrorCode = c.listener.topicByID(ctx, reqTopic.TopicID); respTopic.ErrorCode == 0 {
			respTopic.Topic = &t.Config.Name
		}
		switch {
		case respTopic.ErrorCode != 0:
		case !c.isAuthorized(samsa.OpDelete, t.Config.Name, ""):
			respTopic.ErrorCode = errcode.TopicAuthorizationFailed
		default:
			respTopic.TopicID = t.ID
			respTopic.ErrorCode, respTopic.ErrorMessage = adminError(c.listener.cfg.Client.DeleteTopic(ctx, t.Config.Name))
		}
	})
	return resp
}
