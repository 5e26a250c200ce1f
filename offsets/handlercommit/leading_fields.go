package handlercommit

import (
	"encoding/binary"
	"math"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

// MaxLetterIntents limits State.LetterIntents. Each takes about 80 bytes of the metadata.
const MaxLetterIntents = 16

// maxStoredRoutes limits the outages in the metadata, where each takes 80 bytes. The next owner lets
// the records of any earlier ones wait longer.
const maxStoredRoutes = 16

// WaitStarts says since when the records of a partition have been waiting for an outage and for a deploy to
// end, in Unix seconds, or 0. The metadata keeps it, so that a restart does not prolong a wait. The
// records' own times would not do, because a backlog may be older than any limit.
type WaitStarts struct {
	Outage   int64 // of the calls that enter no route
	Mismatch int64
	Routes   []RouteOutage // in the order of their first failures
}

// A RouteOutage is the start of the outage of one of a handler's routes.
type RouteOutage struct {
	Route uint32
	Start int64
}

// IsZero reports whether no wait has started.
func (s WaitStarts) IsZero() bool { return s.Outage == 0 && s.Mismatch == 0 && len(s.Routes) == 0 }

// encodeLeadingFields returns uvarints: Outage, Mismatch, the number of routes with the ID and the start
// of each, and the number of intents with the fields of each. It omits empty lists at the end. Release
// 0.5.0 reads only the first two numbers.
func (s State) encodeLeadingFields() []byte {
	starts := s.WaitStarts
	hasIntents := len(s.LetterIntents) > 0
	if starts.IsZero() && !hasIntents {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(starts.Outage))
	b = binary.AppendUvarint(b, uint64(starts.Mismatch))
	if len(starts.Routes) > 0 || hasIntents {
		b = appendRoutes(b, starts.Routes)
	}
	if hasIntents {
		b = appendLetterIntents(b, s.LetterIntents, s.NextOffset)
	}
	return b
}

func appendRoutes(b []byte, routes []RouteOutage) []byte {
	latest := routes[max(len(routes)-maxStoredRoutes, 0):]
	b = binary.AppendUvarint(b, uint64(len(latest)))
	for _, o := range latest {
		b = binary.AppendUvarint(b, uint64(o.Route))
		b = binary.AppendUvarint(b, uint64(o.Start))
	}
	return b
}

// appendLetterIntents stores each offset as its distance below next.
func appendLetterIntents(b []byte, intents []deadletter.Intent, next log.Offset) []byte {
	b = binary.AppendUvarint(b, uint64(len(intents)))
	for _, intent := range intents {
		var retried uint64
		if intent.Retried {
			retried = 1
		}
		b = binary.AppendUvarint(b, uint64(next-intent.Offset))
		b = binary.AppendUvarint(b, uint64(intent.KeyHash))
		b = binary.AppendUvarint(b, uint64(intent.From))
		b = binary.AppendUvarint(b, retried)
	}
	return b
}

// parseLeadingFields is the inverse of encodeLeadingFields. It needs s.NextOffset, and ignores further fields.
func (s *State) parseLeadingFields(data []byte) {
	r := numberReader{buf: data}
	s.WaitStarts.Outage = int64(r.uvarint(math.MaxInt64))
	s.WaitStarts.Mismatch = int64(r.uvarint(math.MaxInt64))
	for range r.uvarint(maxStoredRoutes) {
		var o RouteOutage
		o.Route = uint32(r.uvarint(math.MaxUint32))
		o.Start = int64(r.uvarint(math.MaxInt64))
		s.WaitStarts.Routes = append(s.WaitStarts.Routes, o)
	}
	for range r.uvarint(MaxLetterIntents) {
		var intent deadletter.Intent
		intent.Offset = s.NextOffset - log.Offset(r.uvarint(uint64(s.NextOffset)))
		intent.KeyHash = uint32(r.uvarint(math.MaxUint32))
		intent.From = log.Offset(r.uvarint(math.MaxInt64))
		intent.Retried = r.uvarint(1) == 1
		s.LetterIntents = append(s.LetterIntents, intent)
	}
	if r.failed {
		s.LetterIntents = nil
	}
}
