package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/member"
	"github.com/samsalog/samsa/replica/internal/roles"
)

// metadataWaitTimeout is how long a request waits for the process to catch up with its sender's
// metadata.
const metadataWaitTimeout = 100 * time.Millisecond

// Apply implements [quorum.Host]. It applies one committed entry to the metadata table.
func (p *brokerProcess) Apply(index log.Offset, data []byte) {
	if p.dead {
		return
	}
	if index != p.lastAppliedIndex+1 {
		p.w.reportViolation("I30", "broker %d applies entry %d after %d", p.id, index, p.lastAppliedIndex)
	}
	p.lastAppliedIndex = index
	p.w.checker.onEntryCommitted(p, index, data)
	if len(data) == 0 {
		return
	}
	records, err := partition.DecodeRecords(data)
	if err != nil {
		p.w.reportViolation("I31", "entry %d: %v", index, err)
		return
	}
	changes := p.metadata.Apply(index, records)
	p.hasFullBroker = p.diskGate.MetadataChanged(p.metadata)
	p.updateAddressBook()
	p.w.checker.checkMetadataHash(p)
	out := p.controller.Step(p.w.clock(), control.Applied{Offset: index, Changes: changes})
	p.dirtyPartitions.Applied(changes)
	if member.ShutdownPending(p.metadata) {
		p.heartbeatNow()
	}
	p.scheduleRoleUpdate()
	p.links.onMetadataChange()
	p.applyControllerOutput(out)
}

// Snapshot implements [quorum.Host].
func (p *brokerProcess) Snapshot() ([]byte, error) {
	if p.dead {
		return nil, errKilled
	}
	return p.metadata.Snapshot(), nil
}

// Restore implements [quorum.Host]. It replaces the metadata table with a snapshot.
func (p *brokerProcess) Restore(index log.Offset, state []byte) error {
	if p.dead {
		return nil
	}
	table, err := partition.DecodeSnapshot(state)
	if err != nil {
		return err
	}
	if index < p.lastAppliedIndex {
		p.w.reportViolation("I30", "broker %d goes back from entry %d to a snapshot of entry %d", p.id, p.lastAppliedIndex, index)
	}
	p.w.checker.checkRestoredSnapshot(p, index, table)
	*p.metadata = *table // update in place, because the controller shares the pointer
	p.hasFullBroker = p.diskGate.MetadataChanged(p.metadata)
	p.updateAddressBook()
	p.lastAppliedIndex = index
	copies := p.dir.IDs()
	for _, c := range p.replicas {
		copies = append(copies, c.ID)
	}
	p.dirtyPartitions.Restored(copies)
	p.scheduleRoleUpdate()
	p.links.onMetadataChange()
	return nil
}

// RestoreOwn implements [quorum.Host]. It differs from Restore only for the snapshots of old releases, which
// the simulator does not have.
func (p *brokerProcess) RestoreOwn(index log.Offset, state []byte) error {
	return p.Restore(index, state)
}

// TracksDeletions implements [quorum.Host].
func (p *brokerProcess) TracksDeletions() bool { return !p.dead && p.metadata.TracksDeletions() }

// reconcileAllReplicas schedules a role update for all replicas.
func (p *brokerProcess) reconcileAllReplicas() {
	p.dirtyPartitions.MarkAll()
	p.scheduleRoleUpdate()
}

// scheduleRoleUpdate schedules updateRoles after a random delay, unless it is already scheduled,
// and wakes the metadata waiters.
func (p *brokerProcess) scheduleRoleUpdate() {
	if !p.roleUpdateScheduled {
		p.roleUpdateScheduled = true
		p.w.schedule(randomDuration(p.w.rng, 0, 300*time.Microsecond+p.broker.roleUpdateDelay), p.broker, needsResponsiveDisk, "roles", p.updateRoles)
	}
	p.wakeMetadataWaiters()
}

// updateRoles reconciles the replicas in the dirty set with the latest metadata.
func (p *brokerProcess) updateRoles() {
	p.roleUpdateScheduled = false
	if p.broker.addr == duplicateAddr {
		return // see startDuplicate
	}
	if p.roles.Update(p.dirtyPartitions.Take()); p.dead {
		return
	}
	p.wakeMetadataWaiters()
	if p.stopIfShutdownApproved != nil {
		p.stopIfShutdownApproved()
	}
}

