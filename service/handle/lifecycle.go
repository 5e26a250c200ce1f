package handle

import (
	"fmt"
	"slices"
)

// A lifecycle is the state of one assignment of a partition. Its halves are independent, because a
// takeover may complete after the partition has been revoked. The zero value is the initial state.
// Change it only with setPhase and setOwnership.
type lifecycle struct {
	phase     phase
	ownership ownership
}

// A phase says how far the member has come in taking a partition over.
type phase uint8

const (
	awaitingRecords    phase = iota // there is nothing to handle yet
	replaying                       // paused until its wait log has been read
	reloading                       // a paused placeholder, which is replaced once the group's commit is known
	committingTakeover              // the commit that records the new owner is in flight
	running                         // handlers may start
)

// An ownership says how far the member has come in giving a partition up.
type ownership uint8

const (
	owned       ownership = iota
	draining              // no attempt starts, but jobs can be changed, and the partition may yet stay
	handingOver           // the last commit is near; the results of running attempts still count
	gone                  // nothing is committed any more
)

// transitions lists the legal changes of a lifecycle.
var transitions = []transition{
	{awaitingRecords, committingTakeover}, // the first record has arrived
	{awaitingRecords, replaying},          // the partition may have a wait log
	{awaitingRecords, reloading},          // the output of the previous assignment was discarded
	{replaying, committingTakeover},       // the wait log is open
	{replaying, awaitingRecords},          // there is no usable wait log
	{committingTakeover, running},         // the commit has returned, even if with an error

	{owned, draining},       // revoked
	{draining, owned},       // returned before its calls have ended
	{draining, handingOver}, // released
	{owned, handingOver},    // the consumer closes, or it is about to be dropped together with others
	{owned, gone},           // lost, rewound or failed
	{draining, gone},
	{handingOver, gone},

	// There may be several reasons at once to give a partition up.
	{handingOver, handingOver},
	{gone, gone},
}

type transition struct{ from, to any }

func (p phase) String() string {
	return [...]string{"awaitingRecords", "replaying", "reloading", "committingTakeover", "running"}[p]
}

func (o ownership) String() string { return [...]string{"owned", "draining", "handingOver", "gone"}[o] }

// isActive reports whether the lifecycle lets attempts start.
func (l lifecycle) isActive() bool { return l.phase == running && l.ownership == owned }

// isRestoring reports whether the partition's position is still unknown. Meanwhile it is paused, takes
// no records and has nothing to commit.
func (l lifecycle) isRestoring() bool { return l.phase == replaying || l.phase == reloading }

func (l lifecycle) isGone() bool { return l.ownership == gone }

// advance makes a transition. If that is illegal, it returns an error and leaves the state unchanged.
func advance[S phase | ownership](state *S, to S) error {
	if !slices.Contains(transitions, transition{*state, to}) {
		return fmt.Errorf("illegal transition from %v to %v", *state, to)
	}
	*state = to
	return nil
}

// setPhase changes the phase of a partition. The caller must hold the monitor.
func (m *member) setPhase(s *partitionState, to phase) {
	m.checkTransition(s, advance(&s.phase, to))
}

// setOwnership changes the ownership of a partition. The caller must hold the monitor.
func (m *member) setOwnership(s *partitionState, to ownership) {
	m.checkTransition(s, advance(&s.ownership, to))
}

// onIllegalTransition panics in this package's tests.
var onIllegalTransition = func(error) {}

// checkTransition handles the error of an illegal transition, which is a bug in this package. A panic
// would end the application, and ignoring it could stall the partition forever. So the member rejoins,
// which rebuilds all of its state from the group's commits.
func (m *member) checkTransition(s *partitionState, err error) {
	if err == nil {
		return
	}
	onIllegalTransition(err)
	m.cfg.Logger.Error("invalid partition state; rejoining the group", "group", m.cfg.Group, "topic", s.tp.Topic, "partition", s.tp.Partition, "error", err,
		"remedy", "report this bug in Samsa; the handlers continue from their commits, so some records may be handled again")
	m.abort(fmt.Errorf("%w: %w", errRejoin, err))
}
