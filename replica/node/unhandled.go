package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/local"
)

// The default retention, the default removal of tombstones, and eviction from a full in-memory broker stop
// at the first record that a handler still needs. Limits that a user has chosen do not, and neither do
// those of Samsa's own topics.

const (
	// freshPollAge is the age up to which a poll that has found no obstacle permits a deletion.
	freshPollAge = time.Second
	// idleHoldInterval is how often an otherwise idle broker checks whether held records can go. A
	// broker with a replica of the group's offsets notices a commit or a deletion by itself.
	idleHoldInterval = time.Hour
	// pollWarningInterval is the minimum time between two warnings of failed polls.
	pollWarningInterval = time.Hour
)

// A hold describes the records of a partition that would be gone if no handler needed them.
type hold struct {
	group string // the one that is furthest behind
	bytes int64
}

// holds has the results of the latest round of retention, and of the latest eviction if that has
// freed too little. The maps are immutable.
type holds struct {
	retention, eviction atomic.Pointer[map[partition.ID]hold]
	failedPollLog       loglimit.Limiter
}

// all returns the larger hold of each partition.
func (h *holds) all() map[partition.ID]hold {
	all := make(map[partition.ID]hold)
	for _, some := range []*map[partition.ID]hold{h.retention.Load(), h.eviction.Load()} {
		if some == nil {
			continue
		}
		for id, held := range *some {
			if held.bytes > all[id].bytes {
				all[id] = held
			}
		}
	}
	return all
}

// explain names the group that holds the most bytes, for a send that finds no space. It returns ""
// if no records are held.
func (h *holds) explain() string {
	bytes := make(map[string]int64)
	for _, held := range h.all() {
		bytes[held.group] += held.bytes
	}
	largest := ""
	for _, name := range slices.Sorted(maps.Keys(bytes)) {
		if bytes[name] > bytes[largest] {
			largest = name
		}
	}
	if largest == "" {
		return ""
	}
	return fmt.Sprintf("%d bytes are kept until group %q has handled them; let it catch up, "+
		"run `samsa group delete-offsets` for a topic that it no longer reads, or delete it if it is obsolete", bytes[largest], largest)
}

// A holdRound limits the deletions of one round of cleanup, and collects the holds that it meets.
type holdRound struct {
	recheckAfter time.Duration // how long a poll that holds records back is reused
	found        map[partition.ID]hold
}

func newHoldRound(recheckAfter time.Duration) *holdRound {
	return &holdRound{recheckAfter: recheckAfter, found: make(map[partition.ID]hold)}
}

// boundsFor returns the bounds for the limits of a topic that are defaults.
func (h *holdRound) boundsFor(r *Replica, topic partition.TopicConfig) (bounds local.Bounds) {
	if r.env.groups.poll == nil {
		return bounds
	}
	bound := func(upTo log.Offset) log.Offset {
		if !topics.IsApplicationTopic(topic, r.env) {
			return upTo
		}
		return h.firstUnhandled(r, upTo)
	}
	if topic.HasDefaultRetention() {
		bounds.Age = bound
	}
	if r.env.cfg.InMemory && topic.HasDefaultSize() {
		bounds.Size = bound
	}
	return bounds
}

// firstUnhandled is [holdRound.firstNeed] for the retention of a led partition. It records the hold.
func (h *holdRound) firstUnhandled(r *Replica, upTo log.Offset) log.Offset {
	n := h.firstNeed(r, upTo)
	if n.group != "" {
		h.record(r, n.group, n.offset, n.upTo)
	}
	r.env.tickers.retention.RequestAt(n.recheckAt)
	return n.offset
}

// A need is the start of the records of a partition that may not be deleted.
type need struct {
	offset    log.Offset
	group     string     // the one that needs the record at offset; empty if none is known to
	upTo      log.Offset // with group: the end of the records that the poll covers
	recheckAt time.Time  // zero unless group or err is set
	err       error      // of the poll; offset is then 0
}

// firstNeed returns the first record that a handler may need, but at most upTo. The replica must lead, or be
// compacted. It blocks while the groups are polled.
func (h *holdRound) firstNeed(r *Replica, upTo log.Offset) need {
	p := h.poll(r, upTo)
	if p.err != nil {
		return need{recheckAt: time.Now().Add(groupPollInterval), err: p.err}
	}
	upTo = min(upTo, p.endsBefore[r.ID])
	position, hasHandler := p.Unhandled[r.ID]
	if !hasHandler {
		return need{offset: upTo}
	}
	// A commit need not pass markers and aborted records, or the offsets that compaction has removed.
	first, err := r.NextVisible(position.Offset, upTo)
	if err != nil { // the group reports the damage
		first = position.Offset
	}
	if first >= upTo {
		return need{offset: upTo}
	}
	next := p.expiry(groupPollInterval) // the group may have moved since the poll
	if p.isNewerThan(freshPollAge) {
		next = time.Now().Add(idleHoldInterval)
	}
	return need{offset: first, group: position.Group, upTo: upTo, recheckAt: next}
}

// poll returns positions that are recent enough to decide on the records below upTo.
func (h *holdRound) poll(r *Replica, upTo log.Offset) *groupPoll {
	g := &r.env.groups
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	p := g.get(func(p *groupPoll) bool {
		position, hasHandler := p.Unhandled[r.ID]
		if p.err != nil || (hasHandler && position.Offset < upTo) {
			return p.isNewerThan(h.recheckAfter)
		}
		return upTo <= p.endsBefore[r.ID] && p.isNewerThan(freshPollAge)
	})
	if p.err != nil && r.env.ctx.Err() == nil && r.env.holds.failedPollLog.Allow(pollWarningInterval) {
		r.env.logger.Warn("groups unavailable; old records kept in case a handler needs them", "broker", r.env.self, "error", p.err)
	}
	return p
}

func (h *holdRound) record(r *Replica, group string, from, to log.Offset) {
	later, toErr := r.Log.SizeFrom(to)
	total, fromErr := r.Log.SizeFrom(from)
	bytes := total - later
	if cmp.Or(fromErr, toErr) != nil { // which must not hide the hold
		bytes = 1
	}
	if bytes > h.found[r.ID].bytes {
		h.found[r.ID] = hold{group: group, bytes: bytes}
	}
}
