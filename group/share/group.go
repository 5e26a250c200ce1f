package share

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A Host is the coordinator that runs a [Group]. It stores the writes in order, and must not call back.
type Host interface {
	WriteHeader(Header)                    // the zero Header deletes the record
	WriteMember(id string, m *Member)      // nil deletes the record
	WritePosition(offsets.PartitionCommit) // the offset -1 deletes the commit

	// NameTaken reports whether a consumer group has the group's name.
	NameTaken() bool
	// Begin stores the metadata offset at which the group was created, unless it has one.
	Begin(seen log.Offset)
	// Predates reports whether the group was created before a metadata offset.
	Predates(log.Offset) bool
	// Reserve admits growth of the group's memory, and counts the group itself if it is new.
	Reserve(kind limits.Kind, weight int64) partition.Code
}

// A Header is the stored state of a group apart from its members and positions.
type Header struct {
	Epoch    int32 // 0 if the group does not exist. As in Kafka, it may have settings all the same
	Settings Settings
}

const expiryReportInterval = time.Minute

// Events tells the caller about work that has become possible, and about trouble.
type Events struct {
	Available    bool // a waiting fetch should read again
	DeadLetters  bool // see [Group.DeadLetters]
	ExpiredLocks int  // since the previous report, of which there is at most one in an expiryReportInterval
}

// A Group is the state machine of one share group. It is not safe for concurrent use.
type Group struct {
	host       Host
	header     Header
	config     Config // from header.Settings, like settings
	settings   string
	members    map[string]*member
	partitions map[partition.ID]*sharePartition

	writes       uint64
	positioned   uint64 // writes after the latest new position, or 0 if that is known to be committed
	events       Events
	wake         time.Time // at or before the earliest deadline of a member or a lease
	turns        uint64    // the highest [Group.Turn]
	memberWeight int64
	unfinished   int // records in all partitions
	recordBytes  int // the average size in the latest read, or 0

	expiredLocks     int // not reported yet
	nextExpiryReport time.Time
}

// NewGroup returns a group that does not exist yet.
func NewGroup(host Host) *Group {
	return &Group{host: host, config: Settings{}.Config(), members: map[string]*member{}, partitions: map[partition.ID]*sharePartition{}}
}

// Exists reports whether the name belongs to a share group. g may be nil.
func (g *Group) Exists() bool { return g != nil && g.header.Epoch > 0 }

// Unused reports whether g has no state, not even settings. g may be nil.
func (g *Group) Unused() bool { return g == nil || g.header == Header{} && len(g.members) == 0 }

// Header returns the group's epoch and settings.
func (g *Group) Header() Header { return g.header }

// Config returns the group's effective settings.
func (g *Group) Config() Config { return g.config }

// Writes returns a number that rises with each write.
func (g *Group) Writes() uint64 { return g.writes }

// Wake returns the latest time for the next call of [Group.Tick], or zero if none is needed.
func (g *Group) Wake() time.Time { return g.wake }

// TakeEvents returns the events since its last call.
func (g *Group) TakeEvents() (e Events) {
	e, g.events = g.events, Events{}
	return e
}

// These are estimates of memory.
const (
	unfinishedRecordBytes = 48 // with the spare capacity of its slice
	partitionBytes        = 128
)

// Usage returns the group's weight for the limits, without that of its commits.
func (g *Group) Usage() (members, positions int64) {
	return g.memberWeight, limits.Offsets.Weight(g.unfinished*unfinishedRecordBytes + len(g.partitions)*partitionBytes)
}

// LoadHeader applies a stored header.
func (g *Group) LoadHeader(h Header) {
	if h.Settings != g.header.Settings {
		g.config, g.settings = h.Settings.Config(), h.Settings.String()
	}
	g.header = h
}

func (g *Group) writeHeader(h Header) {
	g.LoadHeader(h)
	g.host.WriteHeader(h)
	g.writes++
}

// WriteBarrier writes a record without effect, for rule S5.
func (g *Group) WriteBarrier() { g.writeHeader(g.header) }

func (g *Group) advanceEpoch() {
	g.writeHeader(Header{Epoch: min(g.header.Epoch, math.MaxInt32-1) + 1, Settings: g.header.Settings})
}

// LoadPosition replaces a partition's state with a commit that was loaded, restored or reset, or deletes it if c is
// nil. A restored group has no header, so the commit also creates the group and provides its settings.
func (g *Group) LoadPosition(id partition.ID, c *offsets.Commit) {
	if old := g.partitions[id]; old != nil {
		g.unfinished -= len(old.records)
		delete(g.partitions, id)
	}
	if c == nil {
		return
	}
	position, settings := ParsePosition(c.Offset, c.Metadata)
	if g.header.Settings != (Settings{}) {
		settings = g.header.Settings
	}
	g.LoadHeader(Header{Epoch: max(g.header.Epoch, 1), Settings: settings})
	g.partitions[id] = &sharePartition{Position: position, epoch: c.Epoch}
	g.unfinished += len(position.records)
	g.events.Available = true
	g.events.DeadLetters = g.events.DeadLetters || slices.ContainsFunc(position.records, func(r record) bool { return r.failure != 0 })
}

// ResetMetadata returns the metadata of a commit that makes the group continue at offset.
func (g *Group) ResetMetadata(offset log.Offset) string {
	return (&Position{end: offset}).metadata(g.settings)
}

