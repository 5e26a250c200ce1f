package handover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/service/handle/window"
)

var orders = samsa.TopicPartition{Topic: "orders"}

func live(offset samsa.Offset, timestamp int64) []commit {
	return []commit{{Commit: window.ParseCommit(samsa.Position{TopicPartition: orders, Offset: offset}), timestamp: timestamp}}
}

func retired(offset samsa.Offset) []commit {
	commits := live(offset, 0)
	commits[0].retired = true
	return commits
}

func sideWith(commits []commit, subscribed ...string) side {
	s := side{commits: make(map[samsa.TopicPartition]commit), subscribed: subscribed}
	for _, c := range commits {
		s.commits[c.TopicPartition] = c
	}
	return s
}

func TestPlanForOnePartition(t *testing.T) {
	for name, c := range map[string]struct {
		own, other      []commit
		progress        deploy.Progress
		copies, retires int
		yields          bool // to members of the other side
	}{
		"new name":             {nil, nil, 0, 0, 0, true},
		"only this kind":       {live(5, 1), nil, 0, 0, 0, false},
		"reset after a move":   {live(0, 0), retired(5), 0, 0, 0, false},
		"own group deleted":    {nil, retired(5), 0, 0, 0, true},
		"first deploy":         {nil, live(5, 1), deploy.WithFormer, 1, 1, true},
		"rollback":             {retired(5), live(9, 1), deploy.WithFormer, 1, 1, true},
		"rollback in a replay": {retired(5), live(2, 1), deploy.WithFormer, 1, 1, true},
		"both retired":         {retired(5), retired(5), deploy.WithFormer, 1, 1, true},
		"other group deleted":  {retired(5), nil, deploy.Lost, 0, 0, true},
		"interrupted move":     {live(5, 2), live(5, 1), deploy.Superseded, 0, 1, true},
		"ahead but older":      {live(6, 1), live(5, 2), deploy.Superseded, 0, 1, true},
		"behind but newer":     {live(4, 2), live(5, 1), deploy.Rewound, 0, 1, true},
		"behind and older":     {live(4, 1), live(5, 2), deploy.Overtaken, 1, 1, true},
		"behind on Kafka":      {live(4, 0), live(5, 0), deploy.Overtaken, 1, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlan([]string{"orders"}, sideWith(c.own), sideWith(c.other, "refunds"))
			require.Equal(t, c.progress, p.progress)
			require.Len(t, p.copy, c.copies)
			require.Len(t, p.retire, c.retires)
			require.Equal(t, c.progress < deploy.Overtaken, p.allowsStart())

			p = newPlan([]string{"orders"}, sideWith(c.own), sideWith(c.other, "ord*"))
			require.Equal(t, c.yields, p.running)
			require.Equal(t, !c.yields, p.allowsStart())
		})
	}
}

func TestPlanNamesOnlyTheTopicsWithTheHighestProgress(t *testing.T) {
	var p plan
	p.record(deploy.Superseded, "a")
	p.record(deploy.Lost, "d")
	p.record(deploy.Lost, "c")
	p.record(deploy.Lost, "c")
	p.record(deploy.WithFormer, "b")
	require.Equal(t, plan{progress: deploy.Lost, topics: []string{"c", "d"}}, p)
}

// commitWithHoles returns the commit of handlers that have read up to end, and finished all other records.
func commitWithHoles(end samsa.Offset, holes ...samsa.Offset) window.Commit {
	now := time.Unix(1, 0)
	w := window.New(samsa.Position{TopicPartition: orders}, 1)
	for offset := range end {
		if slices.Contains(holes, offset) {
			w.Take(now, offset, 0, new(window.Item))
		}
	}
	w.SkipTo(end, 0)
	return window.ParseCommit(w.Position(now))
}

func TestIsBehindComparesTheFinishedRecords(t *testing.T) {
	theirs := commitWithHoles(6, 2, 3, 5)
	require.False(t, isBehind(theirs, theirs))
	require.False(t, isBehind(commitWithHoles(5), theirs))
	require.False(t, isBehind(commitWithHoles(9, 3, 7), theirs))
	require.True(t, isBehind(commitWithHoles(2), theirs))
	require.True(t, isBehind(commitWithHoles(9, 4, 7), theirs))
}

func TestPlanCoversEveryPartition(t *testing.T) {
	own, other := sideWith(nil), sideWith(nil, "owned*")
	var inputs []string
	add := func(topic string, ours, theirs []commit) {
		inputs = append(inputs, topic)
		tp := samsa.TopicPartition{Topic: topic}
		for s, commits := range map[*side][]commit{&own: ours, &other: theirs} {
			for _, c := range commits {
				c.TopicPartition = tp
				s.commits[tp] = c
			}
		}
	}
	for n := range strings.SplitSeq("0123456789", "") {
		add("owned"+n, live(5, 1), retired(5))
		add("moved"+n, nil, live(5, 1))
		add("lost"+n, retired(5), nil)
	}
	p := newPlan(inputs, own, other)
	require.False(t, p.running)
	require.Len(t, p.copy, 10)
	require.Len(t, p.topics, 10)
}

func TestPlanReportsSkippedRecordsOnlyAfterAReset(t *testing.T) {
	skips := func(offset samsa.Offset, epoch samsa.Epoch, metadata string) bool {
		own := live(offset, 2)
		own[0].Epoch = epoch
		own[0].Metadata = metadata
		return newPlan(nil, sideWith(own), sideWith(live(5, 1))).skips
	}
	require.True(t, skips(6, -1, ""))
	require.True(t, skips(6, 2, offsets.ResetMetadata))
	require.False(t, skips(5, -1, ""))
	require.False(t, skips(6, 0, ""))
	require.False(t, skips(6, -1, "h1"))
}
