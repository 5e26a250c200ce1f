package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	leaderTimeout      = 3 * time.Second // for the first partition that has no leader
	laterLeaderTimeout = 300 * time.Millisecond
	maxReasons         = 20
)

// A groupView is a group as its coordinator has described it at one moment.
type groupView struct {
	client *samsa.Client
	router *cluster.Router
	name   string
	now    time.Time

	members         []group.MemberInfo
	sources         []*source // sorted
	futureTopics    []string  // take the place of sources if the group does not exist
	unlistedRunning int       // the running jobs that did not fit in their members' heartbeats

	lookedUp []string // the existing topics that lookUp has returned

	mu         sync.Mutex // guards the fields below during forEachSource
	incomplete []string
	readErr    error // the first error that has hidden jobs
}

// A source is a partition that the group reads.
type source struct {
	samsa.TopicPartition
	topicID    partition.UUID
	isRequeue  bool
	hasWaitLog bool
	commit     window.Commit
	owner      string // a member ID, or empty

	running map[samsa.Offset]diagnostics.Attempt
	errors  map[samsa.Offset]string
	dead    map[samsa.Offset]deadletter.Intent // see resolveIntents
}

func describe(ctx context.Context, client *samsa.Client, name string) (*groupView, error) {
	if client == nil {
		return nil, fmt.Errorf("%w: the client is nil", ErrInvalid)
	}
	g := &groupView{client: client, router: unexported.Router(client), name: name, now: time.Now()}
	info, err := g.fetchInfo(ctx)
	if err != nil {
		return nil, err
	}
	g.members = slices.DeleteFunc(info.Members, func(m group.MemberInfo) bool { return m.Away })
	positions, owners := make(map[partition.ID]samsa.Position), make(map[partition.ID]string)
	for _, m := range g.members {
		for _, id := range slices.Concat(m.Assigned, m.Revoking) {
			positions[id], owners[id] = samsa.Position{Offset: -1}, m.ID
		}
	}
	for _, c := range info.Commits {
		positions[c.ID] = samsa.Position{Offset: c.Commit.Offset, Metadata: c.Commit.Metadata}
	}
	for id, pos := range positions {
		g.addSource(id, pos, owners[id])
	}
	slices.SortFunc(g.sources, func(a, b *source) int { return a.compare(b.TopicPartition) })
	for _, m := range g.members {
		g.addActivity(m)
	}
	return g, nil
}

// fetchInfo also updates the client's metadata, which may lack a new wait topic.
func (g *groupView) fetchInfo(ctx context.Context) (info group.Info, err error) {
	if err := cluster.ValidateGroupName(g.name); err != nil {
		return info, err
	}
	if err := g.router.AwaitRestored(ctx); err != nil {
		return info, err
	}
	syncCtx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	g.tolerate(g.router.Sync(syncCtx))
	if _, ok := g.router.View.Topic(topics.Offsets); !ok && !g.hasDeadLetterTopic() && !g.router.IsKafka() {
		return info, cmp.Or[error](g.readErr, samsa.ErrUnknownGroup) // describing a group would create that topic
	}
	info, err = g.router.Groups().Describe(ctx, g.name)
	if info.Share {
		return info, fmt.Errorf("%w: it is a share group, and only handlers have jobs or can be paused; see its lag and its dead letters", samsa.ErrUnsupported)
	}
	if errors.Is(err, samsa.ErrUnknownGroup) && g.hasDeadLetterTopic() { // dead letters outlive their group
		err = nil
	}
	return info, err
}

func (g *groupView) addSource(id partition.ID, pos samsa.Position, owner string) {
	topic, ok := g.router.View.TopicByID(id.Topic)
	if !ok {
		return
	}
	name := topic.Config.Name
	wait, _ := g.router.View.Topic(topics.WaitTopic(g.name, name))
	s := &source{
		Topic: name, Partition: id.Partition, topicID: id.Topic, owner: owner,
		isRequeue: group.IsRequeueTopic(g.name, name), hasWaitLog: int(id.Partition) < len(wait.Partitions), commit: window.ParseCommit(pos),
		running: make(map[samsa.Offset]diagnostics.Attempt), errors: make(map[samsa.Offset]string),
		dead: make(map[samsa.Offset]deadletter.Intent),
	}
	if c := s.commit.Checkpoint; c != nil && c.Log != backlog.Fingerprint(wait.ID) {
		if s.commit = s.commit.WithoutWaitLog(); c.Waiting+c.Scheduled > 0 {
			g.note("the wait topic of %q has been deleted, or is hidden from this client", name)
		}
	}
	g.sources = append(g.sources, s)
}

func (g *groupView) addActivity(m group.MemberInfo) {
	a := diagnostics.ParseActivity(m.Diagnostics)
	if a == nil {
		const unknown = "running jobs and recent errors are unknown: "
		switch lacking := diagnostics.Lacking([]group.MemberInfo{m}, diagnostics.JobControl) != nil; {
		case len(m.Assigned) == 0:
		case lacking && !g.hasDeadLetterTopic(): // the handlers of all releases create it
			g.note("the group's members are plain consumers, and only handlers have jobs; see the group's lag")
		case lacking:
			g.note(unknown+"member %s is a plain consumer, or a handler of an earlier release", m.ID)
		case g.router.IsKafka():
			g.note(unknown + "Kafka does not pass on the members' reports")
		default:
			g.note(unknown + "a member has not reported yet, or its coordinator runs an earlier release")
		}
		return
	}
	for _, attempt := range a.Attempts {
		if s := g.source(a.Partition(attempt.Position)); s != nil && s.owner == m.ID {
			s.running[attempt.Offset] = attempt
		}
	}
	for _, e := range a.Errors {
		if s := g.source(a.Partition(e.Position)); s != nil {
			s.errors[e.Offset] = e.Text
		}
	}
	if g.unlistedRunning += a.MoreAttempts; a.MoreAttempts > 0 {
		g.note("a member runs more jobs than it can report, so some of them appear as waiting or retrying")
	}
	if a.MoreErrors > 0 {
		g.note("a member has more recent errors than it can report")
	}
}

