package health

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// A Problem is one finding of a check. All partitions with the same trouble share one Problem.
//
// A partition is listed only under its worst problem. Stalled groups without members share one
// [StalledGroup], whose message names the most recently active ones first. They also share
// [DeadLetters] and [MinISRMismatch] once they have not committed for Config.StallAfter.
//
// Handlers send their slowest call and one error with their heartbeats, so whoever may describe the
// group can read the first 400 bytes of that error. Apache Kafka does not pass them on. After a
// restart, an error appears with the next failed attempt.
type Problem struct {
	Kind     Kind
	Severity Severity // determined by Kind

	// The subject. All of these are zero if the problem concerns the whole cluster.
	Broker      samsa.BrokerID         `json:",omitempty"`
	Topic       string                 `json:",omitempty"` // set if all Partitions belong to one topic
	Group       string                 `json:",omitempty"`
	Archive     string                 `json:",omitempty"`
	Transaction string                 `json:",omitempty"` // a transactional ID
	Partitions  []samsa.TopicPartition `json:",omitempty"` // sorted; Message names only the first few

	// Message says what is wrong, and Remedy what to do. Both are whole sentences for people, and
	// their wording may change. Commands are enclosed in backquotes.
	Message, Remedy string

	// Groups is set instead of Group if several abandoned groups share the problem. It is sorted.
	Groups []string `json:",omitempty"`
}

// String returns the message followed by the remedy.
func (p Problem) String() string { return p.Message + " " + p.Remedy }

// A Severity ranks problems. A cluster is unhealthy if it has a problem of at least [Degraded].
type Severity int

// These are the severities, in ascending order.
const (
	Advice   Severity = iota + 1 // nothing is failing, and the state may be intended
	Warning                      // a broker or an application needs attention, or something could not be checked
	Degraded                     // the cluster works, but has lost redundancy
	Critical                     // part of the cluster does not work
)

var severityNames = []string{Advice: "advice", Warning: "warning", Degraded: "degraded", Critical: "critical"}

// String returns the severity's name in lower case.
func (s Severity) String() string {
	if s < Advice || s > Critical {
		return fmt.Sprintf("Severity(%d)", int(s))
	}
	return severityNames[s]
}

// MarshalText returns the same name as String.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a severity's name.
func (s *Severity) UnmarshalText(text []byte) error {
	found := Severity(slices.Index(severityNames, string(text)))
	if found < Advice {
		return fmt.Errorf("health: unknown severity %.32q; use advice, warning, degraded or critical", text)
	}
	*s = found
	return nil
}

// A Kind identifies a type of problem. The values are stable, and label the metrics. Later releases
// may add kinds.
type Kind string

