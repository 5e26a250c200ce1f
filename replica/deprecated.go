package replica

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file keeps the exported names of earlier releases working.

// Former names of types.
type (
	// Deprecated: Use [ProposalResult].
	Altered = ProposalResult
	// Deprecated: Use [MetadataChanged].
	Changed = MetadataChanged
	// Deprecated: Use [FetchSession].
	ColdSet[P comparable] = FetchSession[P]
	// Deprecated: Use [SessionAction].
	ColdTurn = SessionAction
	// Deprecated: Use [ReorderBuffer].
	Early[W comparable] = ReorderBuffer[W]
	// Deprecated: Use [ScheduledReplica].
	Followed[C any] = ScheduledReplica[C]
	// Deprecated: Use [FetchKind].
	Lane = FetchKind
	// Deprecated: Use [FetchScheduler].
	Lanes[C any] = FetchScheduler[C]
	// Deprecated: Use [FetchRoundPartition].
	LanesAsk[C any] = FetchRoundPartition[C]
	// Deprecated: Use [FetchSchedulerConfig].
	LanesConfig = FetchSchedulerConfig
	// Deprecated: Use [FetchActions].
	LanesOrders = FetchActions
	// Deprecated: Use [FetchRound].
	LanesRound[C any] = FetchRound[C]
	// Deprecated: Use [WaitList].
	Lot[P Waiter] = WaitList[P]
	// Deprecated: Use [LogWritten].
	Moved = LogWritten
	// Deprecated: Use [Delayed].
	Parked = Delayed
	// Deprecated: Use [RepairStep].
	Remedy = RepairStep
	// Deprecated: Use [DelayedFetchReadiness].
	Ripeness = DelayedFetchReadiness
	// Deprecated: Use [LogTrimmed].
	Started = LogTrimmed
	// Deprecated: Use [RoleTransition].
	Turn = RoleTransition
)

// Former names of constants.
const (
	// Deprecated: Use [Full].
	Hot = Full
	// Deprecated: Use [Incremental].
	Cold = Incremental
	// Deprecated: Use [Ack].
	Beside = Ack
	// Deprecated: Use [SessionLost].
	ColdLost = SessionLost
	// Deprecated: Use [SessionContinue].
	ColdGoesOn = SessionContinue
	// Deprecated: Use [SessionCreate].
	ColdBegins = SessionCreate
	// Deprecated: Use [NotReady].
	Unripe = NotReady
	// Deprecated: Use [ReadySoon].
	Ripening = ReadySoon
	// Deprecated: Use [Ready].
	Ripe = Ready
	// Deprecated: Use [RepairWait].
	Stand = RepairWait
	// Deprecated: Use [RepairNotify].
	Announce = RepairNotify
	// Deprecated: Use [RepairDiscard].
	Begin = RepairDiscard
	// Deprecated: Use [Resign].
	Rest = Resign
	// Deprecated: Use [HighWatermarkDelay].
	Lull = HighWatermarkDelay
	// Deprecated: Use [ReorderTimeout].
	EarlyWait = ReorderTimeout
)

// NewColdSet is a former name.
//
// Deprecated: Use [NewFetchSession].
func NewColdSet[P comparable](req *FetchRequest) *FetchSession[P] { return NewFetchSession[P](req) }

// NewLanes is a former name.
//
// Deprecated: Use [NewFetchScheduler].
func NewLanes[C any](cfg FetchSchedulerConfig) *FetchScheduler[C] { return NewFetchScheduler[C](cfg) }

// ServeCold is a former name.
//
// Deprecated: Use [ResumeIncrementalFetch].
func ServeCold(req *FetchPartition, p *Delayed) Served { return ResumeIncrementalFetch(req, p) }

// Counted is a former name.
//
// Deprecated: Use [Assignment.UpdatedPartitionLabelFields].
func (a *Assignment) Counted(self partition.BrokerID, behind bool, since log.Epoch, compacted bool) (bool, log.Epoch) {
	return a.UpdatedPartitionLabelFields(self, behind, since, compacted)
}

// Counts is a former name.
//
// Deprecated: Use [Assignment.InISROrELR].
func (a *Assignment) Counts(self partition.BrokerID) bool { return a.InISROrELR(self) }

// Remedy is a former name.
//
// Deprecated: Use [Assignment.NextRepairStep].
func (a *Assignment) Remedy(self partition.BrokerID, lastRoleEpoch log.Epoch) RepairStep {
	return a.NextRepairStep(self, lastRoleEpoch)
}

