package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// A backlog is the part of one partition that a group has yet to handle.
type backlog struct {
	samsa.GroupPartition
	records  samsa.Offset
	age      time.Duration // of the oldest record; 0 if it was not sampled
	assigned bool          // a member is responsible for the partition
	retries  int           // records that wait for another attempt
	// activeAt is when the partition's consumer last committed, or when its last retry is due, which
	// may be in the future. It is the present while a share group's member holds a lock, and zero if unknown.
	activeAt time.Time
}

// findBacklogs returns the partitions in which a group lags or has a scheduled record that is due
// by now, without their ages.
//
// A consumer works through its partitions in turn, so a commit in any of them shows that it is
// progressing. Handlers work on all partitions at once, so each partition is judged by itself.
func findBacklogs(g samsa.GroupInfo, committedAt map[samsa.TopicPartition]time.Time, now time.Time) []backlog {
	ownerActiveAt := make(map[samsa.TopicPartition]time.Time)
	for _, m := range g.Members {
		owned := slices.Concat(m.Assigned, m.Target)
		var last time.Time
		for _, tp := range owned {
			last = times.Later(last, committedAt[tp])
		}
		for _, tp := range owned {
			ownerActiveAt[tp] = times.Later(ownerActiveAt[tp], last)
		}
	}
	var all []backlog
	for _, p := range g.Partitions {
		_, records := window.Lag(p)
		if scheduled, firstDue := window.Scheduled(p); scheduled > 0 && firstDue.Before(now) {
			records++ // at least one is due
		}
		if records == 0 {
			continue
		}
		b := backlog{GroupPartition: p, records: records, activeAt: committedAt[p.TopicPartition]}
		ownerActive, assigned := ownerActiveAt[p.TopicPartition]
		switch retries, lastDue, isHandler := window.Retries(p); {
		case assigned && isHandler:
			b.assigned, b.retries, b.activeAt = true, retries, times.Later(b.activeAt, lastDue)
		case assigned:
			b.assigned, b.activeAt = true, ownerActive
		}
		all = append(all, b)
	}
	return all
}

// minCronStallAfter applies to a recurring job that has a member, which commits nothing during a run. A run
// that outlasts its time limit is reported earlier, as a slow call.
const minCronStallAfter = 24 * time.Hour

func (s *snapshot) isProgressing(b backlog) bool {
	limit := s.stallAfter
	if _, role := topics.ParseName(b.Topic); role == topics.Cron && b.assigned {
		limit = max(limit, minCronStallAfter)
	}
	return s.Time.Sub(b.activeAt) < limit
}

// isStalled reports whether old records are waiting for a consumer that is absent or has stopped
// committing. A commit that is long ago does not suffice, because the topic may have been idle.
func (s *snapshot) isStalled(b backlog) bool {
	return b.age >= s.stallAfter && !s.isProgressing(b) && (!b.assigned || !b.activeAt.IsZero())
}

func (s *snapshot) evaluateGroups() {
	for i := range s.Groups {
		g := &s.Groups[i]
		if _, ok := topics.ParseSchedulerGroup(g.Name); ok { // see evaluateJobs
			continue
		}
		if g.Paused { // see evaluatePauses
			g.FailingFor = 0
		} else {
			s.evaluateProgress(g)
		}
		s.evaluateCommits(g)
		s.evaluateSlowCall(g)
		s.evaluateCronConflict(g)
		s.evaluateStrandedLetters(g)
		if g.DeadLetters > 0 {
			count := textfmt.Plural(g.DeadLetters, "dead letter")
			if g.MoreDeadLetters {
				count = "at least " + count
			}
			action := "use `samsa dead send-back` or `samsa dead drop`"
			if g.Assignor == share.AssignorName {
				action = "send the records again if necessary, and use `samsa dead drop`"
			}
			s.add(Problem{
				Kind: DeadLetters, Group: g.Name, Message: fmt.Sprintf("Group %s has %s.", formatGroup(g.Name), count),
				Remedy: fmt.Sprintf("Find the cause with `samsa dead list %s`, then %s.", shellWord(g.Name), action),
			})
		}
	}
}

