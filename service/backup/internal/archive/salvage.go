package archive

import (
	"cmp"
	"math"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A Salvage rebuilds as much as it can of a point whose chain lacks some points. An edit says nothing
// about the elements that it skips, so only the inserted ones count: they replace those that they overlap.
type Salvage struct {
	Point *Point // the result so far; may be nil at first
	// gaps are the offsets that were archived by missing points.
	gaps   map[partition.ID][]Range
	broken bool // Point is not exactly the point of its header
}

// Apply adds the next point that could be read.
func (s *Salvage) Apply(h Header, data []byte) error {
	if h.Full() || !s.broken && s.Point != nil && s.Point.Checksum == h.parentChecksum {
		p, _, err := Decode(h, data, s.Point)
		if err == nil {
			*s = Salvage{Point: p}
		}
		return err
	}
	previous := s.Point
	if previous == nil || previous.Cluster != h.Cluster { // a missing adoption may have gone back in time
		previous = &Point{}
	}
	p, _, err := decodeBody(h, data, previous, true)
	if err != nil {
		return err
	}
	if s.gaps == nil {
		s.gaps = make(map[partition.ID][]Range)
	}
	old := previous.TopicsByID()
	for _, t := range p.Topics {
		before := resized(cmp.Or(old[t.ID], &Topic{}).Partitions, len(t.Partitions))
		for i, part := range t.Partitions {
			gap := Range{max(before[i].End, part.Start), part.End}
			if later := part.ExtentsFrom(gap.First); len(later) > 0 {
				gap.Next = later[0].First
			}
			if id := (partition.ID{Topic: t.ID, Partition: partition.PartitionID(i)}); gap.First < gap.Next {
				s.gaps[id] = append(s.gaps[id], gap)
			}
		}
	}
	s.Point, s.broken = p, true
	return nil
}

// Lost returns the ranges of a partition of s.Point that only missing points had. It cannot know of those
// at the end of a partition that no later point has changed.
func (s *Salvage) Lost(id partition.ID, p Partition) []Range {
	return slices.DeleteFunc(slices.Clone(s.gaps[id]), func(r Range) bool {
		later := p.ExtentsFrom(r.First)
		return r.Next <= p.Start || len(later) > 0 && later[0].First <= r.First && later[0].Next >= r.Next // deleted, or merged
	})
}

// readInserted returns the elements that a list of edits inserts.
func readInserted[T any](d *decoder, read func() T) (inserted []T) {
	for range d.Count(math.MaxInt32, 1) {
		d.Int32()
		d.Int32()
		inserted = append(inserted, readList(d, read)...)
	}
	return inserted
}

// overlayExtents adds extents to a partition that has its new bounds.
func overlayExtents(p *Partition, inserted []Extent) {
	added := Partition{Extents: inserted}
	kept := slices.DeleteFunc(slices.Clone(p.ExtentsFrom(p.Start)), func(e Extent) bool {
		later := added.ExtentsFrom(e.First)
		return e.Next > p.End || len(later) > 0 && later[0].First < e.Next
	})
	p.Extents = append(kept, inserted...)
	slices.SortFunc(p.Extents, func(a, b Extent) int { return cmp.Compare(a.First, b.First) })
}

func overlayCommits(old, inserted []Commit) []Commit {
	all := slices.Concat(inserted, old)
	slices.SortStableFunc(all, Commit.Compare)
	return slices.CompactFunc(all, func(a, b Commit) bool { return a.Compare(b) == 0 })
}
