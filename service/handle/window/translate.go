package window

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// Translate returns the position that corresponds to pos in a copy of the partition whose records
// have other offsets. It translates the offsets in the commit metadata too, and leaves metadata
// that package handle did not write unchanged. The result does not refer to a wait log, so it has the
// ordered jobs read from the partition again.
//
// inCopy must return the copy's offset of the first record at or after a given offset, or the
// copy's end if there is none. The arguments of its calls do not depend on its results, so a caller
// can use a first call of Translate to learn which offsets it needs.
func Translate(pos samsa.Position, inCopy func(samsa.Offset) samsa.Offset) samsa.Position {
	s, ok := handlercommit.Parse(pos.Metadata, pos.Offset)
	if s.OmitsJobs {
		pos.Metadata = ""
	}
	if !ok || s.OmitsJobs {
		pos.Offset = inCopy(pos.Offset)
		return pos
	}
	s = translateState(s, inCopy)
	s.Checkpoint = nil
	pos.Offset = s.FirstUnfinishedOffset()
	pos.Metadata, _ = s.EncodeShortened(pos.Offset)
	return pos
}
