package member

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
)

// A Member is the membership state of one incarnation of a broker.
//
// A method that returns changed reports whether the heartbeat in flight has become out of date. If
// so, the caller cancels it and sends the next one immediately. A Member is not safe for concurrent
// use.
type Member struct {
	self             partition.BrokerID
	diskFullCooldown time.Duration // how long after the last failed write the disk still counts as full
	epoch            partition.BrokerEpoch
	stopping         bool
	diskStalled      bool
	diskFull         bool
	needed           bool      // see SetNeeded
	lastDiskFullAt   time.Time // when a write last failed because the disk was full

	duplicateIDSince    time.Time // when the controller first rejected the broker ID as a duplicate; zero if it has not
	duplicateIDReported bool      // the duplicate ID has been reported

	discardRequestsInFlight map[partition.ID]bool // replicas with a Discard request in flight
	discardRequestsToRetry  map[partition.ID]bool // replicas whose Discard request failed and must be resent
}

// New returns an unregistered member. fullCooldown is how long a full disk must go without a failed
// write before it can be reported as usable again.
func New(self partition.BrokerID, fullCooldown time.Duration) *Member {
	return &Member{self: self, diskFullCooldown: fullCooldown, discardRequestsInFlight: make(map[partition.ID]bool), discardRequestsToRetry: make(map[partition.ID]bool)}
}

// Epoch returns the broker epoch of this incarnation, or 0 while it is not registered.
func (m *Member) Epoch() partition.BrokerEpoch { return m.epoch }

// Register records the broker epoch that the controller has assigned.
func (m *Member) Register(epoch partition.BrokerEpoch) {
	m.epoch, m.duplicateIDSince, m.duplicateIDReported = epoch, time.Time{}, false
}

// Refused handles a rejected registration. It returns true, once, when the caller should warn that
// another live broker has this broker's ID. It waits for two session timeouts first, because the
// controller may consider a dead broker alive for that long.
func (m *Member) Refused(now time.Time, code partition.Code, session time.Duration) (warn bool) {
	if code != partition.DuplicateBroker {
		return false
	}
	if m.duplicateIDSince.IsZero() {
		m.duplicateIDSince = now
	}
	warn = !m.duplicateIDReported && now.Sub(m.duplicateIDSince) >= 2*session
	m.duplicateIDReported = m.duplicateIDReported || warn
	return warn
}

// Duplicate reports whether the controller refuses to register this broker, because another live
// broker has its ID.
func (m *Member) Duplicate() bool { return !m.duplicateIDSince.IsZero() }

// Heartbeat returns the next heartbeat of a broker that has applied the metadata up to an offset.
func (m *Member) Heartbeat(applied log.Offset) control.HeartbeatRequest {
	return control.HeartbeatRequest{
		Level: partition.NewestLevel, Broker: m.self, Epoch: m.epoch, Applied: applied,
		WantStop: m.stopping, Full: m.diskFull && !m.needed || m.diskStalled,
	}
}

// Leave returns the final heartbeat of a broker whose disk has failed. It asks to be fenced, so
// that other brokers take over its partitions immediately.
func (m *Member) Leave(applied log.Offset) control.HeartbeatRequest {
	req := m.Heartbeat(applied)
	req.WantStop, req.Full, req.WantFence = false, false, true
	return req
}

// A NextRequestTiming says when a broker sends its next request to the controller.
type NextRequestTiming uint8

// Pause is how long a broker waits before it retries a rejected request.
const Pause = 20 * time.Millisecond

// The times at which a broker may send its next request to the controller.
const (
	AtOnce           NextRequestTiming = iota
	OnMetadataChange                   // when the metadata changes, or after Pause
	Later                              // after Pause
	Superseded                         // never, because another process has registered with this broker's ID
)

// Answered handles a heartbeat response and returns when to send the next request.
func (m *Member) Answered(resp control.HeartbeatResponse) NextRequestTiming {
	switch {
	case resp.Code == partition.StaleBroker:
		return Superseded
	case resp.Code == partition.UnknownBroker:
		m.epoch = 0 // the broker must register again
		return AtOnce
	case resp.Code != partition.OK:
		return Later
	case resp.Fenced:
		return OnMetadataChange // the unfencing arrives as a metadata record
	default:
		return AtOnce // the controller has already delayed the response by the heartbeat interval
	}
}

// Stop makes the following heartbeats request a controlled shutdown.
func (m *Member) Stop() { m.stopping = true }

// Stall sets whether the disk is unresponsive. Heartbeats report an unresponsive disk as full.
func (m *Member) Stall(on bool) { m.diskStalled = on }

// MarkDiskFull records that a write, or the creation of a replica, failed because the disk is full.
func (m *Member) MarkDiskFull(now time.Time) (changed bool) {
	changed = !m.diskFull
	m.diskFull, m.lastDiskFullAt = true, now
	return changed
}

// DiskFull reports whether the disk is marked full.
func (m *Member) DiskFull() bool { return m.diskFull }

// SetNeeded sets whether a partition is below its MinISR without this broker. Heartbeats then omit the full
// mark, because a full broker may not join an ISR, and deleting records needs MinISR too.
func (m *Member) SetNeeded(needed bool) (changed bool) {
	changed = needed != m.needed
	m.needed = needed
	return changed
}

// DiskFullCooldownElapsed reports whether the disk is marked full but no write has failed for the cooldown
// period. The cooldown keeps a few freed bytes from moving leadership back and forth.
func (m *Member) DiskFullCooldownElapsed(now time.Time) bool {
	return m.diskFull && now.Sub(m.lastDiskFullAt) >= m.diskFullCooldown
}

// ClearDiskFull is called when the disk has ample free space. It clears the full mark if
// [Member.DiskFullCooldownElapsed] is true.
func (m *Member) ClearDiskFull(now time.Time) (changed bool) {
	changed = m.DiskFullCooldownElapsed(now)
	if changed {
		m.diskFull, m.needed = false, false
	}
	return changed
}

// Discard returns the request that asks the controller to let a damaged replica be rebuilt, or
// false if one is already in flight. The decision arrives through the metadata. lastRoleEpoch is
// the latest epoch in which the replica was leader or follower.
func (m *Member) Discard(id partition.ID, lastRoleEpoch log.Epoch) (replica.Discard, bool) {
	if m.discardRequestsInFlight[id] {
		return replica.Discard{}, false
	}
	m.discardRequestsInFlight[id] = true
	return replica.Discard{From: m.self, BrokerEpoch: m.epoch, ID: id, Epoch: lastRoleEpoch}, true
}

// Discarded records that a Discard request has finished. A failed one is queued for
// [Member.TakeDiscardRetries].
func (m *Member) Discarded(id partition.ID, failed bool) {
	delete(m.discardRequestsInFlight, id)
	if failed {
		m.discardRequestsToRetry[id] = true
	}
}

// TakeDiscardRetries returns and clears the partitions whose Discard request must be resent.
func (m *Member) TakeDiscardRetries() []partition.ID {
	if len(m.discardRequestsToRetry) == 0 {
		return nil
	}
	ids := slices.SortedFunc(maps.Keys(m.discardRequestsToRetry), partition.ID.Compare)
	clear(m.discardRequestsToRetry)
	return ids
}
