package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// collectCommitsBeyondEnd finds the commits that lie beyond the end of their partition.
func (c *collector) collectCommitsBeyondEnd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout/4)
	defer cancel()
	found := make([][]samsa.TopicPartition, len(c.Groups))
	forEachConcurrently(len(c.Groups), func(i int) {
		g := &c.Groups[i]
		var suspects []samsa.GroupPartition
		for _, p := range g.Partitions {
			if p.End >= 0 && p.Committed > p.End {
				suspects = append(suspects, p)
			}
		}
		confirmed := make([]bool, len(suspects))
		forEachConcurrently(len(suspects), func(k int) { confirmed[k] = c.confirmBeyondEnd(ctx, g.Name, suspects[k]) })
		for k, p := range suspects {
			if confirmed[k] {
				found[i] = append(found[i], p.TopicPartition)
			}
		}
	})
	c.beyondEnd = make(map[string][]samsa.TopicPartition)
	for i, g := range c.Groups {
		c.beyondEnd[g.Name] = found[i]
	}
}

// confirmBeyondEnd rules out that a commit only seems to be beyond the end, because the partition has
// grown, changed its leader, or been replaced during the check.
func (c *collector) confirmBeyondEnd(ctx context.Context, group string, p samsa.GroupPartition) bool {
	t, _ := c.router.View.Topic(p.Topic)
	id, leader := partition.ID{Topic: t.ID, Partition: p.Partition}, c.partition(p.TopicPartition).Leader
	info, err := c.router.Info(ctx, leader, partition.InfoRequest{ID: id})
	if err != nil || info.Code != partition.OK || p.Committed <= max(info.End, info.HighWatermark) || c.router.Sync(ctx) != nil {
		return false
	}
	if st, _ := c.router.View.State(id); st.Leader != leader || c.router.RestoreMark(t.ID) != "" {
		return false
	}
	g, err := c.router.Groups().Describe(ctx, group)
	return err == nil && slices.ContainsFunc(g.Commits, func(a offsets.FetchAnswer) bool { return a.ID == id && a.Commit.Offset >= p.Committed })
}

func (s *snapshot) evaluateCommits(g *Group) {
	tps := s.beyondEnd[g.Name]
	if len(tps) == 0 {
		return
	}
	remedy := "Start its consumers before new records reach that offset, or choose another one"
	if len(g.Members) > 0 {
		remedy = "The group may skip all records up to that offset. Stop its consumers, and choose another one"
	}
	s.add(Problem{
		Kind: CommitBeyondEnd, Group: g.Name, Partitions: tps,
		Message: fmt.Sprintf("Group %s has committed beyond the end of %s, so records were lost, the topic was recreated, or the offset is wrong.", formatGroup(g.Name), formatPartitions(tps)),
		Remedy:  fmt.Sprintf("%s with `samsa group reset %s TOPIC -to OFFSET`.", remedy, shellWord(g.Name)),
	})
}
