package sqloffsets

import (
	"cmp"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
)

// An outboxProgress describes which records of one outbox a group has processed in one partition. After a
// restore, the outbox publishes some of them again, in the same partition and order but at new offsets.
type outboxProgress struct {
	first, last origin.Sequence // the processed range, inclusive

	// These describe the latest record that was published again.
	round   int64
	inRound origin.Sequence

	// These locate the latest record. A topic that is younger than the backup comes back with a new ID.
	topicID string
	offset  samsa.Offset
}

// advance accounts for the partition's next record of the outbox, and reports whether it has been processed
// before. In doubt, it has not.
func (p *outboxProgress) advance(o origin.Origin, topicID string, offset samsa.Offset) (repeat bool) {
	// The application may send a record again with its headers. That copy is behind the relay's latest.
	republished := o.Round != 0 && cmp.Or(cmp.Compare(o.Round, p.round), o.Sequence.Compare(p.inRound)) > 0
	rewound := topicID == p.topicID && offset <= p.offset // an operator wants the records processed again
	repeat = republished && !rewound && o.Sequence.Compare(p.first) >= 0 && o.Sequence.Compare(p.last) <= 0
	switch {
	case rewound, topicID != p.topicID && !repeat: // the previous topic may have ended with unprocessed records
		*p = outboxProgress{first: o.Sequence, last: o.Sequence, round: o.Round, inRound: o.Sequence}
	case republished:
		p.round, p.inRound = o.Round, o.Sequence
	}
	if o.Sequence.Compare(p.last) > 0 {
		p.last = o.Sequence
	}
	p.topicID, p.offset = topicID, offset
	return repeat
}

// progressFormat needs at most 210 characters.
const progressFormat = "outbox/1 %d %d %d %d %d %d %d %s %d"

func (p *outboxProgress) encode() string {
	return fmt.Sprintf(progressFormat, p.first.Batch, p.first.Row, p.last.Batch, p.last.Row, p.round, p.inRound.Batch, p.inRound.Row, p.topicID, p.offset)
}

// decodeProgress returns zero, which skips no record, for text in another format.
func decodeProgress(text string) (p outboxProgress) {
	_, err := fmt.Sscanf(text, progressFormat, &p.first.Batch, &p.first.Row, &p.last.Batch, &p.last.Row, &p.round, &p.inRound.Batch, &p.inRound.Row, &p.topicID, &p.offset)
	if err != nil {
		return outboxProgress{}
	}
	return p
}
