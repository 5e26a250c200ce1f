package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A topicList is a TopicCatalog whose topics have two partitions. A topic's ID is its index plus 1.
type topicList []string

func (l topicList) Topics() (all []partition.Topic) {
	for i, name := range l {
		all = append(all, partition.Topic{ID: partition.UUID{byte(i + 1)}, Config: partition.TopicConfig{Name: name}, Partitions: make([]*partition.State, 2)})
	}
	return all
}

func (l topicList) Topic(name string) (partition.Topic, bool) {
	return l.TopicByID(partition.UUID{byte(slices.Index(l, name) + 1)})
}

func (l topicList) TopicByID(id partition.UUID) (partition.Topic, bool) {
	if id[0] == 0 || int(id[0]) > len(l) {
		return partition.Topic{}, false
	}
	return l.Topics()[id[0]-1], true
}

func TestFirstUnhandledCoversTheInputsAndOffsetsOfHandlers(t *testing.T) {
	catalog := topicList{"a", "b", "mail.again", "mail.dead", topics.WaitTopic("mail", "a"), "players.again"}
	commit := func(topic byte, offset log.Offset, metadata string) offsets.FetchAnswer {
		id := partition.ID{Topic: partition.UUID{topic}}
		return offsets.FetchAnswer{ID: id, Found: true, Commit: offsets.Commit{Offset: offset, Metadata: metadata}}
	}
	withJob := func(waitTopic byte) string { // offset 5 has a copy, and offset 8 has none
		return handlercommit.State{
			NextOffset: 9, Unfinished: []handlercommit.Record{{Offset: 5}, {Offset: 8}},
			Checkpoint: &handlercommit.Checkpoint{Log: handlercommit.Fingerprint(partition.UUID{waitTopic}), StoredBefore: 8},
		}.Encode(5)
	}
	both := []offsets.FetchAnswer{commit(1, 5, ""), commit(2, 7, ""), commit(3, 0, ""), commit(99, 1, "")}
	retired := []offsets.FetchAnswer{commit(1, 5, deploy.Retire("")), commit(2, 7, "")}
	partlyRetired := []offsets.FetchAnswer{commit(1, 5, ""), commit(1, 6, deploy.Retire(""))}
	partlyRetired[1].ID.Partition = 1
	reads := func(names ...string) []MemberInfo { return []MemberInfo{{Topics: names}} }
	for name, test := range map[string]struct {
		info Info
		want string
	}{
		"running":                {Info{Members: reads("a", "mail.again", "missing"), Commits: both[:1]}, "a/0=5 a/1=-1"},
		"former input":           {Info{Members: reads("a", "mail.again"), Commits: both}, "a/0=5 a/1=-1 b/0=7 b/1=-1"},
		"during a deploy":        {Info{Members: append(reads("a", "mail.again"), reads("b", "mail.again")...), Commits: both[:1]}, "a/0=5 a/1=-1 b/0=-1 b/1=-1"},
		"stopped":                {Info{Subscription: []string{"b", "mail.again"}, Commits: both}, "a/0=5 a/1=-1 b/0=7 b/1=-1"},
		"without commits":        {Info{Subscription: []string{"b", "mail.again"}}, "b/0=-1 b/1=-1"},
		"pattern":                {Info{Subscription: []string{"b*", "a", "mail.again"}}, "a/0=-1 a/1=-1 b/0=-1 b/1=-1"},
		"unknown subscription":   {Info{Commits: both}, "a/0=5 a/1=-1 b/0=7 b/1=-1"},
		"unstarted topic":        {Info{Unstarted: []partition.ID{{Topic: partition.UUID{1}}, {Topic: partition.UUID{2}}}}, "a/0=-1 a/1=-1 b/0=-1 b/1=-1"},
		"now plain consumers":    {Info{Subscription: []string{"a"}, Commits: both}, ""},
		"plain consumers":        {Info{Group: "audit", Commits: both}, ""},
		"topic of the same name": {Info{Group: "players", Commits: both}, ""},
		"share group":            {Info{Group: "workers", Share: true, Members: reads("b"), Commits: both}, "a/0=5 a/1=-1 b/0=7 b/1=-1"},
		"stopped share group":    {Info{Group: "workers", Share: true, Commits: both[:1]}, "a/0=5 a/1=-1"},
		"taken over":             {Info{Subscription: []string{"a", "b", "mail.again"}, Commits: retired[:1]}, ""},
		"taken over, but one":    {Info{Subscription: []string{"a", "b", "mail.again"}, Commits: retired}, "b/0=7 b/1=-1"},
		"taking over":            {Info{Members: reads("a", "b", "mail.again"), Commits: retired}, "a/1=-1 b/0=7 b/1=-1"},
		"partly taken over":      {Info{Subscription: []string{"a", "mail.again"}, Commits: partlyRetired}, "a/0=5"},
		"former input retired":   {Info{Subscription: []string{"b", "mail.again"}, Commits: retired}, "b/0=7 b/1=-1"},
		"restored and retired":   {Info{Commits: retired}, "b/0=7 b/1=-1"},
		"job with a copy":        {Info{Commits: []offsets.FetchAnswer{commit(1, 5, withJob(5))}}, "a/0=8 a/1=-1"},
		"wait topic replaced":    {Info{Commits: []offsets.FetchAnswer{commit(1, 5, withJob(42))}}, "a/0=5 a/1=-1"},
		"wait topic deleted":     {Info{Commits: []offsets.FetchAnswer{commit(2, 5, withJob(42))}}, "b/0=5 b/1=-1"},
	} {
		if test.info.Group == "" {
			test.info.Group = "mail"
		}
		var got []string
		for id, first := range test.info.FirstUnhandled(catalog) {
			got = append(got, fmt.Sprintf("%s/%d=%d", catalog[id.Topic[0]-1], id.Partition, first.Offset))
		}
		slices.Sort(got)
		require.Equal(t, test.want, strings.Join(got, " "), name)
	}
}

func TestSubscriptionThatMayBeCutOffIsUnknown(t *testing.T) {
	longest := listEntryBytes + MaxName + len(partition.UUID{})
	spec := func(bytes int) subscriptionSpec {
		pattern := strings.Repeat("*", bytes-2*listEntryBytes-len("a")-len(partition.UUID{}))
		return subscriptionSpec{patterns: []string{pattern}, named: []namedTopic{{name: "a"}}}
	}
	require.Len(t, spec(maxPatternBytes-longest).entries(), 2)
	require.Empty(t, spec(maxPatternBytes-longest+1).entries())
}
