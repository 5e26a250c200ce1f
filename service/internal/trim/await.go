package trim

import (
	"context"
	"errors"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// This file keeps a trimmer asleep on long polls while no round could delete anything. After an error, a wait ends
// at once, so the trimmer falls back to a round after each Delay.

// awaitWakeOr waits for a call of Wake, or until await returns.
func (t *Trimmer) awaitWakeOr(ctx context.Context, await func(context.Context)) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	waiting.Go(func() {
		defer cancel()
		await(ctx)
	})
	select {
	case <-t.active:
	case <-ctx.Done():
	}
}

// awaitRecord waits until a public topic has a record. Aborted records count, because they take space too.
func (t *Trimmer) awaitRecord(ctx context.Context) {
	var public []string
	for _, target := range t.listTargets() {
		if target.Public {
			public = append(public, target.Topic)
		}
	}
	if len(public) == 0 {
		<-ctx.Done()
		return
	}
	consumer, err := t.client.NewConsumer(samsa.ConsumerConfig{Topics: public, AllPartitions: true, ReadUncommitted: true})
	if err == nil {
		_, _ = consumer.Poll(ctx, 1)
		_ = consumer.Close() // there is no group to leave
	}
}

// commitLogEnds returns the end of each partition of the offsets topic, or nil if the client cannot watch that.
func (t *Trimmer) commitLogEnds(ctx context.Context) []samsa.Offset {
	router := unexported.Router(t.client)
	topic, exists := router.View.Topic(topics.Offsets)
	if !exists || t.mustPoll || router.IsKafka() || router.Image().ACLsEnforced { // no grant covers that topic
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	ends, err := parallel.Map(ctx, parallel.Numbers[samsa.PartitionID](len(topic.Partitions)), func(ctx context.Context, p samsa.PartitionID) (samsa.Offset, error) {
		_, info, err := router.LeaderInfo(ctx, topics.Offsets, p)
		return info.Stable(), err
	})
	t.mustPoll = errors.Is(err, samsa.ErrDenied)
	if err != nil {
		return nil
	}
	return ends
}

// awaitCommit waits until any group has changed since commitLogEnds has returned ends, or a report may be due.
func (t *Trimmer) awaitCommit(ctx context.Context, ends []samsa.Offset) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	_, err := parallel.Any(ctx, parallel.Numbers[samsa.PartitionID](len(ends)), func(ctx context.Context, p samsa.PartitionID) (bool, error) {
		for _, err := range t.client.Topic(topics.Offsets).Partition(p).Records(ctx, ends[p]) {
			return true, err
		}
		return false, nil
	})
	t.mustPoll = errors.Is(err, samsa.ErrDenied)
}
