package differential

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// route sends req where a Kafka client would, and returns the response. Like a client, it retries while
// a coordinator is moving, loading or completing a transaction, and merges the responses of several brokers.
func (c *client) route(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	var merged kmsg.Response
	poll(func() bool {
		merged = nil
		for _, addr := range c.destinations(req) {
			merged = merge(merged, c.exchange(addr, req))
		}
		return c.broker != 0 || merged == nil || !hasErrorCode(merged, kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions)
	})
	return merged
}

// destinations returns the addresses that get req. A request for several partitions or groups goes to
// the leader or coordinator of the first.
func (c *client) destinations(req kmsg.Request) []string {
	c.t.Helper()
	if c.isUser {
		return []string{c.cluster.loginAddr}
	}
	if c.broker != 0 || c.opts.sasl {
		return []string{c.addrOf(c.broker)}
	}
	switch req := req.(type) {
	case *kmsg.ListGroupsRequest, *kmsg.ListTransactionsRequest, *kmsg.DescribeLogDirsRequest:
		return slices.Sorted(maps.Values(c.brokers))
	case *kmsg.FetchRequest:
		if req.SessionID == 0 || c.state.fetchAddr == "" {
			c.state.fetchAddr = c.addrOf(c.leaderFor(req))
		}
		return []string{c.state.fetchAddr}
	case *kmsg.ProduceRequest, *kmsg.ListOffsetsRequest, *kmsg.DeleteRecordsRequest, *kmsg.OffsetForLeaderEpochRequest:
		return []string{c.addrOf(c.leaderFor(req))}
	case *kmsg.ShareFetchRequest, *kmsg.ShareAcknowledgeRequest:
		return []string{c.addrOf(shareLeader)}
	case kmsg.GroupCoordinatorRequest, *kmsg.ConsumerGroupDescribeRequest:
		group := cmp.Or(firstField[string](req, "Group"), firstField[string](req, "GroupID"))
		if groups := slices.Concat(firstField[[]string](req, "Groups"), firstField[[]string](req, "GroupIDs")); len(groups) > 0 {
			group = groups[0]
		}
		return []string{c.addrOf(c.coordinator(groupCoordinator, group))}
	case kmsg.TxnCoordinatorRequest:
		if name := firstField[string](req, "TransactionalID"); name != "" {
			return []string{c.addrOf(c.coordinator(transactionCoordinator, name))}
		}
	case kmsg.AdminRequest:
		return []string{c.addrOf(c.metadata().ControllerID)}
	case *kmsg.DescribeConfigsRequest:
		if len(req.Resources) > 0 && req.Resources[0].ResourceType != kmsg.ConfigResourceTypeTopic {
			id, _ := strconv.ParseInt(req.Resources[0].ResourceName, 10, 32)
			return []string{c.addrOf(int32(id))}
		}
	}
	return []string{c.cluster.bootstrap}
}

// addrOf returns the address of a broker, or the bootstrap address if there is no such broker.
func (s *session) addrOf(broker int32) string { return cmp.Or(s.brokers[broker], s.cluster.bootstrap) }

// metadata describes the brokers and the given topics, without creating them.
func (s *session) metadata(topics ...kmsg.MetadataRequestTopic) *kmsg.MetadataResponse {
	s.t.Helper()
	req := &kmsg.MetadataRequest{Version: 12, Topics: append([]kmsg.MetadataRequestTopic{}, topics...)}
	resp := s.control.exchange(s.cluster.bootstrap, req)
	require.NotNil(s.t, resp, "the broker closed the connection after a Metadata request")
	s.aliases.learn(s.control.id, req, resp)
	return resp.(*kmsg.MetadataResponse)
}

// leaderFor returns the leader of the first partition in req, or 0 if that does not exist.
func (s *session) leaderFor(req kmsg.Request) int32 {
	topic := kmsg.MetadataRequestTopic{TopicID: firstField[[16]byte](req, "TopicID")}
	if topic.TopicID == [16]byte{} {
		topic.Topic = new(firstField[string](req, "Topic"))
	}
	for _, t := range s.metadata(topic).Topics {
		for _, p := range t.Partitions {
			if p.Partition == firstField[int32](req, "Partition") {
				return p.Leader
			}
		}
	}
	return 0
}

