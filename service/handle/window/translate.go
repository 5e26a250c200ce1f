package window

import "github.com/samsalog/samsa"

// Translate returns the position that corresponds to pos in a copy of the partition whose records
// have other offsets. It translates the offsets in the commit metadata too, and leaves metadata
// that package handle did not write unchanged. The result does not refer to a wait log, so it has the
// ordered jobs read from the partition again.
//
// inCopy must return the copy's offset of the first record at or after a given offset, or the
// copy's end if there is none. The arguments of its calls do not depend on its results, so a caller
// can use a first call of Translate to learn which offsets it needs.
func Translate(pos samsa.Position, inCopy func(samsa.Offset) samsa.Offset) samsa.Position {
	s, ok := decodeCommitState(pos.Metadata, pos.Offset)
	if s.omitsJobs {
		pos.Metadata = ""
	}
	if !ok || s.omitsJobs {
		pos.Offset = inCopy(pos.Offset)
		return pos
	}
	s = s.translated(inCopy)
	s.checkpoint = nil
	pos.Offset = s.firstUnfinishedOffset()
	pos.Metadata, _ = s.encodeShortened(pos.Offset)
	return pos
}
