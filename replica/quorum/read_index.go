package quorum

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"go.etcd.io/raft/v3"
)

// A readBarrier is a pending read index request, which waits for a majority to confirm that this
// voter is the leader.
type readBarrier struct {
	token     Token
	requestID [16]byte
	index     uint64 // the confirmed read index; 0 until confirmed
}

// resolveReadBarriers completes the barriers whose read index is confirmed and applied. If this
// voter is no longer the leader, it fails all the others, because they would never be confirmed.
func (e *Engine) resolveReadBarriers(confirmed []raft.ReadState) {
	for _, r := range confirmed {
		for i := range e.readBarriers {
			if string(e.readBarriers[i].requestID[:]) == string(r.RequestCtx) {
				e.readBarriers[i].index = r.Index
			}
		}
	}
	leads := e.raftRole == Leader
	e.readBarriers = slices.DeleteFunc(e.readBarriers, func(b readBarrier) bool {
		switch {
		case b.index > 0 && b.index <= e.appliedIndex:
			e.host.Decided(b.token, log.Offset(e.appliedIndex), nil)
		case !leads:
			e.host.Decided(b.token, 0, ErrNotLeader)
		default:
			return false
		}
		return true
	})
}
