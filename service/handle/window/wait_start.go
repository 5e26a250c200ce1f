package window

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// mismatchExpiry is the time without a mismatch after which the next one starts a new wait. It exceeds the
// delay between the attempts of a record that waits for a deploy.
const mismatchExpiry = 15 * time.Minute

// outageStartField returns the field with the start of a route's outage, which it adds if necessary.
func (w *Window) outageStartField(route diagnostics.RouteID) *int64 {
	s := &w.waitStarts
	if route == diagnostics.AnyRoute {
		return &s.Outage
	}
	i := slices.IndexFunc(s.Routes, func(o handlercommit.RouteOutage) bool { return o.Route == uint32(route) })
	if i < 0 {
		i = len(s.Routes)
		s.Routes = append(s.Routes, handlercommit.RouteOutage{Route: uint32(route)})
	}
	return &s.Routes[i].Start
}

// clearOutageStart follows a success in a route.
func (w *Window) clearOutageStart(route diagnostics.RouteID) {
	s := &w.waitStarts
	s.Outage = 0
	s.Routes = slices.DeleteFunc(s.Routes, func(o handlercommit.RouteOutage) bool { return o.Route == uint32(route) })
}

// OutageStart records a failed attempt in a route, and returns the time of the partition's
// first one since the route's last success, which is zero if this owner has seen none.
func (w *Window) OutageStart(route diagnostics.RouteID, now, lastSuccess time.Time) time.Time {
	start := w.outageStartField(route)
	if lastSuccess.After(time.Unix(*start, 0)) {
		*start = 0
	}
	return startWait(start, now)
}

// MismatchStart records an attempt for a record that does not fit the handler's type, and returns the
// time of the first one among the partition's unfinished records.
func (w *Window) MismatchStart(now time.Time) time.Time {
	w.lastMismatchAt = now
	return startWait(&w.waitStarts.Mismatch, now)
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
		w.waitStarts.Mismatch = 0
	}
}

func (w *Window) clearWaitStartsIfDrained() {
	if w.waitStarts.IsZero() || len(w.unfinishedItems)+len(w.inheritedRecords) > 0 {
		return
	}
	if x := w.waitLog.index; x == nil || x.Checkpoint().Waiting == 0 {
		w.waitStarts = handlercommit.WaitStarts{}
	}
}