// evaluateStrandedLetters reports the dead letters that an earlier release has sent back to a share group.
func (s *snapshot) evaluateStrandedLetters(g *Group) {
	requeue := topics.RequeueTopic(g.Name)
	isStranded := func(t Topic) bool {
		return t.Config.Name == requeue && t.Records > 0 && t.Config.MaxBatchBytes >= topics.HandlerBatchBytes
	}
	if g.Assignor == share.AssignorName && slices.ContainsFunc(s.Topics, isStranded) {
		s.add(Problem{
			Kind: DeadLetters, Group: g.Name,
			Message: fmt.Sprintf("Dead letters of share group %s were sent back to topic %s, which its workers do not read.", formatGroup(g.Name), requeue),
			Remedy:  "Send those records to their topic again, and delete that one.",
		})
	}
}

func (s *snapshot) evaluateProgress(g *Group) {
	var stalled []samsa.TopicPartition
	var age time.Duration
	assigned, retries := false, 0
	topicExists := func(name string) bool {
		return slices.ContainsFunc(s.Topics, func(t Topic) bool { return t.Config.Name == name })
	}
	process := topics.ProcessOfGroup(g.Name, topicExists)
	if len(s.backlogs[g.Name]) > 0 && topicExists(topics.InboxTopic(g.Name)) {
		process = g.Name
	}
	for _, b := range s.backlogs[g.Name] {
		switch {
		case process != "" && len(g.Members) > 0 && !b.assigned: // the process no longer has that input
		case s.isStalled(b):
			stalled, age, assigned = append(stalled, b.TopicPartition), max(age, b.age), assigned || b.assigned
		case b.age < s.stallAfter:
		case !s.isProgressing(b) && g.Error == "":
			g.Error = "it has old records to consume, and the time of its last commit is unknown"
		default:
			retries += b.retries
		}
	}
	name, word := formatGroup(g.Name), shellWord(g.Name)
	if g.Stalled = len(stalled) > 0; g.Stalled {
		slices.SortFunc(stalled, comparePartitions)
		cause, remedy := "its consumer makes no progress", fmt.Sprintf("Find the member with `samsa group show %s`, and restart it or run `samsa group evict %[1]s MEMBER`.", word)
		switch {
		case s.diagnostics[g.Name].Paused != "":
			cause, remedy = "its handlers are paused", s.remedyUnlessDiskFull("Fix the cause of the pause, which is a problem of its own. A restart does not help.")
		case len(g.Members) == 0 && process != "":
			cause, remedy = "the group has no members", fmt.Sprintf("Start process %s, or see in its log why it is paused. If it is no longer used, remove it as docs/build/processes.md describes.", formatGroup(process))
		case len(g.Members) == 0:
			cause, remedy = "the group has no members", fmt.Sprintf("Start its consumers. If the group is no longer used, not even as a FormerGroup, run `samsa group delete %s`.", word)
		case !assigned:
			cause, remedy = "no member consumes them", remedyForUnassigned(g.Name, stalled)
		default:
			remedy = s.remedyUnlessDiskFull(remedy)
		}
		s.add(Problem{
			Kind: StalledGroup, Group: g.Name, Partitions: stalled, Remedy: remedy,
			Message: fmt.Sprintf("Group %s is stalled: records of %s have waited for %s, and %s.", name, formatPartitions(stalled), formatDuration(age), cause),
		})
	}
	s.evaluateRetries(g, retries > 0 && !g.Stalled)
}

// remedyForUnassigned returns the remedy for stalled partitions that no member of a running group
// consumes. It never suggests deleting the offsets of records that handlers have queued.
func remedyForUnassigned(name string, stalled []samsa.TopicPartition) string {
	remedy := fmt.Sprintf("Start the consumers of that topic. `samsa group show %s` lists the members.", shellWord(name))
	var sources []string
	for _, tp := range stalled {
		if !group.IsRequeueTopic(name, tp.Topic) {
			sources = append(sources, tp.Topic)
		}
	}
	sources = slices.Compact(sources)
	if len(sources) == 0 {
		return remedy
	}
	return fmt.Sprintf("%s If the group no longer reads it, run `samsa group delete-offsets %s %s`.", remedy, shellWord(name), topicArguments(sources))
}

// topicArguments returns the name of a single topic for a command line, or else a placeholder.
func topicArguments(names []string) string {
	if len(names) == 1 {
		return shellWord(names[0])
	}
	return "TOPIC..."
}
