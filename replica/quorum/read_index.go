package quorum

import (
	"crypto/rand"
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

// ReadBarrier starts a read index request, which confirms that this voter is still the leader. Once
// a majority has confirmed that after the call, [Host.Decided] reports a locally applied index. By
// then, every entry that any voter reported as committed before the call has been applied locally.
// The error, whether returned or passed to Decided, is [ErrNotLeader] or [ErrClosed].
func (e *Engine) ReadBarrier() (Token, error) {
	if e.err != nil {
		return 0, ErrClosed
	}
	if e.raftNode == nil || !e.status.Leading {
		return 0, ErrNotLeader
	}
	var requestID [16]byte
	// The ID is random, so that the response to an earlier request cannot match. Read never fails.
	rand.Read(requestID[:])
	if !e.callRaft(func(n *raft.RawNode) { n.ReadIndex(requestID[:]) }) {
		return 0, ErrClosed
	}
	e.lastRequestToken++
	e.readBarriers = append(e.readBarriers, readBarrier{token: e.lastRequestToken, requestID: requestID})
	return e.lastRequestToken, nil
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
