// Package starvation keeps a slow link from starving a partition whose next batch is large. A [pace.Pace] alone
// would: each small batch of another partition shortens its timeout again, so the large one never arrives.
//
// A partition is starved if it has records to fetch, but a response has none of them. While one is, each timeout
// doubles the least timeout of the following fetches, until that partition is served.
package starvation

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

// firstTimeoutDivisor makes the least timeout begin far below the normal one, so that random loss has little effect.
const firstTimeoutDivisor = 8

// A Guard applies that rule to the fetches from one broker, for one starved partition at a time. The zero value is
// ready to use. It is not safe for concurrent use.
type Guard struct {
	starved    partition.ID // zero if there is none
	next       partition.ID // the value of starved after the current response
	minTimeout time.Duration
}

// Timeout returns the timeout of the next fetch, given that of its pace.
func (g *Guard) Timeout(paced time.Duration) time.Duration { return max(paced, g.minTimeout) }

// TimedOut records that a fetch has timed out. normal is the timeout on a healthy link.
func (g *Guard) TimedOut(normal time.Duration) {
	if g.starved != (partition.ID{}) {
		g.minTimeout = min(max(2*g.minTimeout, normal/firstTimeoutDivisor), pace.Longest)
	}
}

// NoteStarved records a starved partition of the current response. Call it in the order of the response.
func (g *Guard) NoteStarved(id partition.ID) {
	if g.next == (partition.ID{}) || id == g.starved {
		g.next = id
	}
}

// EndResponse follows the calls of NoteStarved for a response, if any. took is the duration of its fetch.
func (g *Guard) EndResponse(took time.Duration) {
	if g.next != g.starved || g.next == (partition.ID{}) {
		g.minTimeout = min(g.minTimeout, 2*took)
	}
	g.starved = g.next
	g.next = partition.ID{}
}
