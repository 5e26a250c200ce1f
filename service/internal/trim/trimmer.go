package trim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
)

const (
	// Delay is the time between two rounds, and so the minimum time for which finished records stay.
	Delay = time.Minute

	// A stall is reported once it has lasted longer than reportInterval, and then at that interval. A denial in a
	// public topic is first reported after denialGrace, by when a trimmer with the permission would have made progress.
	reportInterval = time.Hour
	denialGrace    = 2*Delay + Delay/2
)

// A Target is a topic whose finished records are deleted.
type Target struct {
	Topic  string
	Groups []string // must not be empty

	// Public means that other groups may read the topic too, and that any of its groups may run in another
	// program. The trimmer then searches all groups, and watches the topic for records by itself. For any other
	// topic it needs no permission on the cluster, and relies on [Trimmer.Wake].
	Public bool
}

// A Stall is the reason why the oldest records of a topic have not been deleted for long.
type Stall struct {
	Topic string
	Group string // holds the records, unless Err is set
	Err   error

	// Running means that Group has a member for the topic. It may then be healthy, and busy with a
	// long job at Offset of Partition.
	Running   bool
	Partition samsa.PartitionID
	Offset    samsa.Offset
}

// A Trimmer deletes the finished records of its targets. It is safe for concurrent use.
type Trimmer struct {
	client *samsa.Client
	report func(Stall)
	active chan struct{}

	mu      sync.Mutex
	targets map[string]Target // by topic

	// Only Run accesses these.
	outcomes map[samsa.TopicPartition]outcome // of the previous round
	reports  loglimit.ByKey[string]           // by topic
	mustPoll bool                             // the client may not read the offsets topic
}

// New returns a trimmer that passes stalls to report.
func New(client *samsa.Client, report func(Stall), targets ...Target) *Trimmer {
	t := &Trimmer{client: client, report: report, active: make(chan struct{}, 1), targets: make(map[string]Target)}
	for _, target := range targets {
		t.targets[target.Topic] = target
	}
	return t
}

// Add adds a target, unless the trimmer has its topic already.
func (t *Trimmer) Add(target Target) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, exists := t.targets[target.Topic]; !exists {
		t.targets[target.Topic] = target
		t.Wake()
	}
}

// Wake must be called for each record of a topic that is not public. It does not block.
func (t *Trimmer) Wake() { chans.Notify(t.active) }

func (t *Trimmer) listTargets() []Target {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.targets))
}

// A need says when the next round may have work. Each includes the lower ones.
type need int

const (
	afterRecord need = iota // nothing is left to delete
	afterCommit             // groups hold all records
	afterDelay              // records are due, or there was an error
)

// Run deletes records until ctx ends or the client is closed. It makes no requests while the public topics are empty,
// and the groups of the others are idle.
func (t *Trimmer) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(unexported.Router(t.client).Context(), cancel)()
	for next := afterDelay; ctx.Err() == nil; {
		var commits []samsa.Offset
		if next == afterCommit {
			commits = t.commitLogEnds(ctx) // before the round, so that no commit is missed
		}
		next = t.step(ctx)
		if next == afterRecord {
			t.awaitWakeOr(ctx, t.awaitRecord)
		}
		sleep.For(ctx, Delay)
		if next == afterCommit && commits != nil {
			t.awaitWakeOr(ctx, func(ctx context.Context) { t.awaitCommit(ctx, commits) })
		}
	}
}

// step runs one round, and reports its stalls.
func (t *Trimmer) step(ctx context.Context) (next need) {
	outcomes := runRound(ctx, unexported.Router(t.client), t.listTargets(), t.outcomes)
	if ctx.Err() != nil {
		return afterDelay
	}
	for tp, o := range outcomes {
		if previous, ok := t.outcomes[tp]; ok && previous.isStalledLike(o) {
			o.stalledSince = previous.stalledSince
		} else {
			o.stalledSince = time.Now()
		}
		outcomes[tp] = o
		t.reportIfDue(tp, o)
		switch {
		case o.err != nil, o.bound.offset > o.start:
			next = afterDelay
		case o.holder != "":
			next = max(next, afterCommit)
		}
	}
	t.outcomes = outcomes
	return next
}

func (t *Trimmer) reportIfDue(tp samsa.TopicPartition, o outcome) {
	limit := reportInterval
	if o.public && errors.Is(o.err, samsa.ErrDenied) {
		limit = denialGrace
	}
	if time.Since(o.stalledSince) > limit && t.reports.Allow(tp.Topic, reportInterval) {
		t.report(Stall{Topic: tp.Topic, Group: o.holder, Err: o.err, Running: o.holderRuns, Partition: tp.Partition, Offset: o.bound.offset})
	}
}
