package txn

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Messages to the coordinator of a transactional ID, which is their field Name. Any response may
// have the codes NotCoordinator, which leaves the outcome unknown, CoordinatorLoading and
// TransactionCompleting. Every request may be repeated, except for an End without Bump once its
// sender may have begun another transaction.
type (
	// InitRequest makes the sender the owner of a transactional ID (rule T2).
	InitRequest struct {
		Name string
		// Owner is a token by which a repeated request is recognized. It is required, and is either
		// random or a [MemberOwner].
		Owner partition.UUID
		// Previous is set by an owner that recovers from an error (KIP-360).
		Previous Identity
		// NewID asks for a new producer ID instead of a new epoch, because a partition has seen a later
		// epoch than the coordinator. That happens only if the coordinator has lost records.
		NewID     bool
		TimeoutMs int32
		Client    string // describes the owner to operators
		Home      Home
	}
	// InitResponse has the owner's identity. Text may explain another code than OK.
	InitResponse struct {
		Code     partition.Code
		Text     string
		Producer Identity
		MayDefer bool // the transaction of Producer may defer its Joins (rule T12)
	}

	// JoinRequest asks for the serial of the open transaction (rule T3). With Add, it opens a
	// transaction if there is none, and adds the participants. Without it, they must have been added.
	JoinRequest struct {
		Name         string
		Producer     Identity
		Add          bool
		Participants []Participant
		// AgeMs is the time since the first batch, if the transaction has deferred its Joins.
		AgeMs int64
	}
	// JoinResponse is the response to a [JoinRequest].
	JoinResponse struct {
		Code   partition.Code
		Serial int64
	}

	// EndRequest commits or aborts the open transaction (rule T4).
	EndRequest struct {
		Name     string
		Producer Identity
		Commit   bool
		Bump     bool
		// AwaitMarkers delays a successful response until all participants have the verdict, but for
		// at most [MaxWait].
		AwaitMarkers bool
		// UntilReadable ends that wait once readers see the commit (rule T14).
		UntilReadable bool
		// Unjoined lists participants to add before the verdict (rule T12). It requires Bump.
		Unjoined []Participant
	}
	// EndResponse is the response to an [EndRequest].
	EndResponse struct {
		Code partition.Code
		// Producer is the identity to continue with. It is set with OK and TransactionAborted.
		Producer Identity
		// Verdict is that of the sender's last transaction, as far as the coordinator still knows it.
		// It may be known although the sender is fenced.
		Verdict Verdict
		// MayDefer is as in [InitResponse].
		MayDefer bool
	}

	// AbortRequest aborts the transaction with a serial on behalf of an operator (rule T8). The code
	// of its [Response] is InvalidTransactionState if the transaction has committed, or is not the
	// latest one.
	AbortRequest struct {
		Name   string
		Serial int64
	}
)

// Targets returns all partitions of a request that is not for a group.
func (m *MarkRequest) Targets() []MarkTarget {
	return append([]MarkTarget{{m.Participant.Partition, m.Epoch}}, m.More...)
}

// A Response is a response that has only a code.
type Response struct{ Code partition.Code }

// A Verdict is the outcome of a transaction.
type Verdict uint8

// The verdicts.
const (
	Unknown Verdict = iota
	Committed
	Aborted
)

// VerdictOf returns the verdict that a request to commit, or else to abort, asks for.
func VerdictOf(commit bool) Verdict {
	if commit {
		return Committed
	}
	return Aborted
}

// Messages to all coordinators in one partition of the offsets topic.
type (
	// ResolveRequest asks whether a participant is still to get a marker for a producer ID (rule T9).
	// Only brokers send it.
	ResolveRequest struct {
		ProducerID  int64
		Participant Participant

		// The other fields are for rule T13. A group does not set them, because its transactions have always joined.
		MayBeUnjoined bool
		Epoch         int16  // of the open transaction
		AgeMs         int64  // the time since its first batch
		Name          string // the transactional ID that came with that batch, if the leader knows it
	}
	// ResolveResponse is the response to a [ResolveRequest]. TransactionCompleting means that the marker
	// is owed only if an End names the participant, which must therefore ask again soon.
	ResolveResponse struct {
		Code partition.Code
		Owed bool
	}

	// ListRequest lists transactional IDs.
	ListRequest struct {
		Partition  partition.PartitionID
		Name       string // if set, only this ID
		Unfinished bool   // only the IDs whose phase is not Idle
	}
	// ListResponse is the response to a [ListRequest]. Transactions is sorted by name.
	ListResponse struct {
		Code         partition.Code
		Transactions []Info
	}
)

// A Phase is the progress of the latest transaction of a transactional ID.
type Phase uint8

// The phases.
const (
	Idle    Phase = iota // there has been no transaction, or it has all its markers
	Open                 // it has no verdict yet
	Decided              // it has a verdict, and markers are being written
)

// Info describes a transactional ID and its latest transaction. That may be one that has written batches, and
// still waits for the markers of the previous one (rule T16).
type Info struct {
	Name      string
	Producer  Identity // the owner's present identity
	Client    string
	Broker    partition.BrokerID // the broker in which the owner is embedded, or NoBroker
	TimeoutMs int32

	Phase        Phase
	Serial       int64         // 0 before the first transaction
	Writer       Identity      // the identity of the transaction's batches
	Verdict      Verdict       // Unknown before the first transaction, and while one is open
	StartedMs    int64         // when the transaction was opened, in Unix milliseconds
	AgeMs        int64         // the time since then, on the coordinator's clock
	Participants []Participant // nil if the phase is Idle
	Inherited    bool          // the transaction is a previous owner's, and has ended

	Claim Home // the [Principals] of a remote client's generated ID, or zero
}

// Messages to participants. Their response is a [Response].
type (
	// MarkRequest delivers a verdict (rule T5). OK means that the participant has committed it. Only
	// brokers send it.
	MarkRequest struct {
		Participant Participant
		Epoch       log.Epoch // the leader epoch of a partition, as known to the sender
		Marker      log.Marker

		// The following fields need metadata level 11.
		EndsEpoch bool // see [Markers]
		// UntilReadable asks for the response once readers see a commit (rule T14). OK then does not
		// mean that the marker is committed.
		UntilReadable bool
		// More lists further partitions of the same leader. OK applies to all of them.
		More []MarkTarget
	}
	// A MarkTarget is a partition, and its leader epoch as known to the sender.
	MarkTarget struct {
		Partition partition.ID
		Epoch     log.Epoch
	}

	// CommitRequest stores offsets as part of a transaction, all or none (rule T7). It is sent to the
	// coordinator of Group, which first sends a [JoinRequest] with Name, Producer and Add.
	//
	// The code is UnknownMember, FencedInstance or StaleMember if the member may not commit, and
	// CoordinatorLoading while another transaction has one of the partitions pending.
	CommitRequest struct {
		Name     string
		Producer Identity
		Add      bool

		Group       string
		Member      string
		Instance    string
		MemberEpoch offsets.MemberEpoch // or the generation of a classic client
		// Sequence continues the member's offsets.CommitRequest.Sequence, so that a late ordinary commit
		// cannot undo this one. It is 0 for a sender without one.
		Sequence int64
		// Kafka applies Kafka's rules: a member with the current epoch may commit any partition, and
		// so may a sender without a member ID and epoch.
		Kafka      bool
		Partitions []offsets.PartitionCommit
	}
)
