package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/samsalog/samsa"
	"github.com/twmb/franz-go/pkg/kgo"
)

// partitionOwnerTracker observes which member reads or commits each partition, and detects
// overlapping ownership.
type partitionOwnerTracker struct {
	mu             sync.Mutex
	seenRecords    map[int]bool
	duplicates     int // number of redelivered records
	currentOwners  map[int32]partitionOwnership
	previousOwners map[int32]map[partitionOwnership]bool
	ownershipCount int
	lastReadAt     map[int32]time.Time
	longestReadGap time.Duration // longest gap between two records of one partition
	violations     []string
	progressed     chan struct{}
}

// partitionOwnership identifies one period in which a member owns a partition, from assignment to
// revocation.
type partitionOwnership struct {
	member           string
	assignmentNumber int
}

func newPartitionOwnerTracker() *partitionOwnerTracker {
	return &partitionOwnerTracker{seenRecords: make(map[int]bool), currentOwners: make(map[int32]partitionOwnership), previousOwners: make(map[int32]map[partitionOwnership]bool), lastReadAt: make(map[int32]time.Time), progressed: make(chan struct{}, 1)}
}

// recordAccess records that a member reads or commits a partition. The member must not release the
// partition before recordAccess returns. An access under an ownership that another one has
// superseded is a violation, because it means that the partition had two owners.
func (o *partitionOwnerTracker) recordAccess(partition int32, owner partitionOwnership, action string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	current, owned := o.currentOwners[partition]
	if owned && current == owner {
		return
	}
	if o.previousOwners[partition][owner] {
		o.violations = append(o.violations, fmt.Sprintf("partition %d: %v %s after %v took over", partition, owner, action, current))
		return
	}
	if o.previousOwners[partition] == nil {
		o.previousOwners[partition] = make(map[partitionOwnership]bool)
	}
	o.previousOwners[partition][current] = true
	o.currentOwners[partition] = owner
	o.ownershipCount++
}

func (o *partitionOwnerTracker) recordRead(partition int32, owner partitionOwnership, value []byte) {
	o.recordAccess(partition, owner, "reads "+string(value))
	n, err := strconv.Atoi(string(value))
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.violations = append(o.violations, err.Error())
	}
	if o.seenRecords[n] {
		o.duplicates++
	}
	o.seenRecords[n] = true
	now := time.Now()
	if last, ok := o.lastReadAt[partition]; ok {
		o.longestReadGap = max(o.longestReadGap, now.Sub(last))
	}
	o.lastReadAt[partition] = now
	select {
	case o.progressed <- struct{}{}:
	default:
	}
}

// awaitRecords waits until n distinct records have been read.
func (o *partitionOwnerTracker) awaitRecords(t *testing.T, n int, group *samsa.Group) {
	t.Helper()
	deadline := time.After(waitTimeout)
	for {
		o.mu.Lock()
		have := len(o.seenRecords)
		o.mu.Unlock()
		if have >= n {
			return
		}
		select {
		case <-o.progressed:
		case <-deadline:
			info, err := group.Info(t.Context())
			t.Fatalf("%d of %d records read; last readers %v; group %+v %v", have, n, o.currentOwners, info, err)
		}
	}
}

// assignmentCounter counts how often each partition has been assigned to one member.
type assignmentCounter struct {
	mu     sync.Mutex
	member string
	counts map[int32]int
}

func (a *assignmentCounter) recordAssigned(partition int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.counts == nil {
		a.counts = make(map[int32]int)
	}
	a.counts[partition]++
}

func (a *assignmentCounter) currentOwnership(partition int32) partitionOwnership {
	a.mu.Lock()
	defer a.mu.Unlock()
	return partitionOwnership{a.member, a.counts[partition]}
}

// memberKinds lists the kinds of members in the mixed group. Each consume function joins the group,
// reads until ctx ends, and leaves.
var memberKinds = []struct {
	name    string
	consume func(ctx context.Context, t *testing.T, brokers *listenerCluster, name string, tracker *partitionOwnerTracker)
}{
	{"eager", franzMember(kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit())},
	{"cooperative", franzMember(kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.AutoCommitInterval(100*time.Millisecond))},
	{"KIP-848", franzMember(kgo.ServerSideBalancer(), kgo.DisableAutoCommit())},
	{"sarama", saramaMember},
	{"samsa", samsaMember},
}

func franzMember(protocol, commits kgo.Opt) func(context.Context, *testing.T, *listenerCluster, string, *partitionOwnerTracker) {
	return func(ctx context.Context, t *testing.T, brokers *listenerCluster, name string, tracker *partitionOwnerTracker) {
		assignments := &assignmentCounter{member: name}
		cl, err := kgo.NewClient(protocol, commits, kgo.SeedBrokers(brokers.addrs()...), kgo.ConsumeTopics("a"), kgo.ConsumerGroup("g"), kgo.HeartbeatInterval(heartbeatInterval),
			kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
				for _, p := range got["a"] {
					assignments.recordAssigned(p)
				}
			}))
		if err != nil {
			t.Error(err)
			return
		}
		defer cl.CloseAllowingRebalance()
		for ctx.Err() == nil {
			recs := cl.PollRecords(ctx, 200).Records()
			for _, r := range recs {
				tracker.recordRead(r.Partition, assignments.currentOwnership(r.Partition), r.Value)
			}
			if len(recs) > 0 && cl.OptValue(kgo.DisableAutoCommit) == true {
				commit, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
				if cl.CommitRecords(commit, recs...) == nil {
					for _, r := range recs {
						tracker.recordAccess(r.Partition, assignments.currentOwnership(r.Partition), "commits "+string(r.Value))
					}
				}
				cancel()
			}
			cl.AllowRebalance()
		}
	}
}

func saramaMember(ctx context.Context, t *testing.T, brokers *listenerCluster, name string, tracker *partitionOwnerTracker) {
	g, err := sarama.NewConsumerGroup(brokers.addrs(), "g", saramaConfig())
	if err != nil {
		t.Log("sarama:", err)
		return
	}
	defer g.Close()
	assignments := &assignmentCounter{member: name}
	for ctx.Err() == nil {
		if err := g.Consume(ctx, []string{"a"}, trackingHandler{assignments, tracker}); err != nil && !errors.Is(err, sarama.ErrClosedConsumerGroup) {
			t.Log("sarama:", err)
		}
	}
}

type trackingHandler struct {
	assignments *assignmentCounter
	tracker     *partitionOwnerTracker
}

func (trackingHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (trackingHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (c trackingHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	c.assignments.recordAssigned(claim.Partition())
	for {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			c.tracker.recordRead(m.Partition, c.assignments.currentOwnership(m.Partition), m.Value)
			s.MarkMessage(m, "")
		case <-s.Context().Done():
			return nil
		}
	}
}

func samsaMember(ctx context.Context, t *testing.T, brokers *listenerCluster, name string, tracker *partitionOwnerTracker) {
	assignments := &assignmentCounter{member: name}
	c, err := brokers.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, CommitInterval: 100 * time.Millisecond,
		OnAssigned: func(got []samsa.TopicPartition) {
			for _, p := range got {
				assignments.recordAssigned(int32(p.Partition))
			}
		}})
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	for r, err := range c.Records(ctx) {
		if err != nil {
			if ctx.Err() == nil {
				t.Error(err)
			}
			return
		}
		tracker.recordRead(int32(r.Partition), assignments.currentOwnership(int32(r.Partition)), r.Value)
	}
}
