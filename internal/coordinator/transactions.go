package coordinator

import "github.com/samsalog/samsa/internal/txn"

// Apply orders the output of one step of a transactional ID.
func (s *Sequencer) Apply(name string, out txn.Output) {
	s.Append(out.Records)
	if out.Barrier {
		s.barrier()
	}
	for _, r := range out.Replies {
		s.Reply(r.Token, r.Response)
	}
	if out.Markers != nil {
		s.sendMarkers(name, *out.Markers)
	}
}

// Resolve replies whether a participant is still to get a marker.
func (s *Sequencer) Resolve(token uint64, all map[string]*txn.Coordinator, r txn.ResolveRequest) {
	owed := false
	for _, c := range all {
		owed = owed || c.Owes(r)
	}
	if !owed {
		s.barrier()
	}
	s.Reply(token, txn.ResolveResponse{Owed: owed})
}
