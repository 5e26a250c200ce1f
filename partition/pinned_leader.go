package partition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

// PinnedLeader returns the broker that an operator has chosen to lead a partition, or NoBroker. The
// pin lasts until the next [PinLeader] record, or until the partition's replicas change for
// another reason than the replacement of a different broker.
func (t *Table) PinnedLeader(id ID) BrokerID { return t.pinnedLeaders[id] }

// DesiredLeader returns the broker that should lead a partition whenever it is in sync: the pinned
// leader if there is one, and otherwise the first replica. It returns NoBroker if the partition
// does not exist.
func (t *Table) DesiredLeader(id ID) BrokerID {
	if pinned, ok := t.pinnedLeaders[id]; ok {
		return pinned
	}
	if s, ok := t.Partition(id); ok {
		return s.Replicas[0]
	}
	return NoBroker
}

func (t *Table) allPinnedLeaders() (pins []PinLeader) {
	for _, id := range slices.SortedFunc(maps.Keys(t.pinnedLeaders), ID.Compare) {
		pins = append(pins, PinLeader{ID: id, Leader: t.pinnedLeaders[id]})
	}
	return pins
}

func (t *Table) pinLeader(r PinLeader) bool {
	s, ok := t.Partition(r.ID)
	switch {
	case !ok || r.Leader == t.pinnedLeaders[r.ID]:
		return false
	case r.Leader == NoBroker:
		delete(t.pinnedLeaders, r.ID)
	case r.Leader == s.Leader:
		t.pinnedLeaders[r.ID] = r.Leader
	default:
		return false
	}
	return true
}

func layOutPin(r *PinLeader, c *wire.Codec) {
	r.ID.Layout(c)
	c.Int32(&r.Leader)
}

// encodePinnedLeaders appends a snapshotTypePinnedLeader record for each pin.
func (t *Table) encodePinnedLeaders(w *wire.Writer) {
	for id := range t.All() {
		if leader, ok := t.pinnedLeaders[id]; ok {
			w.Uint8(snapshotTypePinnedLeader)
			w.Write(PinLeader{ID: id, Leader: leader}, layOutPin)
		}
	}
}

// restorePinnedLeaders validates the pins of an image against the restored table, and installs them.
func (t *Table) restorePinnedLeaders(pins []PinLeader) error {
	for _, pin := range pins {
		s, ok := t.Partition(pin.ID)
		if !ok || !slices.Contains(s.Replicas, pin.Leader) || t.pinnedLeaders[pin.ID] != NoBroker {
			return fmt.Errorf("impossible metadata: broker %d is pinned as the leader of %v", pin.Leader, pin.ID)
		}
		t.pinnedLeaders[pin.ID] = pin.Leader
	}
	return nil
}
