package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Members resolve their patterns themselves, and subscribe to names. They also report the patterns,
// and the coordinator stores them, so that it knows which new topics a stopped group will read.
// It stores the other names too, but only while the group has no members.

const (
	// maxPatternBytes limits the patterns of a member, and the patterns and names of a group. Further
	// ones are ignored.
	maxPatternBytes = 16 << 10

	// shutdownGap is the longest time between two departures that count as one shutdown of the group.
	// A member that leaves earlier takes its patterns with it.
	shutdownGap = 30 * time.Second
)

// A subscriptionSpec says how members treat partitions that do not exist yet.
type subscriptionSpec struct {
	patterns  []string     // sorted
	startTime int64        // see HeartbeatRequest.StartTime
	named     []namedTopic // sorted; set when a member of the group departs
}

// A namedTopic is a subscription that no pattern covers.
type namedTopic struct {
	name    string
	started partition.UUID // the topic of that name in which the group had commits, or zero
}

func (a subscriptionSpec) equal(b subscriptionSpec) bool {
	return a.startTime == b.startTime && slices.Equal(a.patterns, b.patterns) && slices.Equal(a.named, b.named)
}

// entries returns the patterns and the names, or nil if maxPatternBytes may have cut some off.
func (a subscriptionSpec) entries() []string {
	entries := slices.Clone(a.patterns)
	bytes := len(a.named) * len(partition.UUID{})
	for _, t := range a.named {
		entries = append(entries, t.name)
	}
	for _, entry := range entries {
		bytes += listEntryBytes + len(entry)
	}
	if bytes+listEntryBytes+MaxName+len(partition.UUID{}) > maxPatternBytes {
		return nil
	}
	return entries
}

// subscriptionSpecRecord stores the subscription spec of a group, unless that is zero. Releases up to 0.7.0 skip it, so
// it names the EpochRecord for which it holds, and is discarded if they have replaced that.
type subscriptionSpecRecord struct {
	epoch EpochRecord
	subscriptionSpec
}

func (subscriptionSpecRecord) record() {}

func (rec subscriptionSpecRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindSubscriptionSpec, tombstone: rec.equal(subscriptionSpec{})}
}

func (rec subscriptionSpecRecord) encodeFields(w *wire.Writer) {
	rec.epoch.encodeFields(w)
	w.Write(rec.patterns, layOutTopicNames)
	w.Int64(rec.startTime)
	w.Count(len(rec.named))
	for _, t := range rec.named {
		w.String(t.name)
		w.ID(t.started)
	}
}

func decodeSubscriptionSpecRecord(r *wire.Reader) subscriptionSpecRecord {
	rec := subscriptionSpecRecord{epoch: decodeEpochRecord(r), patterns: r.Read(layOutTopicNames), startTime: r.Int64()}
	for range r.Count(maxTopics, len(partition.UUID{})) {
		rec.named = append(rec.named, namedTopic{r.String(maxDecodedNameBytes), r.ID()})
	}
	return rec
}

// subscriptionSpecState is the part of a Coordinator that this file maintains.
type subscriptionSpecState struct {
	current       subscriptionSpec
	stored        subscriptionSpecRecord
	lastDeparture time.Time
}

// normalizePatterns returns the sorted, distinct patterns that fit into maxPatternBytes.
func normalizePatterns(all []string) (kept []string) {
	bytes := 0
	for _, pattern := range slices.Compact(slices.Sorted(slices.Values(all))) {
		bytes += listEntryBytes + len(pattern)
		if bytes > maxPatternBytes {
			break
		}
		kept = append(kept, pattern)
	}
	return kept
}

// specOfMembers returns the patterns of all members, and their earliest start.
func (c *Coordinator) specOfMembers() (all subscriptionSpec) {
	for i, id := range c.memberIDs {
		own := c.members[id].spec
		all.patterns = append(all.patterns, own.patterns...)
		if i == 0 || own.startTime < all.startTime {
			all.startTime = own.startTime
		}
	}
	all.patterns = normalizePatterns(all.patterns)
	return all
}