// These are the kinds of problems.
const (
	NoLiveBroker        Kind = "no_live_broker"       // no broker is both running and reachable
	NoController        Kind = "no_controller"        // a majority of the voters is down or unreachable
	Offline             Kind = "offline"              // partitions have no leader
	BelowMinISR         Kind = "below_min_isr"        // partitions reject writes with AcksAll
	LeaderCutOff        Kind = "leader_cut_off"       // partitions cannot commit, because too few replicas can fetch from their leaders
	UnfinishedRestore   Kind = "unfinished_restore"   // topics are unavailable until their restore from a backup has finished
	Damaged             Kind = "damaged"              // a broker has corrupt replicas or metadata files
	LostVote            Kind = "lost_vote"            // a running voter has no vote, usually after the loss of its directory
	UnderReplicated     Kind = "under_replicated"     // partitions have a replica that is not in sync
	BrokerDown          Kind = "broker_down"          // a broker is fenced or unreachable
	DiskHung            Kind = "disk_hung"            // a broker's disk does not respond
	DiskFull            Kind = "disk_full"            // a broker has no space for records
	DiskLow             Kind = "disk_low"             // a broker's disk is nearly full
	NearLimit           Kind = "near_limit"           // a broker or a service approaches or has reached a limit, such as Config.MaxPartitions
	CertificateExpiring Kind = "certificate_expiring" // a broker's TLS certificate expires soon, or has expired
	StaleBackup         Kind = "stale_backup"         // a continuous backup is failing, is behind, or has stopped
	BlockingTransaction Kind = "blocking_transaction" // an unfinished transaction has held back readers for long
	PausedState         Kind = "paused_state"         // handlers cannot use their state per key; the message has the cause
	PausedHandler       Kind = "paused_handler"       // handlers without state wait for a grant, a rename or a commit; the message has the cause
	PauseExpiring       Kind = "pause_expiring"       // a paused group will soon lose records to retention, or has
	PauseIgnored        Kind = "pause_ignored"        // a paused group has members that cannot pause, as after a rollback
	StalledGroup        Kind = "stalled_group"        // a group has old records to consume, and makes no progress
	HeldRecords         Kind = "held_records"         // records or tombstones outlast a default limit, or fill the memory, because a group has not handled them
	StalledOutbox       Kind = "stalled_outbox"       // a SQL outbox in a database of this client has old unpublished rows
	OverdueJobs         Kind = "overdue_jobs"         // jobs are due, and do not reach their topic
	CronConflict        Kind = "cron_conflict"        // several services use the name of one recurring job
	WaitingRecords      Kind = "waiting_records"      // old records wait for an outage or a deploy to end; see handle.Config.MaxOutage
	CommitBeyondEnd     Kind = "commit_beyond_end"    // a group has committed an offset that its partition has not reached
	HungHandler         Kind = "hung_handler"         // a slow handler call has run for Config.StallAfter
	DeadLetters         Kind = "dead_letters"         // a group's handlers have given up on records
	NotCompacted        Kind = "not_compacted"        // an App on this client declares Compact for a topic that lacks it
	NotKept             Kind = "not_kept"             // an App on this client declares KeepUntilHandled for a topic that has a lower retention limit
	Unchecked           Kind = "unchecked"            // part of the check failed, so there may be further problems
	PausedGroup         Kind = "paused_group"         // an operator has paused a group; the message says when its oldest record expires
	RetryingGroup       Kind = "retrying_group"       // a group's handlers keep retrying old records
	FailingHandler      Kind = "failing_handler"      // a group's handlers are retrying recent records; the message has an error
	SlowHandler         Kind = "slow_handler"         // a handler call has outlasted its time limit, or a minute if it has none
	MinISRMismatch      Kind = "min_isr_mismatch"     // a topic of handlers, jobs or an outbox has another MinISR than its sources
	LeftoverTopics      Kind = "leftover_topics"      // handler topics of deleted groups or sources cannot be removed automatically
	SingleReplica       Kind = "single_replica"       // topics have one replica, although there are several brokers
	FewVoters           Kind = "few_voters"           // three or more brokers depend on fewer than three voters
)

// kindsBySeverity lists all kinds, worst first.
var kindsBySeverity = []struct {
	severity Severity
	kinds    []Kind
}{
	{Critical, []Kind{NoLiveBroker, NoController, Offline, BelowMinISR, LeaderCutOff, UnfinishedRestore, DiskHung, DiskFull}},
	{Degraded, []Kind{Damaged, LostVote, UnderReplicated}},
	{Warning, []Kind{BrokerDown, DiskLow, NearLimit, CertificateExpiring, StaleBackup, BlockingTransaction, PausedState, PausedHandler, PauseExpiring, PauseIgnored, StalledGroup, HeldRecords, StalledOutbox, OverdueJobs, CronConflict, WaitingRecords, CommitBeyondEnd, HungHandler, DeadLetters, NotCompacted, NotKept, Unchecked}},
	{Advice, []Kind{PausedGroup, RetryingGroup, FailingHandler, SlowHandler, MinISRMismatch, LeftoverTopics, SingleReplica, FewVoters}},
}

// Kinds returns all kinds of problems, worst first.
func Kinds() []Kind {
	var all []Kind
	for _, row := range kindsBySeverity {
		all = append(all, row.kinds...)
	}
	return all
}

// Severity returns the severity of all problems of this kind, or 0 if the kind is unknown.
func (k Kind) Severity() Severity {
	for _, row := range kindsBySeverity {
		if slices.Contains(row.kinds, k) {
			return row.severity
		}
	}
	return 0
}
