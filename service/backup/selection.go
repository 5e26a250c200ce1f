package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func validateTopics(field string, entries []string) error {
	for _, entry := range entries {
		if err := topics.Validate(entry); err != nil {
			return fmt.Errorf("%s: %w: %w", field, samsa.ErrInvalidTopic, err)
		}
	}
	return nil
}

// A readership is a group that has commits in a topic.
type readership struct {
	group string
	topic partition.UUID
}

func readerships(commits []archive.Commit) []readership {
	var all []readership
	for _, c := range commits {
		if r := (readership{c.Group, c.ID.Topic}); len(all) == 0 || all[len(all)-1] != r {
			all = append(all, r)
		}
	}
	return all
}

// selectTopics returns the names of p's topics that match entries, or of all if there are no entries.
// It adds the topics in which the handlers of their groups keep records. Of those, it omits the dead
// letters and requeued records for which present returns true. It also adds the topics of their schedulers,
// unless the job table is present, which then has the later jobs and cancellations.
func selectTopics(p *archive.Point, entries []string, present func(name string) bool) map[string]bool {
	selected := make(map[string]bool)
	for _, t := range p.Topics {
		if len(entries) == 0 || topics.MatchAny(entries, t.Config.Name) {
			selected[t.Config.Name] = true
		}
	}
	if len(selected) == len(p.Topics) {
		return selected
	}
	byID, readers, groups := p.TopicsByID(), readerships(p.Commits), make(map[string]bool)
	selectGroups := func() {
		for _, r := range readers {
			groups[r.group] = groups[r.group] || selected[byID[r.topic].Config.Name]
		}
	}
	selectGroups()
	selectProcesses(p, groups, selected, present)
	selectGroups()
	for _, t := range p.Topics {
		name := t.Config.Name
		switch owner, role := classify(p, &t); {
		case role.OfHandlers() && role != topics.Wait && groups[owner] && !present(name),
			role.OfScheduler() && selected[owner] && !present(topics.JobTableTopic(owner)):
			selected[name] = true
		}
	}
	for _, r := range readers {
		if source := byID[r.topic].Config.Name; selected[source] && p.Topic(topics.WaitTopic(r.group, source)) != nil {
			selected[topics.WaitTopic(r.group, source)] = true
		}
	}
	return selected
}

// selectProcesses adds the topics of the processes whose input groups are selected, unless their inbox is present. The
// owner topics of all states come with them, for the reason that impliedTopics gives.
func selectProcesses(p *archive.Point, groups, selected map[string]bool, present func(name string) bool) {
	found := false
	for _, t := range p.Topics {
		if process, role := classify(p, &t); role.OfProcess() && groups[topics.InputGroup(process)] && !present(topics.InboxTopic(process)) {
			selected[t.Config.Name], found = true, true
		}
	}
	for _, t := range p.Topics {
		if found && roleOf(p, &t) == topics.StateOwner && !present(t.Config.Name) {
			selected[t.Config.Name] = true
		}
	}
}

func classify(p *archive.Point, t *archive.Topic) (owner string, role topics.Role) {
	return topics.Classify(t.Config, func(name string) bool { return p.Topic(name) != nil })
}

func roleOf(p *archive.Point, t *archive.Topic) topics.Role {
	_, role := classify(p, t)
	return role
}

