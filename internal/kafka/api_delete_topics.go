package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteTopics, versions 1 to 6.
//
// Deletes topics by name or, in version 6, by ID, and requires OpDelete on each. A topic that the
// request names more than once has one result.

func (c *conn) handleDeleteTopics(ctx context.Context, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	var refs []topicRef
	for _, name := range req.TopicNames { // before version 6
		refs = append(refs, topicRef{name: name})
	}
	for _, t := range req.Topics {
		switch {
		case t.Topic != nil: // Kafka rejects a name with an ID, but earlier releases went by the name
			refs = append(refs, topicRef{name: *t.Topic})
		case t.TopicID != [16]byte{}:
			refs = append(refs, topicRef{byID: true, id: t.TopicID})
		default:
			rejected := kmsg.DeleteTopicsResponseTopic{}
			rejected.ErrorCode, rejected.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "give the name or the ID of a topic")
			resp.Topics = append(resp.Topics, rejected)
		}
	}

	mayNeedLookup := func(ref topicRef) bool { // even a denial depends on whether a visible topic exists
		return ref.byID || c.aclAllows(onTopic(acl.Describe, ref.name))
	}
	if c.aclAllows(onCluster(acl.Delete)) || slices.ContainsFunc(refs, mayNeedLookup) {
		c.listener.refreshMetadata(ctx)
	}
	var found []partition.Topic
	for _, ref := range distinctBy(refs, func(ref topicRef) topicRef { return ref }) {
		if t, result := c.topicToDelete(ref); result.ErrorCode == 0 {
			found = append(found, t)
		} else {
			resp.Topics = append(resp.Topics, result)
		}
	}
	found = distinctBy(found, func(t partition.Topic) partition.UUID { return t.ID }) // named once by name and once by ID
	results := make([]kmsg.DeleteTopicsResponseTopic, len(found))
	forEachParallel(len(found), func(i int) {
		t, result := found[i], &results[i]
		result.Topic, result.TopicID = &t.Config.Name, t.ID
		result.ErrorCode, result.ErrorMessage = adminError(c.listener.cfg.Client.DeleteTopic(ctx, t.Config.Name))
	})
	resp.Topics = append(resp.Topics, results...)
	return resp
}

// topicToDelete looks up one entry of a DeleteTopics request in the cached metadata, and checks that the
// client may delete it. If not, the result has an error. As in Kafka, the ACL Delete on the cluster covers all topics.
func (c *conn) topicToDelete(ref topicRef) (t partition.Topic, result kmsg.DeleteTopicsResponseTopic) {
	var exists bool
	if ref.byID {
		t, exists = c.listener.router.View.TopicByID(ref.id)
		result.TopicID, ref.name = ref.id, t.Config.Name
	} else {
		t, exists = c.listener.router.View.Topic(ref.name)
		result.Topic = &ref.name
	}
	toDelete, toDescribe, deleteAny := onTopic(acl.Delete, ref.name), onTopic(acl.Describe, ref.name), onCluster(acl.Delete)
	switch visible := c.aclAllows(toDescribe) || c.aclAllows(deleteAny); {
	case !exists && ref.byID:
		result.ErrorCode = errcode.UnknownTopicID
	case !exists && visible:
		result.ErrorCode = errcode.UnknownTopicOrPartition
	case c.checkACL(toDelete, deleteAny) != 0:
		if ref.byID && !visible { // the response must not reveal the name
			result.ErrorCode, result.ErrorMessage = errcode.WithMessage(toDelete.denialCode(), c.caller.Principal+" lacks the permission Delete on this topic")
			break
		}
		result.Topic = &ref.name
		result.ErrorCode, result.ErrorMessage = c.deny(toDelete)
	case !ref.byID && c.checkACL(toDescribe, deleteAny) != 0:
		result.ErrorCode, result.ErrorMessage = c.deny(toDescribe)
	case !c.callbackAllows(toDelete):
		result.ErrorCode = toDelete.denialCode()
	}
	return t, result
}
