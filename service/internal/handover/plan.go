package handover

import (
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// A commit is the position of one side in a partition of an input.
type commit struct {
	window.Commit // without the mark of a retired one
	retired       bool
	timestamp     int64 // zero on Apache Kafka
}

// isReset reports whether an operator has made the commit.
func (c commit) isReset() bool { return offsets.Commit{Epoch: c.Epoch, Metadata: c.Metadata}.IsReset() }

// A side is the group in which a handler or a process commits its positions in the inputs.
type side struct {
	exists     bool
	members    int
	subscribed []string // the names and patterns of all members
	commits    map[samsa.TopicPartition]commit
}

// liveTopics returns the set of inputs in which the side has a commit that is not retired.
func (s side) liveTopics() map[string]bool {
	live := make(map[string]bool)
	for _, c := range s.commits {
		if !c.retired {
			live[c.Topic] = true
		}
	}
	return live
}

// A plan lists the steps that precede the start of one side.
type plan struct {
	progress deploy.Progress // the highest of all partitions
	topics   []string        // the sorted inputs with that progress
	skips    bool            // a reset has passed records that the other side has not finished
	running  bool            // the other side may be handling an input
	copy     []commit        // of the other side
	retire   []commit        // of the other side
}

// allowsStart reports whether the side may handle records even before the steps (H1).
func (p plan) allowsStart() bool { return !p.running && len(p.copy) == 0 && p.progress != deploy.Lost }

func (p *plan) record(progress deploy.Progress, topic string) {
	if progress > p.progress {
		p.progress = progress
		p.topics = nil
	}
	if i, found := slices.BinarySearch(p.topics, topic); progress == p.progress && !found {
		p.topics = slices.Insert(p.topics, i, topic)
	}
}

// newPlan compares the two sides in the named inputs.
func newPlan(inputs []string, own, other side) (p plan) {
	ownLive := own.liveTopics()
	otherLive := other.liveTopics()
	p.running = slices.ContainsFunc(inputs, func(topic string) bool {
		soleOwner := ownLive[topic] && !otherLive[topic]
		return !soleOwner && topics.MatchAny(other.subscribed, topic)
	})
	for tp, ours := range own.commits {
		if _, found := other.commits[tp]; ours.retired && !found {
			p.record(deploy.Lost, tp.Topic)
		}
	}
	for tp, theirs := range other.commits {
		ours, found := own.commits[tp]
		if theirs.retired && !ours.retired { // both are retired if the sides have raced after a copy
			continue
		}
		progress := deploy.WithFormer
		if found && !ours.retired {
			progress = compare(ours, theirs)
			p.skips = p.skips || (ours.isReset() && !progress.Moves() && isBehind(theirs.Commit, ours.Commit))
		}
		p.record(progress, tp.Topic)
		if progress.Moves() {
			p.copy = append(p.copy, theirs)
		}
		p.retire = append(p.retire, theirs)
	}
	return p
}

// compare applies H4 to two live commits.
func compare(ours, theirs commit) deploy.Progress {
	switch {
	case !isBehind(ours.Commit, theirs.Commit):
		return deploy.Superseded
	case ours.timestamp > theirs.timestamp:
		return deploy.Rewound
	}
	return deploy.Overtaken
}

// isBehind reports whether theirs has finished a record that ours has not.
func isBehind(ours, theirs window.Commit) (behind bool) {
	unread := ours.VisitOpen(func(offset samsa.Offset, _ backlog.State) {
		behind = behind || !theirs.Unfinished(offset)
	})
	end := theirs.VisitOpen(func(samsa.Offset, backlog.State) {})
	for offset := unread; offset < end && !behind; offset++ { // at most once per listed record
		behind = !theirs.Unfinished(offset)
	}
	return behind
}
