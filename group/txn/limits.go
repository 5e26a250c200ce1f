package txn

import (
	"time"

	"github.com/samsalog/samsa/partition/limits"
)

// Near a limit, an ID may expire once it has been unused for one of these periods plus its transaction timeout.
const (
	// MinRandomNameExpiry applies to generated IDs.
	MinRandomNameExpiry = time.Minute

	// minSingleUseNameExpiry applies to named IDs that seem to be used only once, like Flink's ID per checkpoint.
	minSingleUseNameExpiry = time.Hour
)

// These are estimates of a participant's memory. A group's covers the coordinator that its marker may create.
const (
	partitionParticipantBytes = 128
	groupParticipantBytes     = 2 << 10
)

func (p Participant) memoryBytes() int {
	if p.Group != "" {
		return groupParticipantBytes
	}
	return partitionParticipantBytes
}

// Usage returns the transactional ID's share of the limits.
func (c *Coordinator) Usage() limits.Amounts {
	if c.Gone() {
		return limits.Amounts{}
	}
	return c.usageWith(c.client, c.participantBytes)
}

func (c *Coordinator) limitKind() limits.Kind {
	if IsRandomName(c.name) {
		return limits.Transactions
	}
	return limits.TransactionalIDs
}

func (c *Coordinator) usageWith(client string, participantBytes int) (u limits.Amounts) {
	kind := c.limitKind()
	u[kind] = 1 + kind.Weight(len(c.name)+len(client))
	u[limits.Transactions] += limits.Transactions.Weight(participantBytes)
	return u
}

// Growth returns the usage that the message of a [Request] can add, and the priority of its sender.
func (c *Coordinator) Growth(message any) (growth limits.Amounts, priority limits.Priority) {
	home := c.home
	switch r := message.(type) {
	case InitRequest:
		if c.Gone() {
			growth, home = c.usageWith(r.Client, 0), r.Home
		}
		if r.Previous != (Identity{}) { // its ID may have expired to make space for another client's
			priority = limits.Established
		}
	case JoinRequest:
		if r.Add {
			growth = c.growthBy(r.Producer, r.Participants)
		}
		priority = limits.Established
	case EndRequest:
		growth, priority = c.growthBy(r.Producer, r.Unjoined), limits.Established
	}
	if home.isEmbedded() {
		priority = limits.Host
	}
	return growth, priority
}

// growthBy returns the usage that participants add to the transaction of an identity.
func (c *Coordinator) growthBy(id Identity, participants []Participant) (growth limits.Amounts) {
	bytes := c.participantBytes
	for _, p := range participants {
		if id == c.producer && !c.isParticipant[p] {
			bytes += p.memoryBytes()
		}
	}
	growth[limits.Transactions] = limits.Transactions.Weight(bytes) - limits.Transactions.Weight(c.participantBytes)
	return growth
}

// MayExpireEarly reports whether the ID counts towards kind and is dispensable, and how long it has been unused.
// The timeout is added because a transaction is unknown to the coordinator until its first write.
func (c *Coordinator) MayExpireEarly(now time.Time, kind limits.Kind) (unused time.Duration, ok bool) {
	if c.phase != Idle || c.limitKind() != kind {
		return 0, false
	}
	period, least := RandomNameExpiry, MinRandomNameExpiry
	if !IsRandomName(c.name) {
		if !c.isSingleUse() {
			return 0, false
		}
		period, least = NameExpiry, minSingleUseNameExpiry
	}
	unused = period - c.expiresAt.Sub(now)
	return unused, unused >= least+c.timeout()
}

// isSingleUse reports whether a remote client has had at most one transaction, and there is no former owner to fence.
func (c *Coordinator) isSingleUse() bool {
	firstOwner := c.producer.Epoch == 0 || c.producer.Epoch == 1 && c.previous != Identity{}
	return c.serial <= 1 && firstOwner && !c.home.isEmbedded()
}

// ExpireEarly makes the next Tick delete an ID that [Coordinator.MayExpireEarly].
func (c *Coordinator) ExpireEarly(now time.Time) { c.expiresAt = now }
