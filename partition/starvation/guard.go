// Package starvation (engine internals) keeps a slow link from starving a partition whose next batch is large. A [pace.Pace] alone
// would: each small batch of another partition shortens its timeout again, so the large one never arrives.
//
// A partition is starved if it has records to fetch, but a response has none of them. While one is, each timeout
// doubles the minimum timeout of the following fetches, until that partition is served.
package starvation

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

// maxAbsences is the number of consecutive responses without the starved partition after which it is forgotten. It may
// be absent because it waits for a retry, or because it is no longer fetched.
const maxAbsences = 32

// A Guard applies that rule to the fetches from one broker, for one starved partition at a time. The zero value is
// ready to use. It is not safe for concurrent use.
type Guard struct {
	starved    partition.ID // zero if there is none
	absences   int
	minTimeout time.Duration

	// These describe the current response.
	firstStarved partition.ID
	isServed     bool // the starved partition is no longer starved
}

// Starved returns the partition that g protects, or the zero ID if there is none.
func (g *Guard) Starved() partition.ID { return g.starved }

// Timeout returns the timeout of the next fetch, given that of its pace.
func (g *Guard) Timeout(paced time.Duration) time.Duration { return max(paced, g.minTimeout) }

// TimedOut records that a fetch has timed out. first is the value from which the minimum timeout doubles.
func (g *Guard) TimedOut(first time.Duration) {
	if g.starved != (partition.ID{}) {
		g.minTimeout = min(max(2*g.minTimeout, first), pace.Longest)
	}
}

// Note records a partition of the current response. Call it in the order of the response.
func (g *Guard) Note(id partition.ID, isStarved bool) {
	if id == g.starved {
		g.absences = 0
		g.isServed = !isStarved
	}
	if isStarved && g.firstStarved == (partition.ID{}) {
		g.firstStarved = id
	}
}

// EndResponse follows the calls of Note for a response. took is the duration of its fetch.
func (g *Guard) EndResponse(took time.Duration) {
	g.absences++
	if g.starved == (partition.ID{}) || g.isServed || g.absences > maxAbsences {
		g.starved = g.firstStarved
		g.absences = 0
		g.minTimeout = min(g.minTimeout, 2*took)
	}
	g.firstStarved = partition.ID{}
	g.isServed = false
}
