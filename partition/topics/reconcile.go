package topics

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A Change is one declared setting that differs from the stored one, or that chooses the value of a default
// which waits for handlers.
type Change struct {
	Field    string
	Value    any
	Settings partition.TopicConfig // has only the name and this field
	Refusal  string                // why it is not applied; empty if it is safe
}

const (
	refusalLoses     = "the change could lose records"
	refusalReorders  = "the change would reorder the records of a key"
	refusalRejects   = "the change could reject the records of running instances"
	refusalRetimes   = "the change would discard the times that senders set"
	refusalMoves     = "the change would move replicas between brokers"
	refusalLowers    = "the change would lower a limit"
	refusalImmutable = "the setting cannot be changed"
	refusalUnknown   = "the client may not read the stored value"
)

// PlanChanges compares the non-zero fields of declared with stored, and returns the changes in an order in
// which they are valid. A setting that protects records moves only towards more protection, so two versions
// of a service that start in any order agree on the result.
func PlanChanges(stored, declared partition.TopicConfig) []Change {
	return planChanges(stored, declared, "")
}

// PlanRaises returns those safe changes of [PlanChanges] that raise a limit, or make it a choice.
func PlanRaises(stored, declared partition.TopicConfig) []Change {
	changes := planChanges(stored, declared, refusalLowers)
	return slices.DeleteFunc(changes, func(c Change) bool { return c.Refusal != "" })
}

// KeepsRecords reports whether a change from [PlanRaises] keeps records that the topic would remove.
func (c Change) KeepsRecords(stored partition.TopicConfig) bool {
	if stored.Matches(c.Settings) { // it only turns a default into a choice
		return false
	}
	deletes := !stored.Compact || stored.CompactAndDelete
	switch c.Field {
	case "Retention", "RetentionBytes":
		return deletes
	case "TombstoneRetention", "MinCompactionLag":
		return stored.Compact
	}
	return false
}

// planChanges gives the refusal ifSooner to a change that only makes the cleanup run sooner.
func planChanges(stored, declared partition.TopicConfig, ifSooner string) []Change {
	p := &planner{stored: stored, defaults: declared.Defaults, next: partition.TopicConfig{Name: stored.Name}}
	s, d, n := &stored, &declared, &p.next
	plan(p, "KeyHash", &n.KeyHash, d.KeyHash, refusalReorders)
	plan(p, "Replicas", &n.Replicas, d.Replicas, refusalMoves)
	plan(p, "Durability", &n.Durability, d.Durability, refusalImmutable)
	plan(p, "SegmentBytes", &n.SegmentBytes, d.SegmentBytes, refusalImmutable)
	plan(p, "CompactAndDelete", &n.CompactAndDelete, d.CompactAndDelete, refusalLoses) // first, because a compacted topic never gets it
	plan(p, "Compact", &n.Compact, d.Compact, refusalLoses)
	plan(p, "LogAppendTime", &n.LogAppendTime, d.LogAppendTime, refusalRetimes)

	planRaise(p, "MinISR", &n.MinISR, s.MinISR, d.MinISR, refusalLoses)
	planRaise(p, "Retention", &n.Retention, s.Retention, d.Retention, refusalLoses)
	planRaise(p, "RetentionBytes", &n.RetentionBytes, s.RetentionBytes, d.RetentionBytes, refusalLoses)
	planRaise(p, "TombstoneRetention", &n.TombstoneRetention, cmp.Or(s.TombstoneRetention, partition.DefaultTombstoneRetention), d.TombstoneRetention, refusalLoses)
	planRaise(p, "MaxBatchBytes", &n.MaxBatchBytes, s.MaxBatchBytes, d.MaxBatchBytes, refusalRejects)
	planRaise(p, "MaxTimestampAge", &n.MaxTimestampAge, cmp.Or(s.MaxTimestampAge, -1), d.MaxTimestampAge, refusalRejects)
	planRaise(p, "MaxTimestampAhead", &n.MaxTimestampAhead, cmp.Or(s.MaxTimestampAhead, partition.MaxAhead), d.MaxTimestampAhead, refusalRejects)

	// These two only schedule the removal of records that other settings have given up.
	maxLag := cmp.Or(s.MaxCompactionLag, max(s.MinCompactionLag, 0)+partition.DefaultMaxCompactionLag)
	planRaise(p, "SegmentAge", &n.SegmentAge, cmp.Or(s.SegmentAge, -1), d.SegmentAge, ifSooner)
	planRaise(p, "MaxCompactionLag", &n.MaxCompactionLag, maxLag, d.MaxCompactionLag, ifSooner)

	// This must not exceed MaxCompactionLag, and its -1 means none.
	plan(p, "MinCompactionLag", &n.MinCompactionLag, d.MinCompactionLag, refuseIf(d.MinCompactionLag < s.MinCompactionLag, refusalLoses))

	// This is last, because it may wait for brokers until the time for all changes is up.
	plan(p, "Partitions", &n.Partitions, d.Partitions, refusalReorders)
	return p.changes
}

type planner struct {
	stored   partition.TopicConfig
	defaults partition.TopicDefaults // of the declared settings
	next     partition.TopicConfig   // has only the name, except within plan
	changes  []Change
}

// plan adds a change if the declared value differs from the stored one. target is the field in p.next.
func plan[T any](p *planner, field string, target *T, declared T, refusal string) {
	if refusal == "" && p.stored.Retention == 0 { // a client of Kafka sees zeros if it may not read the settings
		refusal = refusalUnknown
	}
	*target = declared
	if p.next.Retention != 0 || p.next.RetentionBytes != 0 {
		p.next.Defaults = p.defaults
	}
	if !p.stored.Matches(p.next) || p.stored.EndedHolds(p.next) != (partition.Limits{}) {
		p.changes = append(p.changes, Change{field, declared, p.next, refusal})
	}
	p.next = partition.TopicConfig{Name: p.stored.Name}
}

// planRaise is plan for a limit that is safe to raise, and whose -1 is the highest value.
func planRaise[T ~int | ~int64](p *planner, field string, target *T, stored, declared T, refusal string) {
	lowers := declared != -1 && (stored == -1 || declared < stored)
	plan(p, field, target, declared, refuseIf(lowers, refusal))
}

func refuseIf(unsafe bool, refusal string) string {
	if unsafe {
		return refusal
	}
	return ""
}