// The key types of FindCoordinator.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
)

// coordinator returns the node ID of a coordinator, or -1 if the key is rejected.
func (s *session) coordinator(keyType int8, key string) int32 {
	var resp *kmsg.FindCoordinatorResponse
	poll(func() bool {
		resp = s.control.exchange(s.cluster.bootstrap, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: keyType, CoordinatorKey: key}).(*kmsg.FindCoordinatorResponse)
		return !hasErrorCode(resp, kerr.CoordinatorNotAvailable)
	})
	return resp.NodeID
}

// merge adds one broker's response to those of the previous brokers. Log directories become one.
func merge(into, resp kmsg.Response) kmsg.Response {
	if dirs, ok := resp.(*kmsg.DescribeLogDirsResponse); ok && into == nil { // a listener without peers reports all brokers
		into = &kmsg.DescribeLogDirsResponse{Version: dirs.Version}
	}
	if into == nil || resp == nil {
		return resp
	}
	switch into := into.(type) {
	case *kmsg.ListGroupsResponse:
		resp := resp.(*kmsg.ListGroupsResponse)
		into.ErrorCode, into.Groups = cmp.Or(into.ErrorCode, resp.ErrorCode), append(into.Groups, resp.Groups...)
	case *kmsg.ListTransactionsResponse:
		resp := resp.(*kmsg.ListTransactionsResponse)
		into.ErrorCode, into.TransactionStates = cmp.Or(into.ErrorCode, resp.ErrorCode), append(into.TransactionStates, resp.TransactionStates...)
	case *kmsg.DescribeLogDirsResponse:
		resp := resp.(*kmsg.DescribeLogDirsResponse)
		into.ErrorCode = cmp.Or(into.ErrorCode, resp.ErrorCode)
		for _, dir := range resp.Dirs {
			if len(into.Dirs) == 0 {
				into.Dirs = append(into.Dirs, dir)
			} else {
				mergeLogDir(&into.Dirs[0], dir)
			}
		}
	}
	return into
}

func mergeLogDir(into *kmsg.DescribeLogDirsResponseDir, dir kmsg.DescribeLogDirsResponseDir) {
	into.ErrorCode = cmp.Or(into.ErrorCode, dir.ErrorCode)
	for _, topic := range dir.Topics {
		if i := slices.IndexFunc(into.Topics, func(t kmsg.DescribeLogDirsResponseDirTopic) bool { return t.Topic == topic.Topic }); i >= 0 {
			into.Topics[i].Partitions = append(into.Topics[i].Partitions, topic.Partitions...)
		} else {
			into.Topics = append(into.Topics, topic)
		}
	}
}

func hasErrorCode(resp kmsg.Response, errs ...*kerr.Error) bool {
	return slices.ContainsFunc(allFields[int16](resp, "ErrorCode"), func(code int16) bool {
		return slices.ContainsFunc(errs, func(err *kerr.Error) bool { return err.Code == code })
	})
}

// firstField returns the first result of allFields, or the zero value. It skips empty strings, which
// stand for fields that the message's version lacks.
func firstField[T any](message any, name string) (zero T) {
	for _, value := range allFields[T](message, name) {
		if any(value) != "" {
			return value
		}
	}
	return zero
}

// allFields returns the values of all fields in a message that have the given name and the type T.
func allFields[T any](message any, name string) (values []T) {
	forEachStruct(reflect.ValueOf(message), func(v reflect.Value) {
		if f := reflect.Indirect(v.FieldByName(name)); f.IsValid() {
			if value, ok := reflect.TypeAssert[T](f); ok {
				values = append(values, value)
			}
		}
	})
	return values
}

// forEachStruct calls fn for every struct in v, parents first.
func forEachStruct(v reflect.Value, fn func(reflect.Value)) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct:
		fn(v)
		for i := range v.NumField() {
			if v.Field(i).CanInterface() {
				forEachStruct(v.Field(i), fn)
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			forEachStruct(v.Index(i), fn)
		}
	}
}