// Turn is a former name.
//
// Deprecated: Use [Assignment.RoleTransition].
func (a *Assignment) Turn(self partition.BrokerID, was *partition.State, leading, following bool) RoleTransition {
	return a.RoleTransition(self, was, leading, following)
}

// Look is a former name.
//
// Deprecated: Use [Delayed.Readiness].
func (p *Delayed) Look(now View) DelayedFetchReadiness { return p.Readiness(now) }

// News is a former name.
//
// Deprecated: Use [FetchAnswer.HasUpdate].
func (a *FetchAnswer) News(data []byte, high, start log.Offset) bool {
	return a.HasUpdate(data, high, start)
}

// Asked is a former name.
//
// Deprecated: Use [FetchScheduler.BuildRequest].
func (s *FetchScheduler[C]) Asked(r *FetchRound[C], epoch partition.BrokerEpoch) FetchActions {
	return s.BuildRequest(r, epoch)
}

// Ended is a former name.
//
// Deprecated: Use [FetchScheduler.EndRound].
func (s *FetchScheduler[C]) Ended(now time.Time, r *FetchRound[C], failed bool) (time.Duration, FetchActions) {
	return s.EndRound(now, r, failed)
}

// Heat is a former name.
//
// Deprecated: Use [FetchScheduler.ForceFullFetch].
func (s *FetchScheduler[C]) Heat(m *ScheduledReplica[C]) FetchActions { return s.ForceFullFetch(m) }

// News is a former name.
//
// Deprecated: Use [FetchScheduler.RecordUpdates].
func (s *FetchScheduler[C]) News(now time.Time, r *FetchRound[C]) { s.RecordUpdates(now, r) }

// Told is a former name.
//
// Deprecated: Use [FetchScheduler.HandleResponse].
func (s *FetchScheduler[C]) Told(now time.Time, r *FetchRound[C], resp *FetchResponse) FetchActions {
	return s.HandleResponse(now, r, resp)
}

// Answered is a former name.
//
// Deprecated: Use [FetchSession.MarkResponded].
func (s *FetchSession[P]) Answered(now time.Time) { s.MarkResponded(now) }

// First is a former name.
//
// Deprecated: Use [FetchSession.TakeFirst].
func (s *FetchSession[P]) First() (P, bool) { return s.TakeFirst() }

// GoOn is a former name.
//
// Deprecated: Use [FetchSession.Continue].
func (s *FetchSession[P]) GoOn(epoch int32) bool { return s.Continue(epoch) }

// Gone is a former name.
//
// Deprecated: Use [FetchSession.Dropped].
func (s *FetchSession[P]) Gone() bool { return s.Dropped() }

// HasNews is a former name.
//
// Deprecated: Use [FetchSession.HasReady].
func (s *FetchSession[P]) HasNews() bool { return s.HasReady() }

// Keep is a former name.
//
// Deprecated: Use [FetchSession.Watch].
func (s *FetchSession[P]) Keep(id partition.ID, p P) bool { return s.Watch(id, p) }

// Leave is a former name.
//
// Deprecated: Use [FetchSession.Unwatch].
func (s *FetchSession[P]) Leave(id partition.ID, p P) { s.Unwatch(id, p) }

// Ring is a former name.
//
// Deprecated: Use [FetchSession.MarkReady].
func (s *FetchSession[P]) Ring(id partition.ID, p P) bool { return s.MarkReady(id, p) }

// MayCool is a former name.
//
// Deprecated: Use [Follower.CanFetchIncrementally].
func (f *Follower) MayCool(now time.Time, start log.Offset) bool {
	return f.CanFetchIncrementally(now, start)
}

// Judge is a former name.
//
// Deprecated: Use [Served.SetValidationResult].
func (s *Served) Judge(v *FetchVerdict) { s.SetValidationResult(v) }

// Settled is a former name.
//
// Deprecated: Use [Served.MustRespondNow].
func (s *Served) Settled() bool { return s.MustRespondNow() }

// Parked is a former name.
//
// Deprecated: Use [Serving.Delayed].
func (q *Serving) Parked(s *Served) (Delayed, bool) { return q.Delayed(s) }

// Overtake is a former name.
//
// Deprecated: Use [WaitList.RemoveOlder].
func (l *WaitList[P]) Overtake(follower partition.BrokerID, by FetchNumber) P {
	return l.RemoveOlder(follower, by)
}

// Park is a former name.
//
// Deprecated: Use [WaitList.Add].
func (l *WaitList[P]) Park(p P) P { return l.Add(p) }

// Unpark is a former name.
//
// Deprecated: Use [WaitList.Remove].
func (l *WaitList[P]) Unpark(p P) { l.Remove(p) }
