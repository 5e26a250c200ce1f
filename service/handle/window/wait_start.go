package window

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// mismatchExpiry is the time without a mismatch after which the next one starts a new wait. It exceeds the
// delay between the attempts of a record that waits for a deploy.
const mismatchExpiry = 15 * time.Minute

// maxStoredRoutes limits the outages in the commit metadata, where each takes 80 bytes. The next
// owner lets the records of any earlier ones wait longer.
const maxStoredRoutes = 16

// waitStarts says since when the records of a partition have been waiting for an outage and for a deploy to
// end, in Unix seconds, or 0. The commit metadata keeps it, so that a restart does not prolong a wait. The
// records' own times would not do, because a backlog may be older than any limit.
type waitStarts struct {
	outage   int64 // of the calls that enter no route
	mismatch int64
	routes   []routeOutage // in the order of their first failures
}

type routeOutage struct {
	route diagnostics.RouteID
	start int64
}

func (s *waitStarts) isZero() bool { return s.outage == 0 && s.mismatch == 0 && len(s.routes) == 0 }

// encode returns uvarints: outage, mismatch, and optionally a number of routes with the ID and the
// start of each. Release 0.5.0 reads only the first two.
func (s *waitStarts) encode() []byte {
	if s.isZero() {
		return nil
	}
	b := s.encodeAllFields()
	if len(s.routes) == 0 {
		return b[:len(b)-1]
	}
	return b
}

// encodeAllFields is like encode, but lets further fields follow.
func (s *waitStarts) encodeAllFields() []byte {
	b := binary.AppendUvarint(nil, uint64(s.outage))
	b = binary.AppendUvarint(b, uint64(s.mismatch))
	latest := s.routes[max(len(s.routes)-maxStoredRoutes, 0):]
	b = binary.AppendUvarint(b, uint64(len(latest)))
	for _, o := range latest {
		b = binary.AppendUvarint(b, uint64(o.route))
		b = binary.AppendUvarint(b, uint64(o.start))
	}
	return b
}

// parseWaitStarts ignores further fields.
func parseWaitStarts(data []byte) waitStarts { return readWaitStarts(&uvarintReader{buf: data}) }

func readWaitStarts(r *uvarintReader) (s waitStarts) {
	s.outage = int64(r.read(math.MaxInt64))
	s.mismatch = int64(r.read(math.MaxInt64))
	for range r.read(maxStoredRoutes) {
		route := diagnostics.RouteID(r.read(math.MaxUint32))
		start := int64(r.read(math.MaxInt64))
		s.routes = append(s.routes, routeOutage{route, start})
	}
	return s
}

// outageOf returns the field with the start of a route's outage, which it adds if necessary.
func (s *waitStarts) outageOf(route diagnostics.RouteID) *int64 {
	if route == diagnostics.AnyRoute {
		return &s.outage
	}
	i := slices.IndexFunc(s.routes, func(o routeOutage) bool { return o.route == route })
	if i < 0 {
		i = len(s.routes)
		s.routes = append(s.routes, routeOutage{route: route})
	}
	return &s.routes[i].start
}

// endOutage follows a success in a route.
func (s *waitStarts) endOutage(route diagnostics.RouteID) {
	s.outage = 0
	s.routes = slices.DeleteFunc(s.routes, func(o routeOutage) bool { return o.route == route })
}

// OutageStart is [Window.RouteOutageStart] for a handler without routes.
func (w *Window) OutageStart(now, lastSuccess time.Time) time.Time {
	return w.RouteOutageStart(diagnostics.AnyRoute, now, lastSuccess)
}

// RouteOutageStart records a failed attempt in a route, and returns the time of the partition's
// first one since the route's last success, which is zero if this owner has seen none.
func (w *Window) RouteOutageStart(route diagnostics.RouteID, now, lastSuccess time.Time) time.Time {
	start := w.waitStarts.outageOf(route)
	if lastSuccess.After(time.Unix(*start, 0)) {
		*start = 0
	}
	return startWait(start, now)
}

// MismatchStart records an attempt for a record that does not fit the handler's type, and returns the
// time of the first one among the partition's unfinished records.
func (w *Window) MismatchStart(now time.Time) time.Time {
	w.lastMismatchAt = now
	return startWait(&w.waitStarts.mismatch, now)
}

// InheritsMismatch reports whether records were waiting for a deploy when this owner took over.
func (w *Window) InheritsMismatch() bool { return w.inheritsMismatch }

// startWait sets start to now if it is unset, or if the clock has been set back. It rounds up, so that no
// wait ends early.
func startWait(start *int64, now time.Time) time.Time {
	if rounded := max(now.Add(time.Second-1).Unix(), 1); *start == 0 || *start > rounded {
		*start = rounded
	}
	return time.Unix(*start, 0)
}

// expireMismatchStart ends the wait for a deploy in a partition that is too busy ever to be drained.
func (w *Window) expireMismatchStart(now time.Time) {
	if w.lastMismatchAt.IsZero() {
		w.lastMismatchAt = now
	}
	if now.Sub(w.lastMismatchAt) > mismatchExpiry {
		w.waitStarts.mismatch = 0
	}
}

func (w *Window) clearWaitStartsIfDrained() {
	if w.waitStarts.isZero() || len(w.unfinishedItems)+len(w.inheritedRecords) > 0 {
		return
	}
	if x := w.waitLog.index; x == nil || x.Checkpoint().Waiting == 0 {
		w.waitStarts = waitStarts{}
	}
}
