package window

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// RetargetEntry returns the value of a wait log's entry for a copy of the source topic that has the same
// offsets, but another ID. It does not modify value.
func RetargetEntry(key, value []byte, from, to [16]byte) []byte {
	p, err := backlog.ParsePayload(key, value)
	if err != nil || p.TopicID != from {
		return value
	}
	p.TopicID = to
	return p.Entry().Value
}

// RetargetCommit returns the metadata of a commit for a copy of the wait topic that has the same offsets,
// but another ID.
func RetargetCommit(pos samsa.Position, from, to [16]byte) string {
	c := ParseCommit(pos).Checkpoint
	if c == nil || c.Log != backlog.Fingerprint(from) {
		return pos.Metadata
	}
	c.Log = backlog.Fingerprint(to)
	return handlercommit.ReplaceCheckpoint(pos.Metadata, c)
}