// namedTopics returns the members' other subscriptions, as far as they fit beside the patterns.
func (c *Coordinator) namedTopics(patterns []string) (named []namedTopic) {
	committed := make(map[partition.UUID]bool)
	for _, commit := range c.commits.Lookup(c.group, nil) {
		committed[commit.ID.Topic] = true
	}
	started := make(map[string]partition.UUID)
	for _, t := range c.topics {
		if committed[t.ID] {
			started[t.Name] = t.ID
		}
	}
	bytes := 0
	for _, pattern := range patterns {
		bytes += listEntryBytes + len(pattern)
	}
	matches := topics.Matcher(patterns)
	for _, name := range c.cachedMemberSummary().topics {
		if matches(name) {
			continue
		}
		bytes += listEntryBytes + len(name) + len(partition.UUID{})
		if bytes > maxPatternBytes {
			break
		}
		named = append(named, namedTopic{name, started[name]})
	}
	return named
}

// updateSubscriptionSpec applies the subscription spec in an accepted heartbeat.
func (c *Coordinator) updateSubscriptionSpec(m *member, r *HeartbeatRequest) {
	reported := subscriptionSpec{patterns: normalizePatterns(r.Patterns), startTime: r.StartTime}
	if r.Epoch == Join || !reported.equal(m.spec) {
		m.spec = reported
		c.spec.current = c.specOfMembers()
		c.spec.lastDeparture = time.Time{} // the next departure begins a shutdown
	}
}

// noteDeparture is called before a member is removed. The group keeps the subscription spec that it had when
// its shutdown began.
func (c *Coordinator) noteDeparture() {
	if c.now.Sub(c.spec.lastDeparture) > shutdownGap {
		c.spec.current = c.specOfMembers()
		c.spec.current.named = c.namedTopics(c.spec.current.patterns)
	}
	c.spec.lastDeparture = c.now
}

// restoreSubscriptionSpec is called after loading. Each member has the subscription spec of the group until its next heartbeat.
func (c *Coordinator) restoreSubscriptionSpec() {
	if c.spec.stored.epoch != c.epochRecord() {
		return
	}
	c.spec.current = c.spec.stored.subscriptionSpec
	for _, m := range c.members {
		if m.classic == nil {
			m.spec = c.spec.current
		}
	}
}

// storeSubscriptionSpec writes the group's subscription spec at the end of a step, if it or the epoch has changed.
func (c *Coordinator) storeSubscriptionSpec() {
	if c.groupEpoch == 0 { // the group has been deleted
		c.spec.current = subscriptionSpec{}
	}
	rec := subscriptionSpecRecord{subscriptionSpec: c.spec.current}
	if len(c.members) > 0 { // their own records have the names
		rec.named = nil
	}
	switch {
	case !rec.equal(subscriptionSpec{}):
		rec.epoch = c.epochRecord()
	case c.groupEpoch != 0 && c.spec.stored.epoch != c.epochRecord():
		return // a load ignores the stored record, so its tombstone can wait until the group is deleted
	}
	if rec.epoch != c.spec.stored.epoch || !rec.equal(c.spec.stored.subscriptionSpec) {
		c.writeRecord(rec)
	}
}

func (c *Coordinator) epochRecord() EpochRecord {
	return EpochRecord{Epoch: c.groupEpoch, Changed: c.epochChangedMs}
}

// dormantSpec returns the group's subscription spec, unless a running member finds new topics itself.
func (c *Coordinator) dormantSpec() subscriptionSpec {
	if slices.ContainsFunc(c.memberIDs, func(id string) bool { return !c.members[id].options.Away }) {
		return subscriptionSpec{}
	}
	dormant := c.spec.current
	if len(c.members) > 0 {
		dormant.named = c.namedTopics(dormant.patterns)
	}
	return dormant
}
