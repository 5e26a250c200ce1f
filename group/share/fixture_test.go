package share

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

var jobs = partition.ID{Topic: partition.UUID{1}}

// A fixture is the host of a group that consumes one partition.
type fixture struct {
	*Group
	t      *testing.T
	now    time.Time
	serial int64

	written []func(*Group) // each loads one record
	stored  string         // the metadata of the latest position
	refusal partition.Code // of all growth
}

func newFixture(t *testing.T, settings ...string) *fixture {
	f := &fixture{t: t, now: time.Unix(1000, 0)}
	f.Group = NewGroup(f)
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		require.Zero(t, f.Configure([]Change{{Name: "share." + name, Value: value}}).Code)
	}
	require.Zero(t, f.Reset(&Request{Op: SetOffsets, Offsets: []PartitionOffset{{ID: jobs}}}).Code)
	f.TakeEvents()
	return f
}

func (f *fixture) WriteHeader(h Header) {
	f.written = append(f.written, func(g *Group) { g.LoadHeader(h) })
}

func (f *fixture) WriteMember(id string, m *Member) {
	f.written = append(f.written, func(g *Group) { g.LoadMember(id, m) })
}

func (f *fixture) WritePosition(p offsets.PartitionCommit) {
	require.LessOrEqual(f.t, len(p.Metadata), offsets.MaxMetadata, "S8")
	commit := &offsets.Commit{Offset: p.Offset, Epoch: p.Epoch, Metadata: p.Metadata}
	if p.Offset < 0 {
		commit = nil
	}
	f.stored, f.written = p.Metadata, append(f.written, func(g *Group) { g.LoadPosition(p.ID, commit) })
}

func (*fixture) NameTaken() bool          { return false }
func (*fixture) Begin(log.Offset)         {}
func (*fixture) Predates(log.Offset) bool { return false }

func (f *fixture) Reserve(limits.Kind, int64) partition.Code { return f.refusal }

// failOver replaces the group with one that has loaded the first n records.
func (f *fixture) failOver(n int) {
	f.Group, f.written = NewGroup(f), f.written[:n]
	for _, load := range f.written {
		load(f.Group)
	}
	f.Start(f.now)
}

// elapse ticks only when the group has asked for it.
func (f *fixture) elapse(d time.Duration) {
	for f.now = f.now.Add(d); !f.Wake().IsZero() && !f.Wake().After(f.now); {
		f.Tick(f.Wake())
	}
}

func (f *fixture) holder(member string) Holder {
	f.serial++
	return Holder{Member: member, Serial: f.serial}
}

// fetch offers a member batches, given by their first and next offsets, and describes the result.
func (f *fixture) fetch(member string, q Quota, bounds ...log.Offset) string {
	o := Offer{To: bounds[len(bounds)-1]}
	for ; len(bounds) > 1; bounds = bounds[2:] {
		o.Batches = append(o.Batches, Batch{First: bounds[0], Next: bounds[1], Bytes: 100})
	}
	var ranges []string
	for _, r := range f.Acquire(f.now, f.holder(member), jobs, o, &q) {
		ranges = append(ranges, fmt.Sprintf("%d-%d#%d", r.First, r.Last, r.Deliveries))
	}
	return strings.Join(ranges, " ")
}

var plenty = Quota{Records: 10_000, Bytes: 1 << 30}

func ack(first, last log.Offset, types ...AckType) Ack { return Ack{first, last, types} }

func (f *fixture) acknowledge(member string, acks ...Ack) partition.Code {
	results, _ := f.Acknowledge(f.now, &FetchRequest{Holder: f.holder(member), Renews: true, Partitions: []PartitionRequest{{ID: jobs, Acks: acks}}})
	return results[0].AckCode
}

func (f *fixture) heartbeat(member string, epoch, partitions int32, topics ...string) Response {
	lookup := func(name string) (Topic, bool) { return Topic{jobs.Topic, partitions}, name == "jobs" }
	return f.Heartbeat(f.now, &Request{MemberID: member, Member: Member{Epoch: epoch, Topics: topics}}, lookup)
}