// source returns nil if the group does not read the partition.
func (g *groupView) source(tp samsa.TopicPartition) *source {
	if i, ok := slices.BinarySearchFunc(g.sources, tp, (*source).compare); ok {
		return g.sources[i]
	}
	return nil
}

// note adds a reason why the result is incomplete.
func (g *groupView) note(format string, args ...any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if reason := fmt.Sprintf(format, args...); len(g.incomplete) < maxReasons && !slices.Contains(g.incomplete, reason) {
		g.incomplete = append(g.incomplete, reason)
	}
}

// tolerate turns the failure to read some jobs into a reason, so that the others can still be shown.
func (g *groupView) tolerate(err error) {
	if err != nil {
		g.note("some jobs could not be read: %v", err)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.readErr = cmp.Or(g.readErr, err)
	}
}

// forEachSource calls do for several sources at a time.
func (g *groupView) forEachSource(do func(*source)) {
	parallel.ForEach(len(g.sources), parallel.MaxRequests, func(i int) { do(g.sources[i]) })
}

// lookUp returns a topic that need not exist. If the ACLs may hide it, the result of the call is incomplete.
func (g *groupView) lookUp(ctx context.Context, name string) (partition.Topic, bool) {
	if g.readErr == nil && g.router.CheckNoTopicHidden() != nil {
		ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		g.tolerate(g.router.ReadDenial(ctx, name))
	}
	t, exists := g.router.View.Topic(name)
	if exists {
		g.lookedUp = append(g.lookedUp, name)
	}
	return t, exists
}

// explainReadTimeout adds to err the outage that may have kept a call from reading the group's jobs.
func (g *groupView) explainReadTimeout(ctx context.Context, err error) error {
	deps := cluster.OnTopics(g.lookedUp...)
	for _, s := range g.sources {
		deps.Partitions = append(deps.Partitions, consume.TopicPartition(s.TopicPartition))
		if s.hasWaitLog {
			deps.Partitions = append(deps.Partitions, consume.TopicPartition{Topic: topics.WaitTopic(g.name, s.Topic), Partition: s.Partition})
		}
	}
	return g.router.Explain(ctx, err, deps)
}

// explainExchangeTimeout adds to err the outage that may have kept a call from reaching the group's members.
func (g *groupView) explainExchangeTimeout(ctx context.Context, err error) error {
	return g.router.Explain(ctx, err, cluster.Dependencies{Topics: []string{topics.ControlTopic(g.name)}, Coordinator: g.name})
}

// bounds returns the offsets of a partition that can be read without waiting.
func (g *groupView) bounds(ctx context.Context, topic string, p samsa.PartitionID) (start, end samsa.Offset, err error) {
	timeout := leaderTimeout
	g.mu.Lock()
	if errors.Is(g.readErr, context.DeadlineExceeded) {
		timeout = laterLeaderTimeout
	}
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, info, err := g.router.LeaderInfo(ctx, topic, p)
	return info.Start, max(info.Stable(), info.Start), err
}

func (s *source) compare(tp samsa.TopicPartition) int {
	return cmp.Or(cmp.Compare(s.Topic, tp.Topic), cmp.Compare(s.Partition, tp.Partition))
}

// An openJob is a job that is not in the wait log.
type openJob struct {
	offset samsa.Offset
	state  State
	stored backlog.State
}

// openJobs returns the jobs outside the wait log by offset, and the offset up to which the commit goes.
func (s *source) openJobs() (open []openJob, unread samsa.Offset) {
	unread = s.commit.VisitOpen(func(offset samsa.Offset, stored backlog.State) {
		if s.isDead(offset) {
			return
		}
		state := Waiting
		if attempt, ok := s.running[offset]; ok && attempt.Failed >= stored.Attempts { // or else the commit is newer
			state = Running
		} else if stored != (backlog.State{}) {
			state = Retrying
		}
		open = append(open, openJob{offset, state, stored})
	})
	for _, offset := range slices.Sorted(maps.Keys(s.running)) {
		if offset >= unread {
			open = append(open, openJob{offset: offset, state: Running})
		}
	}
	return open, unread
}

// storedCounts returns the jobs in the wait log. The commit must have a checkpoint.
func (s *source) storedCounts() Counts {
	c := s.commit.Checkpoint
	n := Counts{Retrying: c.Retrying, Waiting: c.Waiting - c.Retrying, Scheduled: c.Scheduled}
	uncount := func(offset samsa.Offset, retried bool) bool {
		counted := &n.Waiting
		if retried {
			counted = &n.Retrying
		}
		if s.commit.Unfinished(offset) || *counted == 0 {
			return false
		}
		*counted--
		return true
	}
	for offset, intent := range s.dead {
		uncount(offset, intent.Retried)
	}
	for offset, attempt := range s.running {
		if attempt.Stored && uncount(offset, attempt.Retried) {
			n.Running++
		}
	}
	return n
}

func wrapError(group string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("jobs: group %.249q: %w", group, err)
}
