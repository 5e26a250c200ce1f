package backlog

import (
	"time"
	"unique"

	"github.com/samsalog/samsa"
)

// A Mirror holds the unfinished jobs of a wait log that another member owns, in about 100 bytes each. Which of
// them are valid depends on the commit that the next owner finds, so it keeps what a [Replay] needs to decide that.
// The zero value is empty.
type Mirror struct{ jobs entryList[mirroredJob] }

type mirroredJob struct {
	at        samsa.Offset
	id        ID
	topicID   unique.Handle[[16]byte]
	key       Key
	due, sent int64

	// These come from the latest state entry if there is one, and otherwise from the payload.
	state     State
	writtenAt int64
	hasState  bool
}

func (j mirroredJob) offset() samsa.Offset { return j.at }

// Len returns the number of jobs.
func (m *Mirror) Len() int { return m.jobs.len() }

// Apply is like [Replay.ApplyTimed].
func (m *Mirror) Apply(at samsa.Offset, writtenAt int64, key, value []byte, headers []samsa.Header) error {
	e, err := ParseEntry(at, key, value, headers)
	if err != nil {
		return err
	}
	switch e.Kind {
	case Stored:
		m.jobs.add(mirroredJob{
			at: at, id: e.ID, topicID: unique.Make(e.TopicID), key: KeyOf(e.Record.Key), due: e.Due, sent: e.Record.Time.UnixMilli(),
			state: e.State, writtenAt: writtenAt,
		})
	case Updated:
		if i, ok := m.jobs.find(e.At); ok {
			j := &m.jobs.values[i]
			j.state, j.writtenAt, j.hasState = e.State, writtenAt, true
		}
	case Removed:
		m.jobs.remove(e.At)
	case StateRemoved: // the tombstone of the payload follows
	}
	return nil
}

// MoveTo applies the jobs to a new replay, in place of the entries that the mirror has seen, and empties the mirror.
// The jobs before start have been deleted from the log.
func (m *Mirror) MoveTo(r *Replay, start samsa.Offset) {
	for _, j := range m.jobs.compact() {
		if j.at < start {
			continue
		}
		p := Payload{ID: j.id, State: r.plausibleState(j.state, j.writtenAt), TopicID: j.topicID.Value(), Due: j.due}
		p.Record.Time = time.UnixMilli(j.sent)
		r.addPayload(j.at, &p, j.key)
		if j.hasState {
			r.setState(j.at, p.State)
		}
	}
	*m = Mirror{}
}
