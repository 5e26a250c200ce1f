package quorum

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"go.etcd.io/raft/v3"
)

// A barrier is a read that waits for the confirmation that this voter leads.
type barrier struct {
	token Token
	name  [16]byte
	index uint64 // confirmed up to there; 0: not yet
}

// passBarriers decides the barriers that are confirmed and applied. Once this voter does not
// lead any more, it decides all of them, because they would never be confirmed.
func (e *Engine) passBarriers(confirmed []raft.ReadState) {
	for _, r := range confirmed {
		for i := range e.barriers {
			if string(e.barriers[i].name[:]) == string(r.RequestCtx) {
				e.barriers[i].index = r.Index
			}
		}
	}
	leads := e.state == Leader
	e.barriers = slices.DeleteFunc(e.barriers, func(b barrier) bool {
		switch {
		case b.index > 0 && b.index <= e.applied:
			e.host.Decided(b.token, log.Offset(e.applied), nil)
		case !leads:
			e.host.Decided(b.token, 0, ErrNotLeader)
		default:
			return false
		}
		return true
	})
}
