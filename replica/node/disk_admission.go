package node

import (
	"fmt"
	"math"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/local"
)

// New work is refused before the space is gone that handlers need to finish old work. As a disk fills up, a
// leader refuses these batches, in this order:
//
//	new work                              when the handlers' space is reached, which is the margin of log.Space
//	the waiting jobs of handlers          after an eighth of that space, if the wait topics have an eighth
//	queries for the status of jobs        after an eighth too, if the topics of the schedulers have an eighth
//	output for a scheduler or a process,  after half, if its queue has a quarter, because its reader must write too
//	and commands that end jobs
//	all of these, in any case             after seven eighths, so that schedulers can deliver their due jobs
//	other output, state, due jobs         when the space that is kept free is reached
//	large batches in cron topics          after a sixteenth of that space
//	dead letters                          after an eighth
//	commits, slots, tombstones of jobs    after a quarter
//	transaction markers                   after half

const (
	// maxSlotBatchBytes exceeds the batch of a slot with the longest schedule and job name.
	maxSlotBatchBytes = 4 << 10

	// ampleSpaceBytes allows larger transactions than any handler makes.
	ampleSpaceBytes = 1 << 30
)

// keepSpaceForHandlers sets the margin of the broker's logs. Its directory must exist.
func (n *Node) keepSpaceForHandlers() {
	capacity := int64(math.MaxInt64)
	if disk, ok := n.cfg.FS.(vfs.CapacityReporter); ok {
		if total, err := disk.Capacity(n.cfg.Dir); err == nil {
			capacity = total
		}
	}
	n.handlerSpaceBytes = limits.HandlerSpace(n.keptFreeBytes, capacity)
	n.diskSpace.SetMargin(n.handlerSpaceBytes)
}

// usesReservedSpace reports whether a topic's batches may use a quarter of the space that is kept free.
func usesReservedSpace(t *partition.TopicConfig) bool {
	switch _, role := topics.ParseName(t.Name); role { // after a restart, t has only the fields of a label
	case topics.Wait: // a tombstone there takes over a partition, or finishes a job
		return true
	case topics.DeadLetters: // a record that cannot become one holds the commit
		return true
	case topics.JobTable: // a scheduler takes over with a tombstone, before it can delete applied commands
		return true
	case topics.Cron: // the job may be the one that deletes files
		return true
	default: // retention stops at an open transaction, so its coordinator must be able to store the verdict
		return t.Name == control.OffsetsTopic
	}
}

// ClaimSpace applies the limits above to b, the batch of p.
func (h replicaCallbacks) ClaimSpace(p *local.Producer, b log.Batch) (claimed int, _ error) {
	r := h.replica
	if r.Topic.Name == control.OffsetsTopic {
		return 0, r.checkMemoryForCommit(b)
	}
	_, role := topics.ParseName(r.Topic.Name)
	isOutput := b.Transactional() && !p.NewWork
	var err error
	switch {
	case role == topics.Wait:
		if err = r.checkReservedSpace(b, 16); err == nil { // another program may have filled the disk
			claimed, err = r.claimHandlerSpace(p, b, 8)
			if err != nil && r.hasUnusedShare(b, isWaitTopic, 8) {
				err = nil // the output of later jobs may have taken the space, and they are kept until this one is stored
			}
		}
	case role == topics.DeadLetters:
		err = r.checkReservedSpace(b, 8)
	case role == topics.Cron && len(b) > maxSlotBatchBytes:
		err = r.checkReservedSpace(b, 16)
	case role == topics.JobTable:
		claimed, err = r.claimSpace(p, b, -r.env.handlerSpaceBytes)
	case role == topics.JobCommands && p.Purpose == partition.ForJobQuery:
		claimed, err = r.claimHandlerSpace(p, b, 8)
		if err != nil && r.hasUnusedShare(b, isSchedulerTopic, 8) {
			err = nil // the output of handlers may have taken the space
		}
	case role == topics.JobCommands && (isOutput || p.Purpose == partition.ForJobEnd), role == topics.Inbox && isOutput:
		claimed, err = r.claimHandlerSpace(p, b, 2)
		if err != nil && r.hasUnusedShare(b, r.isInSameQueue, 4) {
			err = nil // delivered jobs may have taken the space, and must pass through this topic to free it
		}
	case !receivesNewWork(role) || isOutput:
	case r.env.fullFollower(r.ID) != partition.NoBroker:
		err = local.ErrFollowerFull
	default:
		claimed, err = r.claimSpace(p, b, 0)
	}
	if err != nil && r.onlyDeletesOrMarks(b, role) {
		return 0, nil
	}
	return claimed, err
}

