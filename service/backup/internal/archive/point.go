package archive

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Header is the part of a point that can be read on its own.
type Header struct {
	Archive partition.UUID // random, and the same in all points
	Cluster partition.UUID
	Brokers int    // how many of the cluster's brokers store partitions
	Writer  uint64 // random; distinguishes the otherwise equal points of two writers

	Number uint64
	Time   time.Time // when the commits were read, by the writer's clock
	// Partial means that some partition lacks records that it had at Time.
	Partial bool
	// Behind is, for a partial point, how long before Time the point LastComplete was last known to be up
	// to date. That point may be much older, because an idle cluster makes no points.
	Behind time.Duration
	// Blocked means that the point is partial because its writer could not read something. Another
	// writer may be able to.
	Blocked bool
	// Extends means that the point is partial, and that all records copied since the point LastComplete
	// continue its logs and belong to no transaction. See [Point.Extend]. Releases up to 0.3.0 ignore it.
	Extends bool
	// Adoption means that Cluster has taken the archive over with this point, which is full.
	Adoption bool

	Base     uint64    // the chain's full point
	BaseTime time.Time // its Time
	// Garbage means that a point of the chain has dropped an extent or a part of one.
	Garbage       bool
	LastComplete  uint64 // the newest point up to this one that is not partial; 0 if there is none
	PriorAdoption uint64 // the newest adoption before this point; 0 if there is none

	TopicCount, GroupCount int
	Records, Bytes         int64

	Checksum       uint64 // of the whole object
	parentChecksum uint64 // the Checksum of the predecessor, unless the point is full
	unstable       bool   // the point has version 2, for its unstable extents
	hasACLs        bool   // the body ends with ACLs
	hasKeyHistory  bool   // the point has version 4
	bodySize       int64
	bodyChecksum   uint64
}

// Full reports whether the point is the first of its chain.
func (h Header) Full() bool { return h.Base == h.Number }

// LastAdoption returns the newest adoption up to this point, or 0.
func (h Header) LastAdoption() uint64 {
	if h.Adoption {
		return h.Number
	}
	return h.PriorAdoption
}

// A Point is the state of a cluster. Once it is stored, it must not be modified.
type Point struct {
	Header
	FormerClusters []partition.UUID // earlier owners of the archive, oldest first
	Topics         []Topic          // sorted by name
	Commits        []Commit         // sorted by Commit.Compare
	ACLs           ACLs
}

// A Topic is a topic with its archived records.
type Topic struct {
	ID                partition.UUID
	Config            partition.TopicConfig
	KafkaConfigs      string
	FormerlyCompacted bool
	Partitions        []Partition
	Created           log.Offset // the metadata offset of its creation; 0 if unknown
}

// EverCompacted is like [partition.Topic.EverCompacted].
func (t *Topic) EverCompacted() bool { return t.Config.Compact || t.FormerlyCompacted }

// A Commit is a group's position in a partition.
type Commit struct {
	Group    string
	ID       partition.ID
	Offset   log.Offset // FromStart, or the next offset to read
	Epoch    log.Epoch
	Metadata string
	// GroupCreated is comparable with [Topic.Created], and the same in all commits of a group. 0 means unknown.
	GroupCreated log.Offset
}

// FromStart is the Commit.Offset of a partition that is younger than the group and has no commit yet.
// The group must read all its records, even if it normally starts at the end.
const FromStart log.Offset = -1

// Compare orders commits by group, and then by partition.
func (c Commit) Compare(other Commit) int {
	return cmp.Or(cmp.Compare(c.Group, other.Group), c.ID.Compare(other.ID))
}

// Clone returns a copy of p that can be modified through the methods of [Partition]. It shares the
// extents, and appends to them in place, so only one copy of a point may be kept after a change.
func (p *Point) Clone() *Point {
	c := *p
	c.Topics = slices.Clone(p.Topics)
	for i := range c.Topics {
		c.Topics[i].Partitions = slices.Clone(c.Topics[i].Partitions)
	}
	return &c
}

// TopicsByID returns an index of p.Topics.
func (p *Point) TopicsByID() map[partition.UUID]*Topic {
	byID := make(map[partition.UUID]*Topic, len(p.Topics))
	for i := range p.Topics {
		byID[p.Topics[i].ID] = &p.Topics[i]
	}
	return byID
}

// Topic returns the topic with the given name, or nil.
func (p *Point) Topic(name string) *Topic {
	i, ok := slices.BinarySearchFunc(p.Topics, name, func(t Topic, name string) int { return cmp.Compare(t.Config.Name, name) })
	if !ok {
		return nil
	}
	return &p.Topics[i]
}

// Extents returns all extents of the point.
func (p *Point) Extents() iter.Seq[Extent] {
	return func(yield func(Extent) bool) {
		for i := range p.Topics {
			for e := range p.Topics[i].Extents() {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Extents returns the extents of all the topic's partitions.
func (t *Topic) Extents() iter.Seq[Extent] {
	return func(yield func(Extent) bool) {
		for i := range t.Partitions {
			for _, e := range t.Partitions[i].Extents {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Size returns the total number of records and bytes in the extents.
func Size(extents iter.Seq[Extent]) (records, bytes int64) {
	for e := range extents {
		records, bytes = records+int64(e.Records), bytes+int64(e.Size)
	}
	return records, bytes
}

// SameContent reports whether p and other have the same topics, commits and ACLs.
func (p *Point) SameContent(other *Point) bool {
	return p.ACLs == other.ACLs && slices.Equal(p.Commits, other.Commits) && slices.EqualFunc(p.Topics, other.Topics, Topic.equal)
}

func (t Topic) equal(other Topic) bool {
	return t.ID == other.ID && t.Config == other.Config && t.KafkaConfigs == other.KafkaConfigs && t.Created == other.Created &&
		t.FormerlyCompacted == other.FormerlyCompacted && slices.EqualFunc(t.Partitions, other.Partitions, Partition.equal)
}

// Follow numbers p as the successor of the point with the given header, which is zero for the first
// point. p.Partial, p.Adoption and p.Time must be final.
func (p *Point) Follow(last Header, full bool) {
	p.Number, p.PriorAdoption, p.LastComplete = last.Number+1, last.LastAdoption(), last.LastComplete
	if !p.Partial {
		p.LastComplete = p.Number
	}
	p.Base, p.BaseTime, p.Garbage, p.parentChecksum = last.Base, last.BaseTime, last.Garbage, last.Checksum
	if full {
		p.Base, p.BaseTime, p.Garbage, p.parentChecksum = p.Number, p.Time, false, 0
	}
	p.TopicCount, p.GroupCount = len(p.Topics), 0
	for i, c := range p.Commits {
		if i == 0 || c.Group != p.Commits[i-1].Group {
			p.GroupCount++
		}
	}
	p.Records, p.Bytes = Size(p.Extents())
}
