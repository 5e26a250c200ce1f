package partition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

// defaultReplacementRate is the copy rate of a replacement, in bytes per second, unless the last
// resize had a rate. It leaves more than half of a gigabit link to the application.
const defaultReplacementRate = 50 << 20

// A Placement records who has chosen a partition's replicas. It is zero if they are those that the
// topic's creation or a resize gave it. It is immutable.
type Placement struct {
	// Explicit is set if an operator has chosen the replicas, which are then never replaced.
	Explicit bool

	// Home lists the replicas from before a lost broker was replaced, until the partition has them again.
	Home []BrokerID
}

// A VoterPlacement records that the votes of lost brokers were replaced. It is zero otherwise. It is
// immutable.
type VoterPlacement struct {
	Home     []BrokerID // the voters from before the first replacement
	Goal     []BrokerID // the voters that the latest replacement has chosen
	Changing bool       // the quorum may not have reached Goal yet
}

// Placement returns the placement of a partition.
func (t *Table) Placement(id ID) Placement { return t.placements[id] }

// VoterPlacement returns the placement of the votes.
func (t *Table) VoterPlacement() VoterPlacement { return t.voterPlacement }

func (t *Table) setPlacement(r SetPlacement) bool {
	if _, ok := t.Partition(r.ID); !ok {
		return false
	}
	t.placements[r.ID] = r.Placement
	return true
}

// updatePlacement is called before a partition changes from s to next.
func (t *Table) updatePlacement(id ID, s, next *State) {
	home := t.placements[id].Home
	// A reassignment states a new preference, unless it only replaces another broker.
	if !slices.Equal(next.Replicas, s.Replicas) && (home == nil || !slices.Contains(next.Replicas, t.pinnedLeaders[id])) {
		delete(t.pinnedLeaders, id)
	}
	if next.Target == nil && slices.Equal(next.Replicas, home) {
		delete(t.placements, id)
	}
}

// yieldPlacementsToResize is called when the resize has changed. A resize places all replicas and votes
// anew. Explicit placements last until it is complete, because it may be cancelled.
func (t *Table) yieldPlacementsToResize() {
	t.voterPlacement = VoterPlacement{}
	maps.DeleteFunc(t.placements, func(_ ID, p Placement) bool { return !p.Explicit || t.resize.Phase == ResizeDone })
}

// hasReplacementInProgress reports whether a partition is moving away from a lost broker, or back.
func (t *Table) hasReplacementInProgress() bool {
	for id, p := range t.placements {
		if s, _ := t.Partition(id); p.Home != nil && s.Target != nil {
			return true
		}
	}
	return false
}

// restorePlacements validates the placements of an image against the restored table, and installs them.
func (t *Table) restorePlacements(im Image) error {
	for id, p := range im.Placements {
		if !t.setPlacement(SetPlacement{id, p}) {
			return fmt.Errorf("impossible metadata: placement of the unknown partition %v", id)
		}
	}
	t.voterPlacement, t.replacing = im.VoterPlacement, t.hasReplacementInProgress()
	return nil
}

func layOutPlacement(p *Placement, c *wire.Codec) {
	c.Bool(&p.Explicit)
	layOutBrokerIDs(&p.Home, c)
}

func layOutVoterPlacement(v *VoterPlacement, c *wire.Codec) {
	layOutBrokerIDs(&v.Home, c)
	layOutBrokerIDs(&v.Goal, c)
	c.Bool(&v.Changing)
}

// layOutPlacements codes all placements, for a snapshot or an image.
func layOutPlacements(voters *VoterPlacement, placements *map[ID]Placement, c *wire.Codec) {
	layOutVoterPlacement(voters, c)
	if c.Decoding() && voters.Home == nil {
		*voters = VoterPlacement{}
	}
	for id, p := range c.Map(placements, maxListLength, minEncodedIDSize+2, ID.Compare) {
		id.Layout(c)
		layOutPlacement(p, c)
	}
}