// ReleaseSpace ends a claim of ClaimSpace.
func (h replicaCallbacks) ReleaseSpace(claimed int) {
	h.replica.env.membership.diskSpace.Release(claimed)
}

// receivesNewWork reports whether applications and operators send work to topics with this role.
func receivesNewWork(role topics.Role) bool {
	return role == topics.Application || role == topics.JobCommands || role == topics.Inbox || role == topics.Requeue
}

func (r *Replica) claimSpace(p *local.Producer, b log.Batch, leave int64) (claimed int, _ error) {
	if p.Buffered { // logs buffer only while space is plentiful, and this append must not call the disk
		return 0, nil
	}
	if err := r.env.membership.diskSpace.Claim(len(b), leave); err != nil {
		return 0, err
	}
	return len(b), nil
}

// claimHandlerSpace lets b use 1/parts of the handlers' space, here and on the followers that the partition needs.
func (r *Replica) claimHandlerSpace(p *local.Producer, b log.Batch, parts int64) (claimed int, _ error) {
	usable := r.env.usableWhenFollowerFilled(r.ID)
	claimed, err := r.claimSpace(p, b, usable-r.env.handlerSpaceBytes/parts)
	if err != nil && usable > 0 {
		err = local.ErrFollowerFull
	}
	return claimed, err
}

// hasUnusedShare reports whether b may pass although claimHandlerSpace has just refused it, because the matching topics
// have less than 1/parts of the handlers' space. It relies on the disk query of that call.
//
// The shares of several queues can add up to the whole space, so none includes the last eighth. A scheduler frees
// its table only by delivering jobs, and needs that space to do so.
func (r *Replica) hasUnusedShare(b log.Batch, matches func(topic string) bool, parts int64) bool {
	space := r.env.handlerSpaceBytes
	left := r.env.membership.diskSpace.Surplus() - int64(len(b))
	return left >= space/8 && r.env.undeletedBytes(matches) < space/parts
}

// isInSameQueue reports whether a topic is that of r, or the job table to which a scheduler moves the records of r.
func (r *Replica) isInSameQueue(topic string) bool {
	if owner, role := topics.ParseName(topic); role == topics.JobTable {
		return topics.JobCommandTopic(owner) == r.Topic.Name
	}
	return topic == r.Topic.Name
}

func isWaitTopic(name string) bool {
	_, role := topics.ParseName(name)
	return role == topics.Wait
}

func isSchedulerTopic(name string) bool {
	_, role := topics.ParseName(name)
	return role == topics.JobCommands || role == topics.JobTable
}

// undeletedBytes returns the size of the records that this broker has in the matching topics.
func (s *replicaEnv) undeletedBytes(matches func(topic string) bool) (total int64) {
	for _, r := range s.membership.localReplicas() {
		if matches(r.Topic.Name) {
			size, _ := r.undeletedSize() // 0 if the log is damaged or closed
			total += size
		}
	}
	return total
}

// undeletedSize avoids the read that locates the log start if only compaction deletes the topic's records.
func (r *Replica) undeletedSize() (int64, error) {
	if _, role := topics.ParseName(r.Topic.Name); role == topics.Wait || role == topics.JobTable {
		return r.Log.Size()
	}
	return r.Log.SizeFrom(r.Log.Start())
}

