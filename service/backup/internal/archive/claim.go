package archive

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// restartTerms is how many terms another cluster waits for an owner that may be restarting.
	restartTerms = 3
	// contestedFor is how long a lease stays contested after its last change.
	contestedFor = time.Hour
)

// An Action is the next step of a [Claim].
type Action int

// The last three actions come with a lease to create. Whether or not that succeeds, another step follows.
const (
	Proceed        Action = iota // the cluster may write the archive
	Wait                         // for the response to a challenge
	Yield                        // the owner is running
	Renew                        // update the lease's writers, or respond to a challenge
	ChallengeOwner               // ask whether the owner is running
	Expire                       // the owner has not responded
)

// A Claim decides whether a process may write an archive.
type Claim struct {
	Writer uint64 // 0 for a process that only needs the archive to be available, and responds to no challenge
	Term   time.Duration

	Self         Instance
	RegisteredAt log.Offset       // the metadata offset of Self.Incarnation
	Predecessors []partition.UUID // see [partition.Image]
	Fenced       []partition.UUID // the incarnations of the fenced brokers

	seen         uint64 // the number of the lease in the last step
	seenAt       time.Time
	challenge    uint64         // a renewal after this lease shows that the owner is another instance; 0 if none does
	challengedAs partition.UUID // Self.Incarnation at that time
}

// HasID reports whether the ID is the cluster's, or was before a recovery from a lost quorum.
func (c *Claim) HasID(id partition.UUID) bool {
	return id == c.Self.Cluster || slices.Contains(c.Predecessors, id)
}

// Holds reports whether l is the writer's lease, and needs no renewal. Unlike Step, it accepts an outdated Self
// and Fenced.
func (c *Claim) Holds(now time.Time, l Lease) bool {
	return c.Writer != 0 && l.Number == c.seen && c.isCurrent(l) && !c.contestIsOver(now, l) && slices.Equal(l.Writers, c.wantedWriters(l))
}

// wantedWriters returns the writers that the cluster's current lease should list. It adds the claim's own if
// there is space. It omits those of fenced brokers, which may never return to release the lease, unless that
// would release it. A fenced writer that still runs computes the same list, so it does not undo its removal.
func (c *Claim) wantedWriters(l Lease) []uint64 {
	writers := l.Writers
	if !slices.Contains(writers, c.Writer) {
		writers = slices.Concat([]uint64{c.Writer}, writers)
	}
	if live := slices.DeleteFunc(slices.Clone(writers), c.isFenced); len(live) > 0 {
		writers = live
	}
	return writers[max(len(writers)-maxWriters, 0):]
}

func (c *Claim) isFenced(writer uint64) bool {
	return slices.ContainsFunc(c.Fenced, func(incarnation partition.UUID) bool { return EmbeddedWriter(incarnation, writer) == writer })
}

func (c *Claim) isCurrent(l Lease) bool {
	return l.Owner.Cluster == c.Self.Cluster && l.Owner.Incarnation == c.Self.Incarnation && l.Challenge == NoChallenge
}

func (c *Claim) contestIsOver(now time.Time, l Lease) bool {
	return l.Contested && now.Sub(c.seenAt) >= contestedFor
}

// Step returns the next action for the newest lease. Self and Fenced must have been confirmed with the
// controller after l was read. A renewal is therefore at least as recent as the challenge before it, and a
// writer whose cluster is gone renews nothing.
func (c *Claim) Step(now time.Time, l Lease) (Action, Lease) {
	if l.Number != c.seen {
		c.seen, c.seenAt = l.Number, now
	}
	if !c.isAvailable(l) {
		return c.contend(now, l)
	}
	c.challenge = 0
	if c.Writer == 0 || c.Holds(now, l) {
		return Proceed, Lease{}
	}
	next := Lease{Number: l.Number + 1, Owner: c.Self, Renewal: l.Number + 1, Term: c.Term, Writers: []uint64{c.Writer}}
	next.Contested = l.Challenge == ByOtherCluster || l.Contested && !c.contestIsOver(now, l)
	// Any other renewal drops the other writers, which may have crashed. Those that run add themselves again.
	if c.isCurrent(l) && len(l.Writers) > 0 && !c.contestIsOver(now, l) {
		next.Writers, next.Term = c.wantedWriters(l), max(c.Term, l.Term)
	}
	return Renew, next
}

// isAvailable reports whether the cluster can have the lease without a challenge.
func (c *Claim) isAvailable(l Lease) bool {
	released := len(l.Writers) == 0
	switch {
	case !c.HasID(l.Owner.Cluster):
		return released && !l.Contested && l.Challenge == NoChallenge
	case l.Owner.Incarnation == c.Self.Incarnation, slices.Contains(l.Writers, c.Writer):
		return true
	case c.Self.Directory != 0 && l.Owner.Directory == c.Self.Directory:
		return true // the directory's lock shows that the earlier process has ended
	}
	return released && c.RegisteredAt > l.Owner.Offset // otherwise its metadata does not continue the owner's
}

func (c *Claim) contend(now time.Time, l Lease) (Action, Lease) {
	kind := ByOtherCluster
	if c.HasID(l.Owner.Cluster) {
		kind = BySameCluster
	}
	// If a broker has restarted since the challenge, the response may be from this cluster itself.
	if c.challenge != 0 && l.Renewal > c.challenge && (kind == ByOtherCluster || c.challengedAs == c.Self.Incarnation) {
		return Yield, Lease{}
	}
	switch {
	case l.Challenge < kind:
		l.Number, l.Challenge, l.Contested = l.Number+1, kind, l.Contested || l.Challenge == ByOtherCluster
		return ChallengeOwner, l
	case now.Sub(c.seenAt) < c.Timeout(l):
		if kind == ByOtherCluster { // any renewal is proof, whoever has asked for it
			c.challenge = l.Number
		}
		return Wait, Lease{}
	case kind == BySameCluster: // the lease stays closed to other clusters if a writer is about to renew it
		next := Lease{Number: l.Number + 1, Owner: c.Self, Renewal: l.Number + 1, Term: c.Term, Contested: l.Contested}
		if c.Writer != 0 {
			next.Writers = []uint64{c.Writer}
		}
		return Expire, next
	}
	return Expire, Lease{Number: l.Number + 1, Owner: l.Owner, Renewal: l.Renewal, Term: l.Term}
}

// Timeout returns how long the cluster waits for the response to a challenge.
func (c *Claim) Timeout(l Lease) time.Duration {
	if !c.HasID(l.Owner.Cluster) && (l.Contested || l.Challenge == BySameCluster) {
		return restartTerms * l.Term
	}
	return l.Term
}

// Created records that this process has created the lease that Step returned.
func (c *Claim) Created(l Lease) {
	if l.Challenge != NoChallenge {
		c.challenge, c.challengedAs = l.Number, c.Self.Incarnation
	}
}

// Without returns the successor of l in which a writer has stopped, or false if l does not list the writer.
func (l Lease) Without(writer uint64) (Lease, bool) {
	i := slices.Index(l.Writers, writer)
	if i < 0 {
		return Lease{}, false
	}
	l.Number, l.Writers = l.Number+1, slices.Concat(l.Writers[:i], l.Writers[i+1:])
	l.Contested = l.Contested || l.Challenge == ByOtherCluster
	return l, true
}