// update applies a change to a partition, if the group has a position there, and stores the result.
func (g *Group) update(id partition.ID, change func(*sharePartition)) {
	p := g.partitions[id]
	if p == nil {
		return
	}
	before := len(p.records)
	change(p)
	g.unfinished += len(p.records) - before
	if len(p.records) <= cap(p.records)/16 {
		p.records = append([]record(nil), p.records...)
	}
	if p.dirty {
		g.host.WritePosition(offsets.PartitionCommit{ID: id, Offset: p.start(), Epoch: p.epoch, Metadata: p.metadata(g.settings)})
		g.writes++
	}
	if p.full && len(p.records) < before {
		p.full, p.events.Available = false, true
	}
	g.events.Available = g.events.Available || p.events.Available
	g.events.DeadLetters = g.events.DeadLetters || p.events.DeadLetters
	p.dirty, p.events = false, Events{}
}

func (g *Group) updateAll(change func(*sharePartition)) {
	for _, id := range slices.SortedFunc(maps.Keys(g.partitions), offsets.CompareID) {
		g.update(id, change)
	}
}

// Tick removes the members and ends the leases whose deadlines have passed. All requests that arrived
// before now must have been handled.
func (g *Group) Tick(now time.Time) {
	g.wake = time.Time{}
	expired := func(deadline time.Time) bool {
		if now.Before(deadline) {
			g.wake = times.Earlier(g.wake, deadline)
		}
		return !now.Before(deadline)
	}
	removed := make(map[string]bool)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if expired(g.members[id].deadline) {
			g.removeMember(id)
			removed[id] = true
		}
	}
	g.updateAll(func(p *sharePartition) {
		p.releaseIf(func(l *lease) bool { return removed[l.Member] }, g.config.DeliveryLimit)
		g.expiredLocks += p.expire(expired, g.config.DeliveryLimit)
	})
	if g.expiredLocks > 0 && expired(g.nextExpiryReport) {
		g.events.ExpiredLocks, g.expiredLocks, g.nextExpiryReport = g.expiredLocks, 0, now.Add(expiryReportInterval)
	}
}

func (g *Group) releaseIf(ended func(*lease) bool) (n int) {
	g.updateAll(func(p *sharePartition) { n += p.releaseIf(ended, g.config.DeliveryLimit) })
	return n
}

// Delete deletes a group that has neither members nor positions. As in Kafka, its settings remain.
func (g *Group) Delete() { g.writeHeader(Header{Settings: g.header.Settings}) }

// DeleteSettings deletes the settings of a group that does not exist.
func (g *Group) DeleteSettings() { g.writeHeader(Header{}) }

// Configure changes the settings, and responds with the result.
func (g *Group) Configure(changes []Change) Response {
	settings, err := g.header.Settings.With(changes)
	if err != nil {
		return Response{Code: partition.Malformed, Reason: err.Error()}
	}
	if settings != g.header.Settings {
		if code := g.host.Reserve(limits.Groups, 0); code != partition.OK {
			return Response{Code: code}
		}
		g.writeHeader(Header{Epoch: g.header.Epoch, Settings: settings})
		g.updateAll(func(p *sharePartition) { p.dirty, p.events.Available = true, true })
	}
	return Response{Settings: settings}
}

// Reset sets or deletes positions of a group without members. Only [SetOffsets] may create the group.
func (g *Group) Reset(r *Request) Response {
	switch {
	case !g.Exists() && (r.Op == DeleteOffsets || g.host.NameTaken()):
		return g.notFound()
	case len(g.members) > 0:
		return Response{Code: partition.GroupNotEmpty, Reason: "the group has members; stop them first"}
	}
	var added int64
	for _, o := range r.Offsets {
		if g.partitions[o.ID] == nil && r.Op == SetOffsets {
			added += newPositionWeight
		}
	}
	if code := g.host.Reserve(limits.Offsets, added); code != partition.OK {
		return Response{Code: code}
	}
	g.host.Begin(r.Seen)
	g.advanceEpoch()
	for _, o := range r.Offsets {
		if r.Op == SetOffsets && o.Offset >= 0 {
			g.setPosition(o.ID, o.Offset, r.LeaderEpochs[o.ID])
		} else if g.partitions[o.ID] != nil {
			g.LoadPosition(o.ID, nil)
			g.host.WritePosition(offsets.PartitionCommit{ID: o.ID, Offset: -1})
		}
	}
	return Response{}
}

// newPositionWeight covers a commit and its sharePartition.
const newPositionWeight = 2

func (g *Group) setPosition(id partition.ID, offset log.Offset, epoch log.Epoch) {
	g.LoadPosition(id, &offsets.Commit{Offset: offset, Epoch: epoch})
	g.update(id, func(p *sharePartition) { p.dirty = true })
	g.positioned = g.writes
}

// HasNewPositions reports whether the first position in a partition may be uncommitted. A delivery must wait for it,
// because the next coordinator would choose a later one.
func (g *Group) HasNewPositions() bool { return g.positioned > 0 }

// Committed reports that the records up to a result of [Group.Writes] are committed.
func (g *Group) Committed(writes uint64) {
	if writes >= g.positioned {
		g.positioned = 0
	}
}

func (g *Group) notFound() Response {
	if g.host.NameTaken() {
		return Response{Code: partition.UnknownGroup, Reason: "the name belongs to a consumer group; use another one, or delete that group"}
	}
	return Response{Code: partition.UnknownGroup, Reason: "the share group does not exist"}
}
