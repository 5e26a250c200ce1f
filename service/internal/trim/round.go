package trim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// roundTimeout limits how long an unavailable partition or coordinator delays the next round.
const roundTimeout = Delay / 2

var (
	errReplaced  = errors.New("the partition has been truncated or recreated during the round")
	errNotAQueue = errors.New("the topic is compacted or has KeyHistory")
	errRestoring = errors.New("the topic is being restored")
)

// A logIdentity identifies a partition's log between two losses of records. Within it, an offset names one record.
type logIdentity struct {
	id         partition.ID
	lossyEpoch log.Epoch
}

// A bound is an offset below which no group needs a record.
type bound struct {
	of     logIdentity
	offset log.Offset
}

// An outcome is the result of one round for one partition.
type outcome struct {
	public bool
	start  log.Offset // of the log, after the round
	bound  bound
	holder string // the group that sets the bound, if the topic is public and the partition has records
	err    error

	holderRuns   bool      // a member of the holder subscribes to the topic
	stalledSince time.Time // set by the Trimmer
}

func (o outcome) isStalled() bool { return o.err != nil || o.holder != "" }

// isStalledLike reports whether no record was deleted between two outcomes, although some may be waiting for that.
func (o outcome) isStalledLike(next outcome) bool {
	return o.isStalled() && next.isStalled() && o.start == next.start
}

// A round examines each partition of the targets once.
type round struct {
	router *cluster.Router
	groups *groupCache
}

// runRound deletes the records that are below both their present bound and that of the previous outcome. An error
// that concerns a whole topic appears under its partition -1.
func runRound(ctx context.Context, router *cluster.Router, targets []Target, previous map[samsa.TopicPartition]outcome) map[samsa.TopicPartition]outcome {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	r := round{router, newGroupCache(ctx, router)}
	byTarget := make([]map[samsa.TopicPartition]outcome, len(targets))
	parallel.ForEach(len(targets), len(targets), func(i int) { byTarget[i] = r.trimTopic(ctx, targets[i], previous) })
	outcomes := make(map[samsa.TopicPartition]outcome)
	for _, some := range byTarget {
		maps.Copy(outcomes, some)
	}
	return outcomes
}

func (r round) trimTopic(ctx context.Context, target Target, previous map[samsa.TopicPartition]outcome) map[samsa.TopicPartition]outcome {
	outcomes := make(map[samsa.TopicPartition]outcome)
	topic, err := r.findTopic(ctx, target.Topic)
	if err != nil && !errors.Is(err, partition.UnknownTopic) {
		outcomes[samsa.TopicPartition{Topic: target.Topic, Partition: -1}] = outcome{public: target.Public, err: err}
	}
	if err != nil {
		return outcomes
	}
	var mu sync.Mutex
	parallel.ForEach(len(topic.Partitions), len(topic.Partitions), func(n int) { // all at once, so that offline ones block no others
		tp := samsa.TopicPartition{Topic: target.Topic, Partition: samsa.PartitionID(n)}
		p := partitionRound{round: r, target: target, topic: topic, log: r.logIdentityOf(partition.ID{Topic: topic.ID, Partition: tp.Partition})}
		o := p.trim(ctx, previous[tp])
		mu.Lock()
		defer mu.Unlock()
		outcomes[tp] = o
	})
	return outcomes
}

func (r round) findTopic(ctx context.Context, name string) (partition.Topic, error) {
	topic, err := r.router.Find(ctx, name)
	switch {
	case err != nil:
		return topic, err
	case topic.Config.Compact || topic.Config.KeyHistory:
		return topic, errNotAQueue
	case r.router.RestoreMark(topic.ID) != "": // some groups may be missing yet
		return topic, errRestoring
	}
	return topic, nil
}

func (r round) logIdentityOf(id partition.ID) logIdentity {
	return logIdentity{id, r.router.LossyEpoch(id)}
}

// A partitionRound is the part of a round that concerns one partition.
type partitionRound struct {
	round
	target Target
	topic  partition.Topic
	log    logIdentity // at the start of the round
}

