package group

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// A SessionInput is an event for a [Session]. It is one of Tick, Answered, Unanswered, Revoked,
// Subscribe and Quit.
type SessionInput interface{ sessionInput() }

type (
	// Tick makes a Session or a Coordinator check its deadlines. Only the coordinator uses Heard:
	// it has been given every heartbeat that arrived before that time. Later ones may be queued
	// behind a slow disk, which must not make their members time out. A zero Heard means now.
	Tick struct{ Heard time.Time }

	// Answered carries the response to the request with the given Sequence.
	Answered struct {
		Sequence int64
		Response HeartbeatResponse
	}

	// Unanswered reports that the request with the given Sequence failed. The coordinator may or
	// may not have received it.
	Unanswered struct{ Sequence int64 }

	// Revoked reports that a revocation requested by a SessionOutput is complete: no record of the
	// partitions is being processed, and the processed ones have been committed.
	Revoked struct{ Partitions []partition.ID }

	// Subscribe replaces the member's subscription.
	Subscribe struct{ Topics []string }

	// Quit reports that the member has released all its partitions and wants to leave the group.
	Quit struct{}
)

func (Tick) sessionInput()       {}
func (Answered) sessionInput()   {}
func (Unanswered) sessionInput() {}
func (Revoked) sessionInput()    {}
func (Subscribe) sessionInput()  {}
func (Quit) sessionInput()       {}

// A SessionOutput lists the actions that the caller of [Session.Step] must perform, in field order.
// The zero SessionOutput requires no action.
type SessionOutput struct {
	// Lost lists partitions that may already belong to other members. Stop delivering them
	// immediately, and commit nothing for them. A loss always covers all held partitions, including
	// those being revoked.
	Lost []partition.ID

	// Revoke lists partitions to release. Stop delivering them, finish and commit the delivered
	// records, and then report Revoked. If that takes longer than the rebalance timeout, the member
	// loses all its partitions.
	Revoke []partition.ID

	// Assigned lists newly assigned partitions. The group's commits for them are the final commits
	// of their previous owners.
	Assigned []partition.ID

	// Send is a request for the coordinator. There is no need to wait for an earlier request that
	// is still in flight, because its response will be ignored.
	Send *HeartbeatRequest

	// Late is nonzero if the previous request timed out. It is the timeout of the next request.
	Late time.Duration

	// Left means that the member has left the group and the session has ended.
	Left bool

	// Fatal is an error code that retrying cannot fix. If it is set, the session has ended.
	Fatal partition.Code

	// Wake is the latest time for the next Tick, or zero if none is needed.
	Wake time.Time
}
