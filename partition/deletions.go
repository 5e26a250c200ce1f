package partition

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// A topic that a snapshot lacks was either deleted, or lost by voters that started from an old copy.
// A broker must remove its replicas of the first kind, and keep those of the second. So the table
// stores each deletion for each broker, until [ConfirmDeletions] says that the replicas are gone.

// A deletionBacklog holds the deletions that one broker has yet to confirm.
type deletionBacklog struct {
	deletions []deletion // sorted by offset

	// fencedAt is the offset of the entry that fenced or registered the broker, or 0 if it is
	// unfenced. The broker has never been in sync in a topic that was created later. Such topics are
	// left out, which bounds the backlog of a broker that never returns.
	fencedAt log.Offset
}

type deletion struct {
	topic  UUID
	offset log.Offset
}

// TracksDeletions reports whether the metadata level lets the table store unconfirmed deletions.
func (t *Table) TracksDeletions() bool { return t.Level() >= levelOfDeletions }

// UnconfirmedDeletions returns the deleted topics of which a broker may still have replicas.
func (t *Table) UnconfirmedDeletions(broker BrokerID) map[UUID]bool {
	topics := make(map[UUID]bool)
	for _, d := range t.deletionBacklogs[broker].deletions {
		topics[d.topic] = true
	}
	return topics
}

// AwaitsConfirmation reports whether r would confirm any deletion.
func (t *Table) AwaitsConfirmation(r ConfirmDeletions) bool {
	deletions := t.deletionBacklogs[r.Broker].deletions
	return len(deletions) > 0 && deletions[0].offset <= r.Through
}

// trackDeletion is called before a topic is removed. It is not limited to the current replicas, because
// a broker may have missed a reassignment too.
func (t *Table) trackDeletion(topic UUID) {
	createdAt, _ := t.CreatedAt(ID{Topic: topic})
	for _, b := range t.brokers {
		if backlog := t.deletionBacklogs[b.ID]; backlog.fencedAt == 0 || createdAt <= backlog.fencedAt {
			backlog.deletions = append(backlog.deletions, deletion{topic, t.lastAppliedOffset})
			t.setDeletionBacklog(b.ID, backlog)
		}
	}
}

// trackFencing is called when a broker has registered, or its status has changed.
func (t *Table) trackFencing(b Broker) {
	backlog := deletionBacklog{deletions: t.deletionBacklogs[b.ID].deletions}
	if b.Fenced {
		backlog.fencedAt = t.lastAppliedOffset
	}
	t.setDeletionBacklog(b.ID, backlog)
}

// trackFencingOfAll is called when the tracking may have begun, or all registrations were replaced.
func (t *Table) trackFencingOfAll() {
	for _, b := range t.brokers {
		t.trackFencing(b)
	}
}

func (t *Table) confirmDeletions(r ConfirmDeletions) {
	backlog := t.deletionBacklogs[r.Broker]
	backlog.deletions = slices.DeleteFunc(backlog.deletions, func(d deletion) bool { return d.offset <= r.Through })
	t.setDeletionBacklog(r.Broker, backlog)
}

func (t *Table) setDeletionBacklog(broker BrokerID, backlog deletionBacklog) {
	if t.TracksDeletions() && (backlog.fencedAt > 0 || len(backlog.deletions) > 0) {
		t.deletionBacklogs[broker] = backlog
	} else {
		delete(t.deletionBacklogs, broker)
	}
}

// encodeDeletionBacklogs appends a snapshot record for each backlog.
func (t *Table) encodeDeletionBacklogs(w *wire.Writer) {
	for _, broker := range slices.Sorted(maps.Keys(t.deletionBacklogs)) {
		backlog := t.deletionBacklogs[broker]
		w.Uint8(snapshotTypeDeletionBacklog)
		w.Int32(int32(broker))
		w.Int64(int64(backlog.fencedAt))
		w.Write(backlog.deletions, layOutDeletions)
	}
}

// readDeletionBacklog decodes the fields of one such record into backlogs.
func readDeletionBacklog(r *wire.Reader, backlogs map[BrokerID]deletionBacklog) {
	broker, fencedAt := BrokerID(r.Int32()), log.Offset(r.Int64())
	backlogs[broker] = deletionBacklog{r.Read(layOutDeletions), fencedAt}
}

func layOutDeletions(all *[]deletion, c *wire.Codec) {
	for item := range c.List(all, maxListLength, 16+8) {
		c.ID(&item.topic)
		c.Int64(&item.offset)
	}
}