func (p partitionRound) trim(ctx context.Context, previous outcome) outcome {
	o := outcome{public: p.target.Public, start: previous.start, bound: previous.bound}
	info, err := p.requestInfo(ctx)
	if err != nil {
		o.err = err
		return o
	}
	o.start = info.Start
	offset, holder, err := p.findBound(ctx, info)
	if err != nil {
		o.err = err
		return o
	}
	o.bound = bound{p.log, offset}
	// The bound may have gone back since, with a reset, a restore or a new group.
	if before := min(previous.bound.offset, offset); before > info.Start && previous.bound.of == p.log {
		o.err = p.deleteBefore(ctx, before)
		if o.err == nil {
			o.start = before
		}
	}
	onlyMarkers := info.NextKnown && info.Next >= info.HighWatermark // which some consumers never commit
	if p.target.Public && o.start < info.HighWatermark && !onlyMarkers {
		o.holder = holder.name
		o.holderRuns = holder.isRunningOn(p.topic)
	}
	return o
}

// findBound returns the offset of the partition's bound, and the group that sets it.
func (p partitionRound) findBound(ctx context.Context, info partition.InfoResponse) (offset log.Offset, holder reader, _ error) {
	if info.Start >= info.HighWatermark {
		return info.Start, reader{}, nil
	}
	readers, err := p.groups.named(p.target, p.topic)
	if err != nil {
		return 0, reader{}, err
	}
	offset, holder, err = p.lowestCommit(ctx, readers, info)
	if err != nil || offset <= info.Start || !p.target.Public {
		return offset, holder, err
	}
	others, err := p.groups.readersOf(p.topic)
	if err != nil {
		return 0, reader{}, err
	}
	return p.lowestCommit(ctx, append(readers, others...), info)
}

// lowestCommit applies rules D1, D5 and D9. The result is at most the stable offset, because a deletion would wait for
// the open transactions.
func (p partitionRound) lowestCommit(ctx context.Context, readers []reader, info partition.InfoResponse) (lowest log.Offset, holder reader, err error) {
	for _, r := range readers {
		commit := r.firstNeeded(p.log.id, func(fingerprint uint32) bool { return p.hasWaitTopic(r.name, fingerprint) })
		offset, err := p.router.ValidateOffset(ctx, p.target.Topic, p.log.id, commit.Offset, commit.Epoch)
		if err == nil && offset > info.HighWatermark { // the commit may just be newer than info
			info, err = p.requestInfo(ctx)
		}
		if err != nil {
			return 0, reader{}, fmt.Errorf("validate the commit of group %q: %w", r.name, err)
		}
		if offset > info.HighWatermark {
			offset = 0
		}
		if holder.name == "" || offset < lowest {
			lowest, holder = offset, r
		}
	}
	return min(lowest, info.Stable()), holder, nil
}

// hasWaitTopic reports whether a group's wait topic is the one with the given fingerprint. The grant for
// trimming does not reveal the wait topics of other programs.
func (p partitionRound) hasWaitTopic(group string, fingerprint uint32) bool {
	t, visible := p.router.View.Topic(topics.WaitTopic(group, p.target.Topic))
	if visible && handlercommit.Fingerprint(t.ID) == fingerprint {
		return true
	}
	return p.router.IsFingerprintHidden(fingerprint)
}

func (p partitionRound) requestInfo(ctx context.Context) (info partition.InfoResponse, err error) {
	err = p.askLeader(ctx, func(ctx context.Context, leader partition.BrokerID) (_ partition.Code, err error) {
		info, err = p.router.Info(ctx, leader, partition.InfoRequest{ID: p.log.id, FindNext: p.target.Public})
		if state, _ := p.router.View.State(p.log.id); info.Epoch > state.Epoch {
			return partition.NotLeader, err // the view does not know yet whether that election has lost records
		}
		return info.Code, err
	})
	return info, err
}

func (p partitionRound) deleteBefore(ctx context.Context, before log.Offset) error {
	return p.askLeader(ctx, func(ctx context.Context, leader partition.BrokerID) (partition.Code, error) {
		resp, err := p.router.DeleteBefore(ctx, leader, partition.DeleteBeforeRequest{ID: p.log.id, Before: before})
		return resp.Code, err
	})
}

// askLeader retries a request only as long as the topic's name leads to the same log.
func (p partitionRound) askLeader(ctx context.Context, request func(context.Context, partition.BrokerID) (partition.Code, error)) error {
	var replaced error
	var timer cluster.AttemptTimer
	err := p.router.AskLeader(ctx, p.target.Topic, p.log.id.Partition, func(id partition.ID, leader partition.BrokerID) (partition.Code, error) {
		if p.logIdentityOf(id) != p.log {
			replaced = errReplaced
			return partition.OK, nil
		}
		ctx, stop := timer.Start(ctx)
		defer stop()
		return request(ctx, leader)
	})
	return errors.Join(err, replaced)
}