func (p *brokerProcess) findReplica(id partition.ID) *simReplica {
	i, ok := slices.BinarySearchFunc(p.replicas, id, func(c *simReplica, id partition.ID) int { return c.ID.Compare(id) })
	if !ok {
		return nil
	}
	return p.replicas[i]
}

// A metadataWaiter is a request that is waiting for a metadata change or a role update.
type metadataWaiter struct{ try func(last bool) bool }

// awaitMetadata calls try immediately, and again after each metadata change or role update, until
// it returns true. If the timeout expires first, try is called a final time with last set.
func (p *brokerProcess) awaitMetadata(timeout time.Duration, try func(last bool) bool) {
	if try(false) {
		return
	}
	s := &metadataWaiter{try}
	p.metadataWaiters = append(p.metadataWaiters, s)
	p.w.schedule(timeout, p.broker, needsRunningProcess, "patience", func() {
		if i := slices.Index(p.metadataWaiters, s); i >= 0 {
			p.metadataWaiters = slices.Delete(p.metadataWaiters, i, i+1)
			s.try(true)
		}
	})
}

func (p *brokerProcess) wakeMetadataWaiters() {
	if len(p.metadataWaiters) == 0 || p.dead {
		return
	}
	waiting := p.metadataWaiters
	p.metadataWaiters = nil
	waiting = slices.DeleteFunc(waiting, func(s *metadataWaiter) bool { return s.try(false) })
	p.metadataWaiters = append(waiting, p.metadataWaiters...)
}

// withLeaderReplica calls then with the local replica and role of a partition, and with a code that
// is OK if this process leads the partition in the given epoch. Like node.Node, it first waits
// briefly if pending metadata could change the result.
func (p *brokerProcess) withLeaderReplica(id partition.ID, epoch log.Epoch, then func(c *simReplica, role *local.Role, code partition.Code)) {
	p.awaitMetadata(metadataWaitTimeout, func(last bool) bool {
		st, _ := p.metadata.Partition(id)
		c := p.findReplica(id)
		var role *local.Role
		if c != nil {
			role = c.Role()
		}
		code := local.Admit(st, role, epoch)
		waits := code == partition.UnknownPartition || code == partition.UnknownEpoch || code == partition.NotLeader && !p.dirtyPartitions.IsEmpty()
		if waits && !last {
			return false
		}
		then(c, role, code)
		return true
	})
}

// The following methods, together with RequestRebuild and Offline, implement [roles.Host].

// WithDirtySet calls withDirtySet with the dirty set and the broker epoch.
func (p *brokerProcess) WithDirtySet(withDirtySet func(*roles.DirtySet, partition.BrokerEpoch)) {
	withDirtySet(&p.dirtyPartitions, p.membership.Epoch())
}

// RunningReplica returns the running replica of a partition, or nil.
func (p *brokerProcess) RunningReplica(id partition.ID) *local.Replica {
	if c := p.findReplica(id); c != nil {
		return &c.Replica
	}
	return nil
}

func (p *brokerProcess) Start(f datadir.Found) *local.Replica {
	c := newSimReplica(p, f)
	i, _ := slices.BinarySearchFunc(p.replicas, f.ID, func(c *simReplica, id partition.ID) int { return c.ID.Compare(id) })
	p.replicas = slices.Insert(p.replicas, i, c)
	return &c.Replica
}

// Assign passes a new assignment to a replica.
func (p *brokerProcess) Assign(c *local.Replica, assignment *replica.Assignment) {
	r := p.findReplica(c.ID)
	p.w.checker.markReplicaChanged(r)
	c.Assign(r.now(), assignment)
	r.peers = assignment.Peers
	r.completeRequests()
}

// Stop stops a replica permanently, and leaves its log open.
func (p *brokerProcess) Stop(c *local.Replica) {
	r := p.findReplica(c.ID)
	c.EndRole(partition.Resigned)
	c.Unusable.Store(true)
	c.Retire()
	c.WakeDelayedFetches()
	p.replicas = slices.DeleteFunc(p.replicas, func(o *simReplica) bool { return o == r })
}

// OpenFailed handles a failure to open or create a replica.
func (p *brokerProcess) OpenFailed(_ partition.ID, _ partition.TopicConfig, openErr error) {
	p.diskRefusedWrite = true
	if log.NoRoom(openErr) {
		p.markDiskFull()
	}
}

func (p *brokerProcess) FoundIntact(partition.ID) {}
func (p *brokerProcess) UpdateFailed(error)       { p.diskRefusedWrite = true }
func (p *brokerProcess) Down() bool               { return p.dead }
