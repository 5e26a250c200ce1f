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

// Owners notes which member reads and commits each partition, in the order in which that happens.
type owners struct {
	mu         sync.Mutex
	read       map[int]bool
	again      int // records that were read before
	now        map[int32]holding
	former     map[int32]map[holding]bool
	holdings   int
	last       map[int32]time.Time
	pause      time.Duration // the longest one between two records of a partition
	problems   []string
	progressed chan struct{}
}

// A holding lasts from the moment when a member gets a partition until the member has given it up.
type holding struct {
	member string
	turn   int
}

func newOwners() *owners {
	return &owners{read: make(map[int]bool), now: make(map[int32]holding), former: make(map[int32]map[holding]bool), last: make(map[int32]time.Time), progressed: make(chan struct{}, 1)}
}

// acts notes that a member reads or commits a partition. The member must not give the partition up before acts
// returns. If another member has begun there since, the partition has two owners.
func (o *owners) acts(partition int32, h holding, what string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now, begun := o.now[partition]
	if begun && now == h {
		return
	}
	if o.former[partition][h] {
		o.problems = append(o.problems, fmt.Sprintf("partition %d: %v %s after %v has begun", partition, h, what, now))
		return
	}
	if o.former[partition] == nil {
		o.former[partition] = make(map[holding]bool)
	}
	o.former[partition][now] = true
	o.now[partition] = h
	o.holdings++
}

func (o *owners) reads(partition int32, h holding, value []byte) {
	o.acts(partition, h, "reads "+string(value))
	n, err := strconv.Atoi(string(value))
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.problems = append(o.problems, err.Error())
	}
	if o.read[n] {
		o.again++
	}
	o.read[n] = true
	now := time.Now()
	if last, ok := o.last[partition]; ok {
		o.pause = max(o.pause, now.Sub(last))
	}
	o.last[partition] = now
	select {
	case o.progressed <- struct{}{}:
	default:
	}
}

// await waits until the first n records have been read.
func (o *owners) await(t *testing.T, n int, group *samsa.Group) {
	t.Helper()
	late := time.After(patience)
	for {
		o.mu.Lock()
		have := len(o.read)
		o.mu.Unlock()
		if have >= n {
			return
		}
		select {
		case <-o.progressed:
		case <-late:
			info, err := group.Info(t.Context())
			t.Fatalf("%d of %d records read; last readers %v; group %+v %v", have, n, o.now, info, err)
		}
	}
}

// Turns counts how often a member has got each partition.
type turns struct {
	mu   sync.Mutex
	name string
	n    map[int32]int
}

func (t *turns) begin(partition int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.n == nil {
		t.n = make(map[int32]int)
	}
	t.n[partition]++
}

func (t *turns) now(partition int32) holding {
	t.mu.Lock()
	defer t.mu.Unlock()
	return holding{t.name, t.n[partition]}
}

// mixedKinds are the members of the group. Each joins, reads until ctx ends, and leaves.
var mixedKinds = []struct {
	name    string
	consume func(ctx context.Context, t *testing.T, brokers *houses, name string, book *owners)
}{
	{"eager", franzMember(kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit())},
	{"cooperative", franzMember(kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.AutoCommitInterval(100*time.Millisecond))},
	{"KIP-848", franzMember(kgo.ServerSideBalancer(), kgo.DisableAutoCommit())},
	{"sarama", saramaMember},
	{"samsa", samsaMember},
}

func franzMember(protocol, commits kgo.Opt) func(context.Context, *testing.T, *houses, string, *owners) {
	return func(ctx context.Context, t *testing.T, brokers *houses, name string, book *owners) {
		turn := &turns{name: name}
		cl, err := kgo.NewClient(protocol, commits, kgo.SeedBrokers(brokers.addrs()...), kgo.ConsumeTopics("a"), kgo.ConsumerGroup("g"), kgo.HeartbeatInterval(heartbeat),
			kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
				for _, p := range got["a"] {
					turn.begin(p)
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
				book.reads(r.Partition, turn.now(r.Partition), r.Value)
			}
			if len(recs) > 0 && cl.OptValue(kgo.DisableAutoCommit) == true {
				commit, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
				if cl.CommitRecords(commit, recs...) == nil {
					for _, r := range recs {
						book.acts(r.Partition, turn.now(r.Partition), "commits "+string(r.Value))
					}
				}
				cancel()
			}
			cl.AllowRebalance()
		}
	}
}

func saramaMember(ctx context.Context, t *testing.T, brokers *houses, name string, book *owners) {
	g, err := sarama.NewConsumerGroup(brokers.addrs(), "g", saramaConfig())
	if err != nil {
		t.Log("sarama:", err)
		return
	}
	defer g.Close()
	turn := &turns{name: name}
	for ctx.Err() == nil {
		if err := g.Consume(ctx, []string{"a"}, claims{turn, book}); err != nil && !errors.Is(err, sarama.ErrClosedConsumerGroup) {
			t.Log("sarama:", err)
		}
	}
}

type claims struct {
	turn *turns
	book *owners
}

func (claims) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (claims) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (c claims) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	c.turn.begin(claim.Partition())
	for {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			c.book.reads(m.Partition, c.turn.now(m.Partition), m.Value)
			s.MarkMessage(m, "")
		case <-s.Context().Done():
			return nil
		}
	}
}

func samsaMember(ctx context.Context, t *testing.T, brokers *houses, name string, book *owners) {
	turn := &turns{name: name}
	c, err := brokers.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, CommitInterval: 100 * time.Millisecond,
		OnAssigned: func(got []samsa.TopicPartition) {
			for _, p := range got {
				turn.begin(int32(p.Partition))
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
		book.reads(int32(r.Partition), turn.now(int32(r.Partition)), r.Value)
	}
}
