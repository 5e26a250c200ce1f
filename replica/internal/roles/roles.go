package roles

import (
	"errors"
	"sync/atomic"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A Host is the environment of [Roles]: the broker or the simulator.
type Host interface {
	// WithDirtySet calls do with the dirty set and the broker epoch. do has exclusive access to the set.
	WithDirtySet(do func(d *DirtySet, epoch partition.BrokerEpoch))
	// RunningReplica returns the running replica of a partition, or nil.
	RunningReplica(id partition.ID) *local.Replica

	// Start starts running a replica that was found or created on disk.
	Start(f datadir.Found) *local.Replica
	// Assign calls [local.Replica.Assign] on the replica's owner goroutine and waits for it.
	Assign(rep *local.Replica, a *replica.Assignment)
	// Stop stops a replica permanently. Its log stays open.
	Stop(rep *local.Replica)

	// RequestRebuild notifies the controller that a replica must be rebuilt. lastRoleEpoch is the latest
	// epoch in which the replica was leader or follower. RequestRebuild does not block.
	RequestRebuild(id partition.ID, lastRoleEpoch log.Epoch)
	// FoundIntact reports that a replica that was marked damaged has turned out to be intact.
	FoundIntact(id partition.ID)
	// OpenFailed reports that a replica could not be opened or created. If err matches log.ErrCorrupt,
	// the replica is damaged. Otherwise the error is transient.
	OpenFailed(id partition.ID, t partition.TopicConfig, err error)
	// UpdateFailed reports a transient error in updating a bookkeeping file. The update is retried soon.
	UpdateFailed(err error)
	// Offline shuts the broker down because its disk cannot be trusted. Down reports whether that
	// has happened.
	Offline(err error)
	Down() bool
}

// A View is the latest metadata of one partition.
type View struct {
	replica.Assignment
	Topic partition.TopicConfig
	Mine  bool // the partition is assigned to this broker
	Gone  bool // a committed record has taken the replica away from this broker

	Orphaned bool // a snapshot lacked the partition and its deletion, and no later record has created it

	CreatedByEarlierRelease bool // see partition.Table.PredatesCleanupSettings
	FormerlyCompacted       bool // see partition.Topic
}

// everCompacted is [partition.Topic.EverCompacted].
func (v *View) everCompacted() bool { return v.Topic.Compact || v.FormerlyCompacted }

// Roles reconciles a broker's local replicas with the metadata. It is not safe for concurrent use.
type Roles struct {
	self                  partition.BrokerID
	dir                   *datadir.Dir
	host                  Host
	lastPartitionMetadata View // result of the last call of view, kept here to avoid an allocation

	replicaListPending atomic.Bool // see MustStayFenced
}

// New returns the reconciler for the replicas that broker self stores in dir.
func New(self partition.BrokerID, dir *datadir.Dir, host Host) *Roles {
	r := &Roles{self: self, dir: dir, host: host}
	r.replicaListPending.Store(!dir.IsComplete())
	return r
}

// MustStayFenced reports whether the broker's heartbeats must ask to be fenced, because its directory is
// not marked as complete yet. After a crash, the missing replica of a new partition would look lost. If
// the disk refuses a write, the broker serves the replicas that it has instead of waiting for the mark.
//
// MustStayFenced may be called from any goroutine.
func (r *Roles) MustStayFenced() bool { return r.replicaListPending.Load() }

// Update reconciles the local replicas of the given partitions with the metadata.
func (r *Roles) Update(ids []partition.ID) {
	r.startAssignedReplicas(ids)
	var gone []partition.ID
	for _, id := range ids {
		if r.host.Down() {
			return
		}
		if v := r.partitionMetadata(id); v.Mine {
			r.reconcileReplica(id, &v)
		} else if v.Gone || v.Orphaned && r.retireOrphan(id) {
			gone = append(gone, id)
		}
	}
	r.removeReplicas(gone)
	if r.host.Down() {
		return
	}
	if err := r.saveReplicaList(); err != nil {
		r.retryIfTransient(err)
	}
}

// startAssignedReplicas starts the assigned replicas that are not running yet. Those that do not
// exist on disk are created, and added to the directory's replica list, in one batch.
func (r *Roles) startAssignedReplicas(ids []partition.ID) {
	var wanted []datadir.Label
	for _, id := range ids {
		v := r.partitionMetadata(id)
		if !v.Mine || r.host.RunningReplica(id) != nil {
			continue
		}
		if _, found := r.dir.Found(id); found {
			r.startReplica(id, &v)
		} else if v.Registered {
			wanted = append(wanted, r.dir.NewLabel(&v.Assignment, id, v.Topic))
		}
	}
	for i, err := range r.dir.Make(wanted) {
		if l := wanted[i]; err != nil {
			r.handleOpenError(l.ID, l.Topic, err)
		} else if f, ok := r.dir.Take(l.ID); ok {
			r.host.Start(f)
		}
	}
}

// reconcileReplica repairs, starts and assigns a role to one replica that is assigned to this
// broker.
func (r *Roles) reconcileReplica(id partition.ID, v *View) {
	rep := r.repairReplica(id, v, r.host.RunningReplica(id))
	if rep == nil && !r.host.Down() {
		rep = r.startReplica(id, v)
	}
	if rep == nil || r.host.Down() {
		return
	}
	if err := r.dir.List(); err != nil { // a new replica must be in the durable replica list before it takes a role
		r.retryIfTransient(err)
		return
	}
	// A transient failure is safe, because the old label only understates how complete the replica is.
	if err := r.updateLabel(rep, v); err != nil && !r.retryIfTransient(err) {
		return
	}
	rep.SetTopicConfig(v.Topic)
	rep.Log.SetSegmentBytes(r.dir.SegmentBytes(v.Topic))
	rep.SetCreatedByEarlierRelease(v.CreatedByEarlierRelease)
	a := v.Assignment // the host may keep the pointer; copying keeps the rest of v off the heap
	r.host.Assign(rep, &a)
}

// updateLabel records in a replica's label that it has caught up, or is in the ISR or the ELR.
func (r *Roles) updateLabel(rep *local.Replica, v *View) error {
	if err := rep.ClearBehind(); err != nil || !v.Registered || !v.InISROrELR(r.self) {
		return err
	}
	return rep.UpdatePartitionLabelFile(&v.Assignment, v.everCompacted())
}

// partitionMetadata returns the latest metadata of a partition.
func (r *Roles) partitionMetadata(id partition.ID) View {
	r.host.WithDirtySet(func(d *DirtySet, epoch partition.BrokerEpoch) { r.lastPartitionMetadata = d.View(id, epoch) })
	return r.lastPartitionMetadata
}

// startReplica opens or creates a partition's replica and starts it. It returns nil if that is not
// possible now.
func (r *Roles) startReplica(id partition.ID, v *View) *local.Replica {
	if _, found := r.dir.Found(id); !v.Registered && !found {
		return nil // only the broker's registration determines whether a new replica counts as complete
	}
	f, ok, err := r.dir.Use(&v.Assignment, id, v.Topic)
	if err != nil {
		r.handleOpenError(id, v.Topic, err)
	}
	if err != nil || !ok {
		return nil
	}
	return r.host.Start(f)
}

// saveReplicaList persists the directory's list of replicas, and marks the list as complete once it
// has every assigned partition.
func (r *Roles) saveReplicaList() error {
	if err := r.dir.List(); err != nil || r.dir.IsComplete() {
		return err
	}
	var assigned []partition.ID
	var registered bool
	r.host.WithDirtySet(func(d *DirtySet, epoch partition.BrokerEpoch) { assigned, registered = d.Assigned(epoch) })
	if !registered {
		return nil
	}
	err := r.dir.Complete(assigned)
	if r.dir.IsComplete() {
		r.replicaListPending.Store(false)
	}
	return err
}

// removeReplicas stops and deletes the local replicas of the given partitions.
func (r *Roles) removeReplicas(ids []partition.ID) {
	var unwanted []datadir.Unwanted
	for _, id := range ids {
		f, _ := r.dir.Found(id)
		u := datadir.Unwanted{ID: id, Path: f.Path}
		if rep := r.host.RunningReplica(id); rep != nil {
			r.host.Stop(rep)
			u.Path, u.Log = rep.Path, rep.Log
		}
		if u.Path == "" {
			r.setPendingDeletion(id, false)
			continue
		}
		unwanted = append(unwanted, u)
	}
	for i, err := range r.dir.Remove(unwanted) {
		if err == nil || r.retryIfTransient(err) {
			r.setPendingDeletion(unwanted[i].ID, err != nil)
		}
	}
}

// setPendingDeletion sets whether a partition's local replica is still waiting to be deleted.
func (r *Roles) setPendingDeletion(id partition.ID, gone bool) {
	r.host.WithDirtySet(func(d *DirtySet, _ partition.BrokerEpoch) { d.setGone(id, gone) })
}

// handleOpenError handles a failure to open or create a replica. Corruption affects only that
// replica, and a transient error such as a full disk is retried. Any other error takes the broker
// offline.
func (r *Roles) handleOpenError(id partition.ID, t partition.TopicConfig, err error) {
	switch {
	case errors.Is(err, log.ErrCorrupt):
		r.host.OpenFailed(id, t, err)
		r.dir.Refuse(id, t, err)
		r.replicaListPending.Store(false)
	case log.Transient(err):
		r.host.OpenFailed(id, t, err)
		r.scheduleRetry()
	default:
		r.host.Offline(err)
	}
}

// retryIfTransient handles an error in updating a bookkeeping file, and reports whether it is
// transient. If so, the reconciliation is retried soon. Otherwise the broker goes offline.
func (r *Roles) retryIfTransient(err error) bool {
	if !log.Transient(err) {
		r.host.Offline(err)
		return false
	}
	r.host.UpdateFailed(err)
	r.scheduleRetry()
	return true
}

// scheduleRetry arranges for all partitions to be reconciled again soon.
func (r *Roles) scheduleRetry() {
	r.replicaListPending.Store(false)
	r.host.WithDirtySet(func(d *DirtySet, _ partition.BrokerEpoch) { d.Postpone() })
}
