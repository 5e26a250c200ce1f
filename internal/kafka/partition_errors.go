package kafka

import (
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file has the checks that the requests about records apply to a topic and its partitions.

// leaderEpochError compares the leader epoch in a client's request with the partition's (KIP-320).
// A negative epoch matches any.
//
// The listener could serve a client with an outdated epoch, but the error is what makes the client
// verify its position with OffsetForLeaderEpoch. Without it, the client would silently skip records
// after an unclean election.
func leaderEpochError(st partition.State, clientEpoch log.Epoch) int16 {
	switch {
	case clientEpoch < 0 || clientEpoch == st.Epoch:
		return 0
	case clientEpoch < st.Epoch:
		return errcode.FencedLeaderEpoch
	default:
		return errcode.UnknownLeaderEpoch
	}
}

// partitionOrEpochError is like partitionError, and also checks the client's leader epoch.
func (l *Listener) partitionOrEpochError(t partition.Topic, n int32, topicCode int16, clientEpoch int32) int16 {
	if code := partitionError(t, n, topicCode); code != 0 {
		return code
	}
	st, known := l.router.View.State(partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)})
	if !known {
		return errcode.UnknownTopicOrPartition
	}
	return leaderEpochError(st, log.Epoch(clientEpoch))
}

// unknownIfInvalid converts the result of a topic lookup for a request about records or partitions. Kafka does not
// validate the names in such requests, so to it an invalid name is that of an unknown topic.
func unknownIfInvalid(t partition.Topic, code int16) (partition.Topic, int16) {
	if code == errcode.InvalidTopic {
		code = errcode.UnknownTopicOrPartition
	}
	return t, code
}
