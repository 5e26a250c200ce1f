package handle

import (
	"time"

	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// outageEvidence holds the results of one route, in any partition, that distinguish an outage from
// a bad record.
type outageEvidence struct {
	lastSuccessAt      time.Time
	lastRecoveryAt     time.Time // of a success after most of a record's attempts had failed
	lastFirstFailureAt time.Time // of a record's first attempt
}

func (e *outageEvidence) recordSuccess(now time.Time, isRecovery bool) {
	e.lastSuccessAt = now
	if isRecovery {
		e.lastRecoveryAt = now
	}
}

// worksSince reports whether a record has succeeded after t, and there is no sign of an outage that
// comes and goes. t has a precision of milliseconds.
func (e *outageEvidence) worksSince(t time.Time) bool {
	isRecent := func(event time.Time) bool { return event.Truncate(time.Millisecond).After(t) }
	unstable := isRecent(e.lastRecoveryAt) || e.lastFirstFailureAt.After(e.lastSuccessAt)
	return !unstable && isRecent(e.lastSuccessAt)
}

// evidenceByRoute keeps the successes of one route from hiding the outage of another.
type evidenceByRoute struct {
	anyRoute outageEvidence
	routes   map[diagnostics.RouteID]*outageEvidence
}

func (e *evidenceByRoute) of(id diagnostics.RouteID) *outageEvidence {
	if id == diagnostics.AnyRoute {
		return &e.anyRoute
	}
	if evidence := e.routes[id]; evidence != nil {
		return evidence
	}
	if e.routes == nil {
		e.routes = make(map[diagnostics.RouteID]*outageEvidence)
	}
	e.routes[id] = new(outageEvidence)
	return e.routes[id]
}