// usableWhenFollowerFilled returns the space for new work that this broker had when it first used the
// handlers' space of a full follower, or 0 if the partition needs none. The follower's free space is unknown, but
// both disks fill at about the same rate from then on.
func (s *replicaEnv) usableWhenFollowerFilled(id partition.ID) int64 {
	if s.fullFollower(id) == partition.NoBroker {
		return 0
	}
	if s.usableAtFullFollower.Load() == 0 {
		usable, _ := s.membership.diskSpace.Usable()
		s.usableAtFullFollower.CompareAndSwap(0, max(usable, 0))
	}
	return s.usableAtFullFollower.Load()
}

// checkReservedSpace returns an error if b would use more than 1/parts of the space that is kept free. It
// queries the disk.
func (r *Replica) checkReservedSpace(b log.Batch, parts int64) error {
	cfg := r.env.cfg
	disk, ok := cfg.FS.(log.Roomer)
	if !ok {
		return nil
	}
	kept := r.env.keptFreeBytes
	want := kept - kept/parts + int64(len(b))
	free, err := r.env.removals.MakeRoom(disk, cfg.Dir, want)
	if err == nil && free < want {
		return &log.FullError{Dir: cfg.Dir, Room: free, Reserve: kept}
	}
	return nil // the log handles a disk that cannot report its free space
}

// mayCheckReservedSpace reports whether ClaimSpace may query the disk even for a buffered append.
func (r *Replica) mayCheckReservedSpace(b log.Batch) bool {
	_, role := topics.ParseName(r.Topic.Name)
	return role == topics.Wait || role == topics.DeadLetters || role == topics.Cron && len(b) > maxSlotBatchBytes
}

// onlyDeletesOrMarks reports whether b has only tombstones, in a topic where those are not work. They free
// space there, or mark the takeover of a state or a scheduler.
func (r *Replica) onlyDeletesOrMarks(b log.Batch, role topics.Role) bool {
	if topic, _ := r.env.TopicByID(r.ID.Topic); role == topics.Application && !topic.Config.Compact {
		return false
	}
	for rec, err := range b.Records() {
		if err != nil || rec.Value != nil {
			return false
		}
	}
	return true
}

// fullFollower returns a follower with a full disk that a partition needs for its MinISR, or NoBroker. New
// work would take the handlers' space there, because a follower cannot refuse it.
func (c *sharedNodeState) fullFollower(id partition.ID) partition.BrokerID {
	if !c.hasFullBroker.Load() {
		return partition.NoBroker
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	state, ok := c.table.Partition(id)
	if !ok {
		return partition.NoBroker
	}
	full := slices.DeleteFunc(slices.Clone(state.ISR), func(member partition.BrokerID) bool {
		b, _ := c.table.Broker(member)
		return member == c.self || !b.Full
	})
	if len(full) == 0 || len(state.ISR)-len(full) >= c.table.MinISR(id) {
		return partition.NoBroker
	}
	return full[0]
}

// transactionBytes returns the [partition.ProduceResponse.TransactionBytes]. The full broker may be a follower.
func (n *Node) transactionBytes() int64 {
	space := n.diskSpace.Surplus()
	if n.diskSpace.InMargin() || n.hasFullBroker.Load() {
		space = min(space, n.handlerSpaceBytes/2)
	}
	if space >= ampleSpaceBytes {
		return 0
	}
	return limits.TransactionBytes(space)
}

// explainFullDisk returns the [partition.ProduceResponse.Reason] for a partition.
func (n *Node) explainFullDisk(id partition.ID) string {
	if reason := n.holds.explain(); reason != "" {
		return reason
	}
	if follower := n.fullFollower(id); follower != partition.NoBroker {
		return fmt.Sprintf("the partition needs broker %d for its MinISR, whose disk is full or unresponsive", follower)
	}
	return ""
}
