package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	waitlog "github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// A pause is urgent once the oldest waiting record has less than minExpiryNotice left, or its partition has less
// than one part in expiryNoticeDivisor of its Retention or RetentionBytes.
const (
	minExpiryNotice     = time.Hour
	expiryNoticeDivisor = 4
)

// A groupPause describes a group that an operator has paused.
type groupPause struct {
	ignoredBy []string // member IDs
	held      []expiringRecords
}

// expiringRecords are the records of one partition that wait for a paused group, and that retention can delete.
type expiringRecords struct {
	samsa.TopicPartition
	retention time.Duration // negative if there is no limit
	age       time.Duration // of the oldest
	fill      float64       // their estimated share of RetentionBytes
	deleted   bool          // the log starts after the first of them
}

func (h expiringRecords) timeLeft() time.Duration { return max(h.retention-h.age, 0) }

// collectPauses must follow collectGroups. It also finds the pauses of groups that have been deleted.
func (c *collector) collectPauses(ctx context.Context) {
	c.pauses = make(map[string]groupPause)
	for _, t := range c.Topics {
		if name := topics.PausedGroup(t.Config); name != "" {
			c.pauses[name] = groupPause{}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/4)
	defer cancel()
	for i := range c.Groups {
		g := &c.Groups[i]
		if g.Paused = topics.IsPaused(c.router.View, g.Name); !g.Paused {
			continue
		}
		members := make([]group.MemberInfo, len(g.Members))
		for i, m := range g.Members {
			members[i] = group.MemberInfo{ID: m.ID, Away: m.Away}
		}
		held, errs := make([]expiringRecords, len(g.Partitions)), make([]error, len(g.Partitions))
		forEachConcurrently(len(held), func(i int) { held[i], errs[i] = c.findExpiringRecords(ctx, g.Partitions[i]) })
		if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 && g.Error == "" {
			g.Error, c.deniedGroups[g.Name] = errs[i].Error(), c.isExpectedDenial(errs[i])
		}
		held = slices.DeleteFunc(held, func(h expiringRecords) bool { return h.Topic == "" })
		c.pauses[g.Name] = groupPause{ignoredBy: diagnostics.Lacking(members, diagnostics.GroupPause), held: held}
	}
}

// findExpiringRecords returns the zero value if the partition has none. Jobs in a wait topic do not expire.
func (c *collector) findExpiringRecords(ctx context.Context, gp samsa.GroupPartition) (h expiringRecords, _ error) {
	cfg, p := c.topic(gp.Topic).Config, c.partition(gp.TopicPartition)
	if cfg.HasDefaultRetention() && !c.router.IsKafka() { // it waits for the handlers
		cfg.Retention = -1
	}
	if leader := c.broker(p.Leader); cfg.HasDefaultSize() && leader != nil && leader.Status != nil && leader.Status.InMemory {
		cfg.RetentionBytes = -1
	}
	first := gp.End
	unread := window.ParseCommit(samsa.Position{Offset: gp.Committed, Metadata: gp.Metadata}).VisitOpen(func(offset samsa.Offset, _ waitlog.State) {
		first = min(first, offset)
	})
	first = min(first, max(unread, gp.Committed))
	if first >= gp.End || cfg.Compact && !cfg.CompactAndDelete || cfg.Retention <= 0 && cfg.RetentionBytes <= 0 {
		return h, nil
	}
	deleted := first >= 0 && first < p.Start
	first = max(first, gp.End-gp.Lag-gp.Gap)
	if first >= gp.End && !deleted {
		return h, nil
	}
	rest := samsa.GroupPartition{TopicPartition: gp.TopicPartition, End: gp.End, Lag: gp.End - first, Undecided: gp.Undecided}
	lags, err := handle.LagOf(ctx, c.client, samsa.GroupInfo{Partitions: []samsa.GroupPartition{rest}})
	if err != nil {
		return h, err
	}
	h = expiringRecords{TopicPartition: gp.TopicPartition, retention: cfg.Retention, age: lags[0].Age, deleted: deleted}
	if cfg.RetentionBytes > 0 && gp.End > p.Start {
		h.fill = float64(p.Bytes) / float64(cfg.RetentionBytes) * float64(rest.Lag) / float64(gp.End-p.Start)
	}
	return h, nil
}

// expiry returns a sentence about the records that are nearest to their deletion, and the partitions in which that
// is urgent.
func (p groupPause) expiry() (text string, urgent []samsa.TopicPartition) {
	var soonest *expiringRecords
	var deleted, filling []samsa.TopicPartition
	for i, h := range p.held {
		isDue := h.retention > 0 && h.timeLeft() < max(h.retention/expiryNoticeDivisor, minExpiryNotice)
		isFilling := h.fill > 1-1.0/expiryNoticeDivisor
		if isDue || isFilling || h.deleted {
			urgent = append(urgent, h.TopicPartition)
		}
		if h.deleted {
			deleted = append(deleted, h.TopicPartition)
		} else if isFilling {
			filling = append(filling, h.TopicPartition)
		}
		if h.retention > 0 && (soonest == nil || h.timeLeft() < soonest.timeLeft()) {
			soonest = &p.held[i]
		}
	}
	switch {
	case deleted != nil:
		text = fmt.Sprintf(" Records of %s that it has not handled are already deleted.", formatPartitions(deleted))
	case filling != nil:
		text = fmt.Sprintf(" Its waiting records nearly fill the RetentionBytes of %s.", formatPartitions(filling))
	case soonest == nil:
	case soonest.timeLeft() == 0:
		text = fmt.Sprintf(" Its oldest waiting record, in %s, can expire at any moment.", formatPartition(soonest.TopicPartition))
	default:
		text = fmt.Sprintf(" Its oldest waiting record, in %s, expires in %s.", formatPartition(soonest.TopicPartition), formatDuration(soonest.timeLeft()))
	}
	return text, urgent
}

func (s *snapshot) evaluatePauses() {
	for _, name := range slices.Sorted(maps.Keys(s.pauses)) {
		pause, word := s.pauses[name], shellWord(name)
		text, urgent := pause.expiry()
		p := Problem{
			Kind: PausedGroup, Group: name, Message: fmt.Sprintf("Group %s is paused.%s", formatGroup(name), text),
			Remedy: fmt.Sprintf("To let its handlers continue, run `samsa group resume %s`.", word),
		}
		if urgent != nil {
			p.Kind, p.Partitions = PauseExpiring, urgent
			p.Remedy = fmt.Sprintf("Run `samsa group resume %s`, or raise the retention with `samsa topic alter`.", word)
		}
		s.add(p)
		if len(pause.ignoredBy) > 0 {
			s.add(Problem{
				Kind: PauseIgnored, Group: name,
				Message: fmt.Sprintf("Group %s is paused, but handlers of an earlier release or plain consumers still consume their partitions: %s.",
					formatGroup(name), formatList(pause.ignoredBy, formatGroup)),
				Remedy: fmt.Sprintf("Find those members with `samsa group show %s`, and stop or upgrade them.", word),
			})
		}
	}
}
