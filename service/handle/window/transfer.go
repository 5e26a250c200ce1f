package window

import (
	"cmp"
	"iter"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// A Transfer moves a group's position in a partition, together with the jobs in its wait log, to a
// copy of the partition. It is [Translate] for a group that has a wait log.
//
// Pass every entry of the source's wait log to Apply. Then append the result of Payload for each entry
// to the copy's wait log, and that of State for each payload. Finally, commit Position. The jobs do not
// count before that commit, so an interrupted transfer can be repeated with another Destination.Owner.
type Transfer struct {
	commit Commit
	census backlog.Census
}

// A Destination describes the copy of a partition.
type Destination struct {
	TopicID, WaitTopicID [16]byte
	Owner                uint64                          // random, and not 0
	InCopy               func(samsa.Offset) samsa.Offset // as for Translate
}

// NewTransfer returns the transfer of a committed position. The partition belongs to the topic with
// the given ID, and its oldest record has the offset start.
func NewTransfer(pos samsa.Position, topicID, waitTopicID [16]byte, start samsa.Offset) *Transfer {
	c := ParseCommit(pos)
	if c.Checkpoint != nil && c.Checkpoint.Log != backlog.Fingerprint(waitTopicID) {
		c = c.WithoutWaitLog()
	}
	takeover := backlog.Takeover{Checkpoint: c.Checkpoint, TopicID: topicID, SourceStart: start, Unfinished: c.Unfinished}
	return &Transfer{commit: c, census: backlog.Census{Takeover: takeover}}
}

// Apply processes the next entry of the source's wait log. Like handlers, it ignores foreign records.
func (t *Transfer) Apply(at samsa.Offset, key, value []byte, headers []samsa.Header) {
	_ = t.census.Apply(at, key, value, headers)
}

// Originals returns the source offsets of the jobs. The copy must have all of these records, because a
// job is identified and ordered by the offset of its original.
func (t *Transfer) Originals() iter.Seq[samsa.Offset] {
	return func(yield func(samsa.Offset) bool) {
		for _, j := range t.census.Jobs() {
			if !yield(j.Source) {
				return
			}
		}
	}
}

func (t *Transfer) jobAt(at samsa.Offset) (backlog.ListedJob, bool) {
	jobs := t.census.Jobs()
	i, ok := slices.BinarySearchFunc(jobs, at, func(j backlog.ListedJob, at samsa.Offset) int { return cmp.Compare(j.At, at) })
	if !ok {
		return backlog.ListedJob{}, false
	}
	return jobs[i], true
}

// Payload converts an entry of the source's wait log. ok is false unless it is the payload of a job.
func (t *Transfer) Payload(d Destination, at samsa.Offset, key, value []byte) (entry samsa.Record, ok bool) {
	if _, ok := t.jobAt(at); !ok {
		return entry, false
	}
	p, err := backlog.ParsePayload(key, value)
	p.ID, p.TopicID, p.Record.Epoch = d.jobID(p.Source), d.TopicID, -1
	return p.Entry(), err == nil
}

// State returns the entry with the attempts of a job, given the offsets of its payload in the two wait
// logs. ok is false if it needs none.
func (t *Transfer) State(d Destination, at, copiedAt samsa.Offset) (entry samsa.Record, ok bool) {
	j, _ := t.jobAt(at)
	if j.State == nil {
		return entry, false
	}
	return d.jobID(j.Source).StateEntry(copiedAt, *j.State), true
}

func (d Destination) jobID(source samsa.Offset) backlog.ID {
	return backlog.ID{Owner: backlog.Owner(d.Owner), Source: d.InCopy(source)}
}

// Position returns the position to commit in the copy. The arguments of its calls of d.InCopy do not
// depend on their results.
func (t *Transfer) Position(d Destination) samsa.Position {
	pos, s := t.commit.Position, t.commit.state
	c := backlog.Checkpoint{Log: backlog.Fingerprint(d.WaitTopicID), Owner: backlog.Owner(d.Owner)} // Replayed is 0, so no other owner's jobs count
	if source := t.commit.Checkpoint; source != nil {
		s, _ = handlercommit.Parse(pos.Metadata, pos.Offset) // with the listed jobs
		c.StoredBefore, c.Summary = d.InCopy(source.StoredBefore), source.Summary
	} else { // only scheduled jobs are valid
		c.Scheduled, c.NextDue = len(t.census.Jobs()), t.census.NextDue()
	}
	s = translateState(s, d.InCopy)
	s.Checkpoint = new(c)
	if pos.Offset = d.InCopy(pos.Offset); !s.OmitsJobs {
		pos.Offset = s.FirstUnfinishedOffset()
	}
	if pos.Metadata = s.Encode(pos.Offset); pos.Metadata == "" {
		s = s.WithoutJobs()
		s.OmitsJobs = true
		pos.Metadata, _ = s.EncodeShortened(pos.Offset)
	}
	return pos
}

// translateState returns s with the offsets of a copy, and without the records that the copy lacks.
func translateState(s handlercommit.State, inCopy func(samsa.Offset) samsa.Offset) handlercommit.State {
	var copied []handlercommit.Record
	for _, e := range s.Unfinished {
		// If the record no longer exists, its entry must not pass to the next one, which may be
		// finished.
		if at := inCopy(e.Offset); at < inCopy(e.Offset+1) {
			e.Offset = at
			copied = append(copied, e)
		}
	}
	s.NextOffset, s.Unfinished = inCopy(s.NextOffset), copied
	s.LetterIntents = nil // the IDs and offsets of dead letters differ in the copy
	return s
}

// IsTransferred reports whether pos was returned by [Transfer.Position], rather than by handlers.
func IsTransferred(pos samsa.Position) bool {
	c := ParseCommit(pos).Checkpoint
	return c != nil && c.Replayed == 0
}
