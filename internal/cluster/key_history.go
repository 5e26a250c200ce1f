package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// History yields the committed records of a key from an offset on, in a topic with KeyHistory. An error is its last
// element.
func (s Scanner) History(ctx context.Context, topic string, key []byte, from log.Offset) iter.Seq2[consume.Record, error] {
	return func(yield func(consume.Record, error) bool) {
		id, err := s.Router.Keys().partitionOfKey(ctx, topic, key)
		if err == nil {
			err = AwaitBufferedOutput(ctx, topic)
		}
		req := keyhistory.Request{ID: id, Key: key, From: max(from, 0), Until: keyhistory.NoLimit}
		for err == nil && req.From < req.Until {
			var resp keyhistory.Response
			if resp, err = s.Router.Keys().readHistoryPage(ctx, topic, req); err != nil {
				break
			}
			for _, r := range resp.Records {
				rec := consume.Record{Topic: topic, TopicID: id.Topic, Partition: id.Partition, Epoch: r.Epoch, Record: r.Record}
				rec.Key = bytes.Clone(key)
				if !yield(rec, nil) {
					return
				}
			}
			req.From, req.Until = resp.Next, resp.Until
		}
		if errors.Is(err, partition.OutOfRange) {
			err = fmt.Errorf("%w: a restore has lost the records before offset %d: discard your snapshot, and read the history from the start", err, from)
		}
		if err != nil {
			yield(consume.Record{}, err)
		}
	}
}

// partitionOfKey returns the partition that has the history of a key.
func (kc KeyClient) partitionOfKey(ctx context.Context, topic string, key []byte) (partition.ID, error) {
	t, err := kc.router.findFor(ctx, topic, acl.Read)
	switch {
	case err != nil:
	case !t.Config.KeyHistory:
		err = keyhistory.ErrNoHistory
	case key == nil:
		err = keyhistory.ErrMissingKey
	default:
		err = t.Config.KeyHash.Check()
	}
	home, _ := t.Config.KeyHash.Partition(key, len(t.Partitions))
	return partition.ID{Topic: t.ID, Partition: home}, WrapError(fmt.Sprintf("history of a key in topic %.300s", topic), err)
}

// readHistoryPage retries a request until the partition's leader has served it.
func (kc KeyClient) readHistoryPage(ctx context.Context, topic string, req keyhistory.Request) (resp keyhistory.Response, err error) {
	var timer AttemptTimer
	err = kc.router.AskLeader(ctx, topic, req.ID.Partition, func(found partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		if found != req.ID {
			return partition.TopicDeleted, nil
		}
		ctx, stop := timer.Start(ctx)
		defer stop()
		resp, err = invoke(ctx, kc.router, protocol.ReadKeyHistory, leader, req, kc.router.sameLeader(req.ID, leader))
		return resp.Code, err
	})
	return resp, err
}