// impliedTopics returns the topics that a selection includes although it does not name them. An outbox may
// publish to any topic, so its receipts are always among them.
//
// A state comes with its owner topic. So does its input, or handlers would take the omitted state for a new
// one. The metadata shows that a topic is the input of a state, but not of which, so that implies them all.
func impliedTopics(all []partition.TopicConfig, entries []string) map[string]bool {
	var selected []string
	for _, c := range all {
		if len(entries) == 0 || topics.MatchAny(entries, c.Name) {
			selected = append(selected, c.Name)
		}
	}
	hasStateInput := slices.ContainsFunc(all, func(c partition.TopicConfig) bool {
		group, role := topics.ParseName(c.Name)
		return role == topics.Forward && c.Partitions > 1 && slices.ContainsFunc(selected, func(name string) bool { return topics.ForwardTopic(group, name) == c.Name })
	})
	implied := make(map[string]bool)
	for _, c := range all {
		_, role := topics.Classify(c, func(string) bool { return false })
		isItsState := func(name string) bool { return topics.StateOwnerTopic(name) == c.Name }
		if role == topics.Receipts || role == topics.StateOwner && (hasStateInput || slices.ContainsFunc(selected, isItsState)) {
			implied[c.Name] = true
		}
	}
	return implied
}

// selection returns Config.Topics with the implied topics. It omits those that the client
// may not read, which belong to another application.
func (w *writer) selection(ctx context.Context) []string {
	if len(w.cfg.Topics) == 0 {
		return nil
	}
	entries, readable := slices.Clone(w.cfg.Topics), make(map[partition.UUID]bool)
	all := w.router.View.Topics()
	configs := make([]partition.TopicConfig, len(all))
	for i, t := range all {
		configs[i] = t.Config
	}
	implied := impliedTopics(configs, w.cfg.Topics)
	for _, t := range all {
		if !implied[t.Config.Name] || t.Config.MaxBatchBytes == 0 {
			continue
		}
		allowed, known := w.readable[t.ID]
		if !known {
			allowed, known = w.mayRead(ctx, partition.ID{Topic: t.ID})
		}
		if known {
			readable[t.ID] = allowed
		}
		if allowed {
			entries = append(entries, t.Config.Name)
		}
	}
	w.readable = readable
	return entries
}

// mayRead tries a fetch. If the leader does not respond, it assumes the permission.
func (w *writer) mayRead(ctx context.Context, id partition.ID) (allowed, known bool) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	st, _ := w.router.View.State(id)
	_, err := fetchOnce(ctx, w.router, id, logEnd{leader: st.Leader, epoch: st.Epoch}, 0, 1, committedBatches)
	denied := errors.Is(err, partition.Denied)
	return !denied, denied || err == nil
}

func matchesSomeTopic(p *archive.Point, entry string) bool {
	return slices.ContainsFunc(p.Topics, func(t archive.Topic) bool { return topics.Match(entry, t.Config.Name) })
}

// warnAboutUnmatchedEntries logs the entries of Config.Topics that select nothing. Run allows some time,
// because a service may start it before it creates its topics.
func (w *writer) warnAboutUnmatchedEntries(c *cut) {
	const grace, repeat = 30 * time.Second, 24 * time.Hour
	unmatched, now := make(map[string]time.Time), time.Now()
	for _, entry := range w.cfg.Topics {
		if matchesSomeTopic(c.Point, entry) {
			continue
		}
		due, known := w.unmatched[entry]
		if !known && w.periodic() {
			due = now.Add(grace)
		}
		if !now.Before(due) || !w.periodic() && due.Sub(now) <= grace {
			w.cfg.Logger.Warn("backup selection matches no topic", "archive", w.store.String(), "entry", entry,
				"remedy", "correct the entry in Config.Topics or -topics, unless its topic is yet to be created")
			due = now.Add(repeat)
		}
		unmatched[entry] = due
	}
	w.unmatched = unmatched
}

// keepTopics removes all other topics from p, and their commits.
func keepTopics(p *archive.Point, keep func(*archive.Topic) bool) {
	all, commits := p.Topics, p.Commits
	p.Topics, p.Commits = nil, nil
	for _, t := range all {
		if keep(&t) {
			p.Topics = append(p.Topics, t)
		}
	}
	byID := p.TopicsByID()
	for _, c := range commits {
		if t := byID[c.ID.Topic]; t != nil && c.ID.Partition >= 0 && int(c.ID.Partition) < len(t.Partitions) {
			p.Commits = append(p.Commits, c)
		}
	}
}
