package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keylookup"
)

// HighWatermark, as the MinOffset of a [KeyQuery], selects everything that was committed before the call.
const HighWatermark = keylookup.HighWatermark

// maxLookupKeyBytes limits the keys of one request, except for the first.
const maxLookupKeyBytes = 256 << 10

// A KeyQuery asks for the latest committed records of any number of keys in one partition.
type KeyQuery struct {
	Keys [][]byte
	// MinOffset is the offset below which the result must reflect all records. It may reflect later ones too.
	MinOffset log.Offset
	CountKeys bool
	// SkipUndecided avoids the wait for transactions without a verdict, unless committed records lie behind them.
	SkipUndecided bool
}

// A KeyResult is the response to a [KeyQuery].
type KeyResult struct {
	// Records has the record of each key. Its Offset is -1 if there is none, and its Value is nil then and for a
	// tombstone. It may alias a larger response.
	Records  []log.Record
	LiveKeys int64 // the number of keys with a value, if the query has CountKeys
}

// HasIndex reports whether the cluster serves [KeyClient.LookUp]. Apache Kafka does not.
func (kc KeyClient) HasIndex() bool {
	if hidden := testhook.KeyIndexHidden.Load(); hidden != nil && (*hidden)(kc.router.View.Cluster()) {
		return false
	}
	return !kc.router.IsKafka()
}

// LookUp reads a compacted partition by key. It waits for a leader, for the transactions below q.MinOffset and for
// the leader's index. If the log ends below q.MinOffset, the error matches [partition.OutOfRange]. If the leader
// has no space for the index, and the keys change while it counts them, the error matches [partition.DiskFull].
func (kc KeyClient) LookUp(ctx context.Context, topic string, id partition.ID, q KeyQuery) (KeyResult, error) {
	result := KeyResult{Records: make([]log.Record, len(q.Keys))}
	pending := make([]int, len(q.Keys))
	for i := range pending {
		pending[i] = i
	}
	req := keylookup.Request{ID: id, MinOffset: q.MinOffset, CountKeys: q.CountKeys, SkipUndecided: q.SkipUndecided}
	for limit := keylookup.MaxKeys; len(pending) > 0 || req.CountKeys; req.CountKeys = false {
		req.Keys = keysOfNextRequest(q.Keys, pending[:min(len(pending), limit)])
		resp, err := kc.sendKeyLookup(ctx, topic, req)
		if err != nil {
			return KeyResult{}, err
		}
		if req.CountKeys {
			result.LiveKeys = resp.LiveKeys
		}
		resolved := len(req.Keys)
		for i, rec := range slices.Backward(resp.Records) {
			if rec == nil { // moves behind the resolved ones
				resolved--
				pending[resolved] = pending[i]
				continue
			}
			result.Records[pending[i]] = *rec
			result.Records[pending[i]].Key = req.Keys[i]
		}
		pending = pending[resolved:]
		limit = min(2*resolved+1, keylookup.MaxKeys) // large records must not have most keys searched again and again
	}
	return result, nil
}

// keysOfNextRequest returns the keys with the given indexes, as far as they fit into a request.
func keysOfNextRequest(all [][]byte, indexes []int) (keys [][]byte) {
	size := 0
	for _, i := range indexes {
		if size += len(all[i]); size > maxLookupKeyBytes && len(keys) > 0 {
			break
		}
		keys = append(keys, all[i])
	}
	return keys
}

// sendKeyLookup retries a request until the partition's leader has served it.
func (kc KeyClient) sendKeyLookup(ctx context.Context, topic string, req keylookup.Request) (resp keylookup.Response, err error) {
	var timer AttemptTimer
	err = kc.router.AskLeader(ctx, topic, req.ID.Partition, func(found partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		if found != req.ID {
			return partition.TopicDeleted, nil
		}
		if t, exists := kc.router.View.TopicByID(req.ID.Topic); exists && !t.Config.Compact {
			return partition.InvalidTopic, nil
		}
		ctx, stop := timer.Start(ctx)
		defer stop()
		resp, err = invoke(ctx, kc.router, protocol.LookUpKeys, leader, req, kc.router.sameLeader(req.ID, leader))
		if err == nil && resp.Code == partition.OK && len(resp.Records) != len(req.Keys) {
			err = fmt.Errorf("broker %d has returned %d records for %d keys", leader, len(resp.Records), len(req.Keys))
		}
		if err == nil && resp.Code == partition.DiskFull { // it may last for hours, so the caller must learn of it
			return partition.OK, nil
		}
		return resp.Code, err
	})
	if err == nil && resp.Code == partition.DiskFull {
		err = WrapError(formatPartitionName(topic, req.ID.Partition), fmt.Errorf("its leader has no space to build the index by key: %w", resp.Code))
	}
	return resp, err
}
