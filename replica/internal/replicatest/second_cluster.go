package replicatest

import (
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A run may have a second cluster: a World with its own brokers, clients and checker, on the same
// timeline. Its only faults are stale names and crashes, which the first World's injector generates.

// secondClusterOffset is added to the second cluster's client IDs, and to its broker IDs in the trace.
const secondClusterOffset = 10

var secondClusterCrash = faultKind{"second crash", 3, func(w *World, f Fault, b *simBroker) {
	if w.other != nil {
		w.other.broker(b.id).kill(f.magnitude < 0.5, f.powerLossRand())
	}
}}

// newSecondCluster returns a cluster that has the configuration of w, and empty disks.
func (w *World) newSecondCluster(addrSuffix string) *World {
	s := &World{timeline: w.timeline, opt: w.opt, config: w.config, other: w, addrSuffix: addrSuffix, idOffset: secondClusterOffset}
	s.seedRandomness()
	s.populate(len(w.brokers))
	w.other = s
	return s
}

// startUnrelatedCluster founds a cluster whose brokers have the same names in another domain, so
// that only the cluster ID tells the two apart.
func (w *World) startUnrelatedCluster(rng *rand.Rand) {
	s := w.newSecondCluster("")
	w.identityCounts.unrelatedClusters++
	s.addStaleNames(rng, 1, time.Second)
	s.start()
}

// A copyPlan describes a running copy. At most one of its flags is set.
type copyPlan struct {
	started         []partition.BrokerID // the other brokers start when the faults end
	earlierOriginal bool
	earlierCopy     bool
	omitsVoters     bool // until the faults end, Voters lists only the started brokers
}

func (w *World) randomCopyPlan(rng *rand.Rand) (plan copyPlan) {
	voters := len(w.config.voters)
	order := rng.Perm(voters)
	switch pickWeighted(rng, 2, 3, 3, 2) {
	case 0:
		order = []int{rng.IntN(len(w.brokers))}
	case 1:
		order = order[:voters/2+1]
	case 2: // all voters
	case 3:
		order = rng.Perm(len(w.brokers))
	}
	for _, i := range order {
		plan.started = append(plan.started, w.brokers[i].id)
	}
	switch pickWeighted(rng, 4, 1, 2, 3) {
	case 1:
		plan.earlierOriginal = true
	case 2:
		plan.earlierCopy = true
	case 3:
		plan.omitsVoters = len(order) < voters && order[0] < voters
	}
	return plan
}

// startCopy takes a snapshot of all disks as soon as they are intact, and starts a cluster from it.
func (w *World) startCopy(plan copyPlan, rng *rand.Rand) {
	if w.faultsEnded || w.duplicate != nil || w.voterRequest.broker != nil || w.diskRollback.broker != nil {
		return
	}
	if len(w.clients) == 0 || w.countIntactVoters(nil) < len(w.config.voters) || slices.ContainsFunc(w.brokers, isUnfitForCopy) {
		w.schedule(quorumTickInterval, nil, noPrecondition, "copy", func() { w.startCopy(plan, rng) })
		return
	}
	s := w.newSecondCluster("-copy")
	w.identityCounts.copies++
	s.copyPlan = &plan
	s.config.earlierRelease = plan.earlierCopy
	s.checker.copyFrom(w.checker)
	for i, b := range s.brokers {
		b.copyFrom(w.brokers[i])
		b.decommissioned = !slices.Contains(plan.started, b.id)
		s.schedule(randomDuration(rng, 0, 20*time.Millisecond), nil, noPrecondition, "boot", b.boot)
	}
	s.startClients()
	s.addStaleNames(rng, plan.started[0], randomDuration(rng, 0, 2*time.Second))
	switch rng.IntN(6) {
	case 0, 1: // both clusters then register their brokers in the same epochs
		w.killAllBrokers(false, Fault{})
	case 2: // a broker loses its voters while the copy invites it
		last := partition.BrokerID(len(w.brokers))
		w.setIsolated(last, true, 0)
		w.schedule(randomDuration(rng, time.Second, 5*time.Second), nil, noPrecondition, "joined", func() { w.setIsolated(last, false, 0) })
	}
}

func isUnfitForCopy(b *simBroker) bool {
	return b.p == nil || b.diskCorruptOrRolledBack || b.anyReplica(isDamagedOrChanging)
}

// completeCopy starts the remaining brokers of a copy, and gives all of them the complete Voters.
func (w *World) completeCopy() {
	for _, b := range w.brokers {
		if w.copyPlan.omitsVoters {
			b.kill(false, nil)
		}
		b.decommissioned = false
		w.schedule(0, nil, noPrecondition, "boot", b.boot)
	}
	w.copyPlan.omitsVoters = false
}

// isListed reports whether a voter appears in the brokers' Config.Voters.
func (w *World) isListed(id partition.BrokerID) bool {
	return w.copyPlan == nil || !w.copyPlan.omitsVoters || slices.Contains(w.copyPlan.started, id)
}

// copyFrom gives a machine a snapshot of another's disk, and the models of its replicas.
func (b *simBroker) copyFrom(original *simBroker) {
	disk, err := original.disk.Clone(dataDir, log.NewMemFS())
	if err == nil {
		err = disk.SyncDir(filepath.Dir(dataDir))
	}
	if err != nil {
		b.w.reportViolation("disk", "snapshot of broker %d: %v", b.id, err)
		return
	}
	b.disk = disk
	b.directoryID = original.directoryID
	b.incarnation = original.incarnation + 1
	for id, m := range original.replicaModels {
		model := *m
		model.broker = b
		model.partition = b.w.checker.partitions[id]
		model.batches = slices.Clone(m.batches)
		b.replicaModels[id] = &model
	}
}

// copyFrom makes the original's history that of this checker.
func (o *invariantChecker) copyFrom(original *invariantChecker) {
	table, err := partition.DecodeSnapshot(original.metadata.Snapshot())
	if err != nil {
		o.w.reportViolation("I31", "a snapshot of the metadata does not decode: %v", err)
		return
	}
	o.metadata = table
	o.quorumEntries = slices.Clone(original.quorumEntries)
	o.metadataHashes = slices.Clone(original.metadataHashes)
	o.members = original.members
	maps.Copy(o.topicsWithMinISRLowered, original.topicsWithMinISRLowered)
	maps.Copy(o.quorumLeaders, original.quorumLeaders)
	maps.Copy(o.registeredDirectories, original.registeredDirectories)
	maps.Copy(o.brokerEpochs, original.brokerEpochs)
	maps.Copy(o.registrations, original.registrations)
	for id, requests := range original.electionRequests {
		o.electionRequests[id] = slices.Clone(requests)
	}
	for id, p := range original.partitions {
		o.partitions[id] = p.cloneFor(o.w)
	}
	o.livePartitionIDs = slices.Clone(original.livePartitionIDs)
	for _, id := range o.livePartitionIDs {
		o.livePartitions = append(o.livePartitions, o.partitions[id])
	}
}

// cloneFor returns a deep copy of a model that has no transactions.
func (p *partitionModel) cloneFor(w *World) *partitionModel {
	c := *p
	c.w = w
	c.committedBatches = slices.Clone(p.committedBatches)
	c.committedBatchesBeforeDataLoss = slices.Clone(p.committedBatchesBeforeDataLoss)
	c.assignments = slices.Clone(p.assignments)
	c.seenBatches = maps.Clone(p.seenBatches)
	c.leaders = maps.Clone(p.leaders)
	c.committedOffsetByChecksum = maps.Clone(p.committedOffsetByChecksum)
	c.lastCommittedIndexByStream = maps.Clone(p.lastCommittedIndexByStream)
	c.latestOffsetByKey = maps.Clone(p.latestOffsetByKey)
	c.keysUncertainAfterDataLoss = maps.Clone(p.keysUncertainAfterDataLoss)
	c.leaderRecordsAfterDataLoss = maps.Clone(p.leaderRecordsAfterDataLoss)
	c.sentBatches = make(map[uint64]*sentBatch)
	for sum, sent := range p.sentBatches {
		c.sentBatches[sum] = new(*sent)
	}
	return &c
}
