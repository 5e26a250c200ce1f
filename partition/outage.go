package partition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

// An outage lists the in-sync replicas of a partition whose brokers have been fenced or restarted
// since it was last known to be able to commit records.
//
// The controller learns of simultaneous failures one at a time. The first replica leaves an ISR that
// still seems to have MinISR members, so the [State] does not distinguish it from one that has lagged
// for days. The controller may add it to LastKnownELR afterwards. The leader may have outlived it by a
// moment, so only one replica is added: any two members then include one that had all committed records.
type outage struct {
	replicas   []BrokerID // in the order of their failures
	readmitted BrokerID   // the replica that was added to LastKnownELR, or NoBroker
}

// ReadmissionCandidates returns the replicas that may join a partition's LastKnownELR because of an
// outage, in the order of their failures.
func (t *Table) ReadmissionCandidates(id ID) []BrokerID {
	s, _ := t.Partition(id)
	o := t.outages[id]
	return slices.DeleteFunc(slices.Clone(o.replicas), func(b BrokerID) bool {
		return !slices.Contains(s.Replicas, b) || s.isLeaderCandidate(b) || o.readmitted != NoBroker && o.readmitted != b
	})
}

// Readmitted returns the replica that has joined a partition's LastKnownELR because of an outage, or
// NoBroker. Unlike the other members, it may have missed commits.
func (t *Table) Readmitted(id ID) BrokerID { return t.outages[id].readmitted }

// HasOutagesToEnd reports whether [EndOutages] would have any effect for a leader.
func (t *Table) HasOutagesToEnd(leader BrokerID) bool {
	for id := range t.outages {
		if t.canCommit(id, leader) {
			return true
		}
	}
	return false
}

func (t *Table) canCommit(id ID, leader BrokerID) bool {
	s, _ := t.Partition(id)
	return s.Leader == leader && len(s.ISR) >= t.MinISR(id)
}

func (s State) isLeaderCandidate(b BrokerID) bool {
	return slices.Contains(s.ISR, b) || slices.Contains(s.ELR, b) || slices.Contains(s.LastKnownELR, b)
}

func (t *Table) beginOutage(r BeginOutage) bool {
	b, ok := t.Broker(r.Broker.ID)
	if !ok || b.Epoch != r.Broker.Epoch {
		return false
	}
	for id, s := range t.All() {
		qualifies := len(s.Replicas) > 2 && t.topics[id.Topic].Config.Durability == Synced
		if o := t.outages[id]; qualifies && slices.Contains(s.ISR, b.ID) && !slices.Contains(o.replicas, b.ID) {
			o.replicas = append(o.replicas, b.ID)
			t.outages[id] = o
		}
	}
	return true
}

func (t *Table) endOutages(r EndOutages) {
	maps.DeleteFunc(t.outages, func(id ID, _ outage) bool { return t.canCommit(id, r.Leader) })
}

// updateOutage is called when a partition has changed from s to next. An outage ends with the branch of the log in
// which its replicas were in sync, and when the ISR grows and has MinISR members.
func (t *Table) updateOutage(id ID, s, next *State) {
	o, ok := t.outages[id]
	if !ok {
		return
	}
	if next.LossyEpoch != s.LossyEpoch || len(next.ISR) > len(s.ISR) && len(next.ISR) >= t.MinISR(id) {
		delete(t.outages, id)
		return
	}
	for _, b := range next.LastKnownELR {
		if !s.isLeaderCandidate(b) {
			t.outages[id] = outage{o.replicas, b}
		}
	}
}

// encodeOutages appends a snapshot record for each outage.
func (t *Table) encodeOutages(w *wire.Writer) {
	for _, id := range slices.SortedFunc(maps.Keys(t.outages), ID.Compare) {
		w.Uint8(snapshotTypeOutage)
		w.Write(id, (*ID).Layout)
		w.Write(t.outages[id].replicas, layOutBrokerIDs)
		w.Int32(int32(t.outages[id].readmitted))
	}
}

// readOutage decodes the fields of one such record into outages.
func readOutage(r *wire.Reader, outages map[ID]outage) {
	id := r.Read((*ID).Layout)
	outages[id] = outage{r.Read(layOutBrokerIDs), BrokerID(r.Int32())}
}

// restoreOutages validates outages against the partitions of a restored table, and installs them.
func (t *Table) restoreOutages(outages map[ID]outage) error {
	for id := range outages {
		if _, ok := t.Partition(id); !ok {
			return fmt.Errorf("impossible metadata: outage of the unknown partition %v", id)
		}
	}
	t.outages = outages
	return nil
}
