package page

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

// A snapshot is a health report with what the page adds to it: rates, samples and the resize in
// progress. The overview and the views of topics and groups are rendered from it. It is immutable.
type snapshot struct {
	health.Report
	finishedAt   time.Time
	clientClosed bool

	resize    samsa.ResizeProgress
	resizeErr error
	topics    []topicRow           // sorted by name
	groups    []groupRow           // sorted by name
	baselines []endOffsets         // oldest first; rates are measured from the first
	counter   *recordcount.Counter // only for the next snapshot
}

type topicRow struct {
	*health.Topic
	recordRate
	Count          recordcount.Count
	Problem        topicProblem // the topic's worst problem, if any
	Role           topics.Role
	Parent         topics.Parent
	Support        support
	rate           sampledValue
	partitionRates []recordRate
}

type groupRow struct {
	*health.Group
	HandlerState  triage.State
	TotalLag      recordcount.Count
	Support       support
	SchedulerOf   string     // the topic into which the group is folded, if any
	Jobs          []jobCount // set only in the copy that a view shows
	topicLags     map[string]recordcount.Count
	partitionLags []recordcount.Count // in the order of Partitions
	lag           sampledValue
}

// collectSnapshot checks the cluster, and continues the samples of previous, which may be nil.
func collectSnapshot(client *samsa.Client, previous *snapshot) *snapshot {
	ctx, cancel := context.WithTimeout(cluster.WithoutRecoveryWait(context.Background()), requestTimeout)
	defer cancel()
	s, cfg := new(snapshot), health.Config{Client: client}
	if previous == nil { // a visitor is waiting, and there is nothing else to show
		previous, cfg.Timeout = new(snapshot), maxSnapshotWait
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.Report = health.Check(ctx, cfg) })
	wg.Go(func() { s.resize, s.resizeErr = client.ResizeStatus(ctx) })
	wg.Wait()
	s.addSetupWarnings()
	s.clientClosed = isClosed(ctx, client, s.Report)
	if s.resize.Running && slices.Equal(s.resize.Brokers, previous.resize.Brokers) { // the cluster knows only the remaining work
		s.resize.Partitions = max(s.resize.Partitions, previous.resize.Partitions)
	}
	baselines := previous.baselines
	if baselines == nil {
		baselines = []endOffsets{pastEndOffsets(ctx, client, s.Report)}
	}
	s.baselines = advanceBaselines(baselines, s.Report)
	s.addRows(ctx, client, previous)
	s.fold()
	s.finishedAt = time.Now()
	return s
}

// isClosed reports whether no broker responded to a check because the client has been closed.
func isClosed(ctx context.Context, client *samsa.Client, r health.Report) bool {
	if slices.ContainsFunc(r.Brokers, func(b health.Broker) bool { return b.Status != nil }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond) // a closed client fails at once
	defer cancel()
	_, err := client.Groups(ctx)
	return errors.Is(err, samsa.ErrClosed)
}

// countTimeout limits the reading by which a snapshot leaves transaction markers out of its counts.
const countTimeout = time.Second

// addRows counts the rates and the lags before the topics' records, which may exhaust the counter.
func (s *snapshot) addRows(ctx context.Context, client *samsa.Client, previous *snapshot) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	s.counter = recordcount.New(client, s.Report, previous.counter)
	s.addTopics(ctx, previous)
	s.addGroups(ctx, previous)
	for i, count := range s.counter.Topics(ctx, s.Topics) {
		s.topics[i].Count = count
	}
}

func (s *snapshot) addTopics(ctx context.Context, previous *snapshot) {
	problems := worstTopicProblems(s.Problems)
	for i := range s.Topics {
		t := &s.Topics[i]
		row := topicRow{Topic: t, Problem: problems[t.Config.Name]}
		row.recordRate, row.partitionRates = s.baselines[0].rates(ctx, s.counter, t, s.Time)
		before, _ := previous.topic(t.Config.Name)
		row.rate = before.rate.update(s.Time, row.Rate)
		s.topics = append(s.topics, row)
	}
}

func (s *snapshot) addGroups(ctx context.Context, previous *snapshot) {
	states := triage.States(s.Report)
	for i := range s.Groups {
		before, _ := previous.group(s.Groups[i].Name)
		row := newGroupRow(ctx, s.counter, &s.Groups[i])
		row.HandlerState = states[row.Name]
		if len(row.Members) == 0 && before.Group != nil { // a group that stops keeps its place in the flow
			row.Outputs = before.Outputs
		}
		row.lag = before.lag.update(s.Time, float64(row.TotalLag.N))
		s.groups = append(s.groups, row)
	}
	if s.GroupsError == "" {
		return
	}
	for _, before := range previous.groups { // an outage must not erase the groups and their samples
		g := health.Group{Name: before.Name, Lag: unknown, DeadLetters: unknown, Error: s.GroupsError}
		s.groups = append(s.groups, groupRow{Group: &g, TotalLag: recordcount.Count{N: unknown}, lag: before.lag.update(s.Time, unknown)})
	}
}

func newGroupRow(ctx context.Context, counter *recordcount.Counter, g *health.Group) groupRow {
	row := groupRow{Group: g}
	row.TotalLag, row.topicLags = counter.Group(ctx, *g)
	for _, p := range g.Partitions {
		row.partitionLags = append(row.partitionLags, counter.Lag(ctx, p))
	}
	return row
}

func (s *snapshot) topic(name string) (topicRow, bool) {
	return findByName(s.topics, name, func(t topicRow) string { return t.Config.Name })
}

func (s *snapshot) group(name string) (groupRow, bool) {
	return findByName(s.groups, name, func(g groupRow) string { return g.Name })
}

// hasHandlers reports whether package handle has run a group.
func (s *snapshot) hasHandlers(group string) bool {
	t, ok := s.topic(topics.DeadLetterTopic(group))
	row, _ := s.group(group)
	return ok && topics.HoldsDeadLetters(group, t.Config) && row.Assignor != share.AssignorName
}

func findByName[R any](sorted []R, name string, nameOf func(R) string) (row R, ok bool) {
	i, ok := slices.BinarySearchFunc(sorted, name, func(r R, name string) int { return strings.Compare(nameOf(r), name) })
	if ok {
		row = sorted[i]
	}
	return row, ok
}

// Sparkline returns the lines of the recent rate.
func (t topicRow) Sparkline() []polyline { return sparkline(t.rate) }

// Sparkline returns the lines of the recent lag.
func (g groupRow) Sparkline() []polyline { return sparkline(g.lag) }

// Trend returns the direction of the lag.
func (g groupRow) Trend() trend { return g.lag.trend() }

// Badge returns the group's state in a word.
func (g groupRow) Badge() badge {
	switch {
	case g.HandlerState == triage.Failing:
		return badge{string(g.HandlerState), toneBad}
	case g.Stalled:
		return badge{"stalled", toneBad}
	case g.Paused:
		return badge{"paused", toneWarn}
	case g.HasDownMember():
		return badge{triage.MemberDown, toneWarn}
	case g.HandlerState == triage.Retrying:
		return badge{string(g.HandlerState), toneWarn}
	case g.Status == "":
		return badge{"unknown", toneWarn}
	case g.Status == "stable":
		return badge{g.Status, toneGood}
	}
	return badge{Text: g.Status}
}
