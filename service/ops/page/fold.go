package page

import (
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

// A support is the set of topics that Samsa keeps for one group or topic. The overview folds them into
// its row.
type support struct {
	Topics    []topicRow
	Bytes     int64        // may be unknown
	Problem   topicProblem // the worst one
	Scheduler *groupRow    // the group of a topic's scheduler, or of that of a process's timers
	Groups    []*groupRow  // the other groups of a process
}

// fold attaches the topics of handlers, states, processes, recurring jobs and schedulers, and the groups of
// schedulers, to their parents.
func (s *snapshot) fold() {
	topicExists := func(name string) bool { _, ok := s.topic(name); return ok }
	groupExists := func(name string) bool { _, ok := s.group(name); return ok }
	supports := make(map[topics.Parent]support)
	for i := range s.topics {
		t := &s.topics[i]
		if t.Parent, t.Role = topics.ParentOf(t.Config, topicExists, groupExists); t.Folded() {
			supports[t.Parent] = supports[t.Parent].withTopic(*t)
		}
	}
	for i := range s.groups {
		g := &s.groups[i]
		g.Support = supports[topics.Parent{Group: g.Name}]
		g.SchedulerOf = topics.ParentOfGroup(g.Name, topicExists)
		if scheduler, ok := s.group(topics.SchedulerGroup(topics.TimerTopic(g.Name))); ok {
			g.Support.Scheduler = &scheduler
		}
		for _, name := range []string{topics.InputGroup(g.Name), topics.TimerGroup(g.Name)} {
			if other, ok := s.group(name); ok && topicExists(topics.InboxTopic(g.Name)) {
				g.Support.Groups = append(g.Support.Groups, &other)
			}
		}
	}
	for i, t := range s.topics {
		s.topics[i].Support = supports[topics.Parent{Topic: t.Config.Name}]
		if g, ok := s.group(topics.SchedulerGroup(t.Config.Name)); ok {
			s.topics[i].Support.Scheduler = &g
		}
	}
}

// processOf returns the process whose inputs or timers a group reads, or "".
func (s *snapshot) processOf(group string) string {
	process := topics.ProcessOfGroup(group, func(name string) bool { _, ok := s.topic(name); return ok })
	if _, ok := s.group(process); !ok {
		return ""
	}
	return process
}

// Folded reports whether the topic is shown as a part of its parent.
func (t topicRow) Folded() bool { return t.Parent != topics.Parent{} }

// TotalBytes returns the size of the topic with its supporting topics. It may be unknown.
func (t topicRow) TotalBytes() int64 { return addKnown(t.Bytes, t.Support.Bytes) }

// WorstProblem returns the worst problem of the topic and its support.
func (t topicRow) WorstProblem() topicProblem { return t.Problem.orWorse(t.Support.Problem) }

func (s support) withTopic(t topicRow) support {
	s.Topics, s.Bytes = append(s.Topics, t), addKnown(s.Bytes, t.Bytes)
	t.Problem.Hint = t.Config.Name + ": " + t.Problem.Hint
	s.Problem = s.Problem.orWorse(t.Problem)
	return s
}

// isAffectedBy reports whether a problem concerns one of the supporting topics or groups.
func (s support) isAffectedBy(p health.Problem) bool {
	return s.Scheduler != nil && concernsGroup(p, s.Scheduler.Name) ||
		slices.ContainsFunc(s.Groups, func(g *groupRow) bool { return concernsGroup(p, g.Name) }) ||
		slices.ContainsFunc(s.Topics, func(t topicRow) bool { return concernsTopic(p, t.Config.Name) })
}

func concernsGroup(p health.Problem, name string) bool {
	return p.Group == name || slices.Contains(p.Groups, name)
}

func concernsTopic(p health.Problem, name string) bool {
	return p.Topic == name || slices.ContainsFunc(p.Partitions, func(tp samsa.TopicPartition) bool { return tp.Topic == name })
}
