package replica

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Input is an event for a [Leader] or a [Follower]. Only this package defines inputs. Each state
// machine ignores the inputs that are meant for the other.
type Input interface{ input() }

// Inputs for a leader.
type (
	// Appended reports that an append has moved the log end to End.
	Appended struct{ End log.Offset }

	// Fetched reports a follower's fetch request for one partition. The resulting [Output] has a
	// [FetchVerdict].
	//
	// LogEpoch, LogEnd and Known are the results of [log.Log.EndOf] for Partition.LastEpoch.
	// LogStart is the current log start, which advances before the records below it have been
	// deleted from disk and [LogTrimmed] is stepped.
	Fetched struct {
		From        partition.BrokerID
		BrokerEpoch partition.BrokerEpoch
		Sequence    int64
		Partition   FetchPartition
		LogEpoch    log.Epoch
		LogEnd      log.Offset
		Known       bool
		LogStart    log.Offset
	}

	// ProposalResult reports the controller's response to the ISR proposal that was based on
	// PartitionEpoch.
	ProposalResult struct {
		PartitionEpoch partition.PartitionEpoch
		Code           partition.Code
		State          partition.State // set if Code is OK
	}

	// Tick makes the leader check its timeouts. It may be stepped at any time, but is required only
	// while [Leader.NeedsTick] returns true.
	Tick struct{}
)

// Inputs for both a leader and a follower.
type (
	// Flushed reports that the log is flushed up to, but not including, End.
	Flushed struct{ End log.Offset }

	// LogTrimmed reports that records were removed. The log starts at Start, and tombstones below
	// Removed may be missing. All records below Below are deleted, except those that share a batch
	// with live records, so Start may be less than Below where compaction has merged batches.
	LogTrimmed struct{ Start, Below, Removed log.Offset }

	// MetadataChanged reports newer metadata within the same leader epoch. A follower uses only
	// State.
	MetadataChanged struct {
		State  partition.State
		MinISR int
		Peers  []Peer // the other replicas

		Substitutes []partition.BrokerID // see [Substitutes]
	}
)

// Inputs for a follower.
type (
	// Answered reports the leader's response to a fetch. OwnEpoch, OwnEnd and OwnKnown are the
	// results of the local log's [log.Log.EndOf] for Answer.DivergingEpoch.
	Answered struct {
		Sequence int64 // sequence number of the fetch request
		Request  FetchPartition
		Answer   FetchAnswer
		Data     []byte
		OwnEpoch log.Epoch
		OwnEnd   log.Offset
		OwnKnown bool
	}

	// LogWritten reports the state of the log after the caller has executed an [Output]'s Truncate,
	// Reset or Append, or after the log has rejected that operation.
	LogWritten struct {
		Start     log.Offset
		End       log.Offset
		Flushed   log.Offset
		LastEpoch log.Epoch // the latest epoch in the log's list of epochs
		Removed   log.Offset
	}
)

func (Appended) input()        {}
func (Fetched) input()         {}
func (ProposalResult) input()  {}
func (LogTrimmed) input()      {}
func (Tick) input()            {}
func (Flushed) input()         {}
func (MetadataChanged) input() {}
func (Answered) input()        {}
func (LogWritten) input()      {}

// A Peer is another replica of the partition, as this broker's metadata shows it.
type Peer struct {
	ID     partition.BrokerID
	Epoch  partition.BrokerEpoch
	Active bool // registered, not fenced, not stopping, and its disk is not full
}
