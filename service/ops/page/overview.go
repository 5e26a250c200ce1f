package page

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

// overviewPageData is the data of the "overview" template.
type overviewPageData struct {
	Cluster   samsa.ClusterInfo
	Problems  problemList
	Tolerance health.Tolerance
	Backups   []backupRow
	Resize    samsa.ResizeProgress
	ResizeErr error

	// Totals of the whole cluster, whatever the filter. The rate, the size and the lag may be unknown.
	LiveBrokers, TopicCount, GroupCount int
	recordRate
	Bytes int64
	Lag   recordcount.Count

	Filter     string            // substring by which topics and groups are filtered
	TableState map[string]string // the query parameters of the tables, which the filter form keeps
	Topics     table[topicRow]
	Groups     table[groupRow]
	Brokers    table[brokerRow]
	GroupsErr  string

	Transactions     []transactionRow // the oldest ones
	TransactionCount int
}

var topicColumns = []column[topicRow]{
	textColumn("name", "Topic", func(t topicRow) string { return t.Config.Name }),
	numberColumn("size", "Size", topicRow.TotalBytes),
	numberColumn("records", "Records", func(t topicRow) int64 { return t.Count.N }),
	numberColumn("rate", "Records/s", func(t topicRow) float64 { return t.Rate }),
	numberColumn("partitions", "Partitions", func(t topicRow) int { return len(t.Partitions) }),
	numberColumn("replicas", "Replicas", func(t topicRow) int { return t.Config.Replicas }),
	{"groups", "Groups", false, func(a, b topicRow) int { return slices.Compare(a.Groups, b.Groups) }},
}

var groupColumns = []column[groupRow]{
	textColumn("name", "Group", func(g groupRow) string { return g.Name }),
	textColumn("state", "State", func(g groupRow) string { return g.Badge().Text }),
	numberColumn("members", "Members", func(g groupRow) int { return len(g.Members) }),
	numberColumn("lag", "Lag", func(g groupRow) int64 { return g.TotalLag.N }),
	textColumn("trend", "Trend", func(g groupRow) string { return string(g.Trend()) }),
	numberColumn("age", "Oldest record", func(g groupRow) time.Duration { return g.Age }),
	numberColumn("dead", "Dead letters", func(g groupRow) int { return g.DeadLetters }),
	numberColumn("size", "Size", func(g groupRow) int64 { return g.Support.Bytes }),
}

func (p *server) overviewView(ctx context.Context, s *snapshot, r request) (view, error) {
	q := r.query
	o := overviewPageData{
		Cluster: s.Cluster, Tolerance: s.Tolerance, Resize: s.resize, ResizeErr: s.resizeErr, GroupsErr: s.GroupsError,
		Problems: newProblemList(s, func(health.Problem) bool { return true }),
		Filter:   strings.TrimSpace(q.Get("find")), TableState: make(map[string]string),
	}
	o.Transactions, o.TransactionCount = newTransactionRows(s.Report), len(s.Transactions)
	for _, b := range s.Backups {
		o.Backups = append(o.Backups, backupRow{b})
	}
	for param := range q {
		if strings.HasPrefix(param, "sort-") || strings.HasPrefix(param, "all-") {
			o.TableState[param] = q.Get(param)
		}
	}
	filter := strings.ToLower(o.Filter)
	matches := func(name string) bool { return strings.Contains(strings.ToLower(name), filter) }

	var topics []topicRow
	for _, t := range s.topics {
		if t.Internal || t.Folded() {
			continue
		}
		o.TopicCount, o.recordRate, o.Bytes = o.TopicCount+1, o.plus(t.recordRate), addKnown(o.Bytes, t.TotalBytes())
		if matches(t.Config.Name) {
			topics = append(topics, t)
		}
	}
	sortByRank(topics, topicRank)
	o.Topics = newTable("topics", topicColumns, topics, q)

	var groups []groupRow
	if s.GroupsError != "" {
		o.Lag.N = unknown
	}
	for _, g := range s.groups {
		if g.SchedulerOf != "" {
			continue
		}
		o.GroupCount, o.Lag, o.Bytes = o.GroupCount+1, o.Lag.Plus(g.TotalLag), addKnown(o.Bytes, g.Support.Bytes)
		if matches(g.Name) {
			groups = append(groups, g)
		}
	}
	sortByRank(groups, groupRank)
	o.Groups = newTable("groups", groupColumns, groups, q)
	p.addJobCounts(ctx, s, o.Groups.Rows, r.isRefresh)

	var local samsa.BrokerID
	if p.Broker != nil {
		local = p.Broker.ID()
	}
	var brokers []brokerRow
	for _, b := range s.Brokers {
		if brokers = append(brokers, newBrokerRow(s, b, local)); !isAway(b) {
			o.LiveBrokers++
		}
	}
	o.Brokers = newTable("brokers", brokerColumns, brokers, q)
	return view{TemplateName: "overview", Title: "Cluster", AutoRefresh: true, Data: o}, nil
}

// sortByRank establishes the order of a table that the visitor has not sorted. It puts the rows that
// need attention first, so that they are not among the omitted ones.
func sortByRank[R any](rows []R, rank func(R) int) {
	slices.SortStableFunc(rows, func(a, b R) int { return rank(a) - rank(b) })
}

// topicRank puts topics with a problem first, and leftovers and those of outboxes last.
func topicRank(t topicRow) int {
	rank := 0
	if t.WorstProblem().Badge.Tone != toneBad {
		rank += 2
	}
	if t.Role != topics.Application {
		rank++
	}
	return rank
}

// These are the ranks of groups, most urgent first.
const (
	rankFailing = iota
	rankStalled
	rankDeadLetters
	rankOrdinary
)

func groupRank(g groupRow) int {
	switch {
	case g.HandlerState == triage.Failing:
		return rankFailing
	case g.Stalled, g.HasDownMember(), g.Support.Problem.Badge.Tone == toneBad:
		return rankStalled
	case g.DeadLetters > 0:
		return rankDeadLetters
	}
	return rankOrdinary
}
