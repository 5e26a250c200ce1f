package replica

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// The replication messages between brokers. Record batches travel in the Data of the transport
// frame, never inside the message.
type (
	// FetchRequest asks a leader for the records after the end of a follower's logs, and reports
	// how far those logs are flushed. The leader delays the response until MinBytes are available,
	// there is another update to report, or MaxWaitMs has passed.
	FetchRequest struct {
		From        partition.BrokerID
		BrokerEpoch partition.BrokerEpoch
		Sequence    int64 // incremented for each fetch that From sends to this leader
		MaxWaitMs   int32
		MinBytes    int32
		MaxBytes    int32
		// Cold marks an incremental fetch. The leader adds the Partitions that have no update to
		// the follower's fetch session, and reports them once they have one, in the response to
		// this or a later incremental fetch.
		Cold bool
		// After is the sequence number of the previous fetch of the session. Zero starts a new
		// session, which replaces any that the leader has for From.
		After      int64
		Partitions []FetchPartition
		// DeferInSession means that the follower has many active partitions. The session then treats
		// a new high watermark of the Partitions as a full fetch does: it waits briefly for records
		// of any partition, and shares their response.
		DeferInSession bool
	}

	// FetchPartition is the part of a fetch request for one partition.
	FetchPartition struct {
		ID        partition.ID
		Epoch     log.Epoch  // the follower's current leader epoch
		Fetch     log.Offset // the follower's log end
		LastEpoch log.Epoch  // the latest epoch in the follower's log, or NoEpoch
		Ack       log.Offset // the follower's flushed offset
		Start     log.Offset // the follower's log start
		MaxBytes  int32      // 0 for an ack-only request, which is never delayed
		// Removed is the offset below which tombstones may be missing from the follower's log.
		Removed log.Offset
		// HighWatermark is the follower's high watermark. A leader with a higher one responds
		// without waiting for records.
		HighWatermark log.Offset
		// Throttled means that a rate limit is slowing the follower's initial copy, or that the
		// follower may have a backlog of unknown size. The leader must not hold back the high watermark
		// for it before it has reached the present log end.
		Throttled bool
		// Behind means that the follower's label still marks it as behind, so it must not join the
		// ISR yet (rule R13).
		Behind bool
		// CaughtUp means that the follower has received [FetchAnswer.CaughtUp] for its current log.
		CaughtUp bool
	}

	// FetchResponse has one entry for each requested partition, in request order. The response to
	// an incremental fetch has only the partitions with an update, and the leader removes those
	// from the session. Data[i] of the frame holds the batches of Partitions[i].
	FetchResponse struct {
		Code partition.Code
		// Lost means that an incremental fetch did not continue the leader's session. The fetch had
		// no effect, and the follower must start a new session.
		Lost       bool
		Partitions []FetchAnswer
		// DeferInSession confirms [FetchRequest.DeferInSession]. It is for 0.10.0 only, whose followers expect it.
		DeferInSession bool
	}

	// FetchAnswer is the part of a fetch response for one partition. HighWatermark, Start and End
	// are the leader's offsets from before the read, and are also set if Code is OutOfRange. In a
	// response that can make the follower reset its log, Start is a batch boundary. Otherwise it is
	// the first live offset, which may be inside a batch.
	FetchAnswer struct {
		ID             partition.ID
		Code           partition.Code
		Diverging      bool // the logs diverge; the next two fields determine where to truncate
		DivergingEpoch log.Epoch
		DivergingEnd   log.Offset
		HighWatermark  log.Offset
		Start          log.Offset
		End            log.Offset
		Removed        log.Offset // tombstones below this offset may be missing from the leader's log

		// FirstRecordStoredAt and LastRecordStoredAt are upper bounds, in Unix milliseconds, on
		// when the first and the last returned record were stored. Zero means just now, or unknown.
		FirstRecordStoredAt, LastRecordStoredAt int64

		// AppendedBytes is a running total of the bytes that producers have appended, comparable
		// within one leader epoch. It is set only for a replica that a reassignment is adding, whose
		// rate limit exempts those bytes.
		AppendedBytes int64

		// LeaderTime is the present, in Unix milliseconds, by the clock that FirstRecordStoredAt and
		// LastRecordStoredAt refer to. Zero means unknown.
		LeaderTime int64

		// CaughtUp confirms to a follower that is behind that its log, up to the offset of this fetch,
		// has all committed records (rule R13).
		CaughtUp bool
	}

	// AlterISR asks the controller to change a partition's ISR. The controller applies it only if
	// PartitionEpoch is current, so resending it is harmless.
	AlterISR struct {
		From           partition.BrokerID
		BrokerEpoch    partition.BrokerEpoch
		ID             partition.ID
		Epoch          log.Epoch
		PartitionEpoch partition.PartitionEpoch
		ISR            []partition.Member // sorted by ID; only a current ISR member may have UnknownBrokerEpoch
		Recovered      bool               // the sender has become leader after an unclean election
	}

	// Discard notifies the controller that a replica must be rebuilt. It is valid only while From
	// is registered with BrokerEpoch. Resending it is harmless.
	Discard struct {
		From        partition.BrokerID
		BrokerEpoch partition.BrokerEpoch
		ID          partition.ID
		Epoch       log.Epoch // the latest epoch in which the replica was leader or follower, or NoEpoch
	}

	// DiscardAnswer is the response to a [Discard]. OK means that the replica is in neither the ISR
	// nor the ELR, in a later leader epoch than the request's. NotEnoughReplicas means that no
	// other replica could become leader, so nothing was changed. With NotController, Controller is
	// the current controller, or NoBroker if that is unknown.
	DiscardAnswer struct {
		Code       partition.Code
		Controller partition.BrokerID
	}

	// AlterISRAnswer is the response to an [AlterISR]. With OK, State is the partition's state
	// after the change. With NotController, Controller is the current controller, or NoBroker if
	// that is unknown.
	AlterISRAnswer struct {
		Code       partition.Code
		State      partition.State
		Controller partition.BrokerID
	}
)

// Input converts the controller's response to this proposal into an input for the leader. The
// caller passes false for ok if there was no response. That counts as NotController, after which the
// leader resends the proposal if it is still pending.
func (m *AlterISR) Input(a AlterISRAnswer, ok bool) Input {
	if !ok {
		a = AlterISRAnswer{Code: partition.NotController}
	}
	return ProposalResult{PartitionEpoch: m.PartitionEpoch, Code: a.Code, State: a.State}
}
