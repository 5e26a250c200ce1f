package kafka

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteTxnMarkers, versions 1 to 2.
//
// Serves "kafka-transactions.sh abort", and requires OpOperate. Kafka writes the marker to the named
// partitions alone, which can tear a transaction. The listener instead asks the coordinator to abort
// the whole transaction, if it includes such a partition and has not committed. It refuses a commit
// marker, which only Kafka's coordinators send.

func (c *conn) handleWriteTxnMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	authorized := c.checkACL(onCluster(acl.Alter), onCluster(acl.ClusterAction)) == 0 && c.isAuthorized(samsa.OpOperate, "", "")
	aborter := transactionAborter{listener: c.listener, listed: make(map[partition.PartitionID]map[int64]txn.Info)}
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, marker := range req.Markers {
		respMarker := kmsg.WriteTxnMarkersResponseMarker{ProducerID: marker.ProducerID}
		for _, reqTopic := range marker.Topics {
			topic, code := partition.Topic{}, errcode.ClusterAuthorizationFailed
			switch {
			case !authorized:
			case marker.Committed:
				code = errcode.InvalidRequest
			default:
				topic, code = unknownIfInvalid(c.listener.topicByName(ctx, reqTopic.Topic))
			}
			respTopic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: reqTopic.Topic}
			for _, n := range reqTopic.Partitions {
				respPart := kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: n, ErrorCode: partitionError(topic, n, code)}
				if respPart.ErrorCode == 0 {
					writer := txn.Identity{ID: marker.ProducerID, Epoch: marker.ProducerEpoch}
					respPart.ErrorCode = aborter.abort(ctx, writer, partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)})
				}
				respTopic.Partitions = append(respTopic.Partitions, respPart)
			}
			respMarker.Topics = append(respMarker.Topics, respTopic)
		}
		resp.Markers = append(resp.Markers, respMarker)
	}
	return resp
}

// A transactionAborter aborts transactions for one request.
type transactionAborter struct {
	listener *Listener
	listed   map[partition.PartitionID]map[int64]txn.Info // see transactionsOfIssuer
}

// abort aborts the transaction in which writer has written to a partition, and returns an error code.
func (a transactionAborter) abort(ctx context.Context, writer txn.Identity, id partition.ID) int16 {
	all, err := a.transactionsOfIssuer(ctx, writer.ID)
	if err != nil {
		return errcode.RequestTimedOut
	}
	info, found := all[writer.ID]
	switch {
	case found && info.Writer != writer:
		return errcode.InvalidProducerEpoch
	case found && info.Verdict == txn.Aborted: // this may be a retry
		return 0
	case !slices.Contains(info.Participants, txn.Participant{Partition: id}):
		return errcode.InvalidTxnState
	}
	if err := a.listener.router.Transactions().Abort(ctx, txn.AbortRequest{Name: info.Name, Serial: info.Serial}); err != nil {
		code, _ := adminError(err)
		return code
	}
	info.Verdict = txn.Aborted
	all[writer.ID] = info
	return 0
}

// transactionsOfIssuer returns the latest transactions of the coordinator that has issued a producer ID, by the
// producer ID of their batches. It asks no other coordinator, because that may be unavailable.
func (a transactionAborter) transactionsOfIssuer(ctx context.Context, producerID int64) (map[int64]txn.Info, error) {
	t, err := a.listener.router.Find(ctx, topics.Offsets)
	if errors.Is(err, partition.UnknownTopic) {
		return nil, nil // no transactional ID has been used yet
	} else if err != nil {
		return nil, err
	}
	p := txn.PartitionOfProducer(producerID, len(t.Partitions))
	if byWriter, ok := a.listed[p]; ok {
		return byWriter, nil
	}
	all, err := a.listener.router.Transactions().ListIn(ctx, txn.ListRequest{Partition: p})
	if err != nil {
		return nil, err
	}
	byWriter := make(map[int64]txn.Info, len(all))
	for _, info := range all {
		if info.Serial > 0 {
			byWriter[info.Writer.ID] = info
		}
	}
	a.listed[p] = byWriter
	return byWriter, nil
}
