package health

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// A Report is the result of a check, with the data on which it is based.
type Report struct {
	Time      time.Time // when the check started
	Problems  []Problem // worst first
	Tolerance Tolerance

	Cluster samsa.ClusterInfo
	Brokers []Broker // sorted by ID
	Topics  []Topic  // sorted by name, including Samsa's internal topics
	Groups  []Group  // sorted by name
	Backups []Backup `json:",omitempty"` // sorted by archive

	// GroupsError says why the groups could not be listed. If it is empty, Groups is complete, or
	// Config.SkipGroups was set.
	GroupsError string `json:",omitempty"`

	// Transactions lists the unfinished transactions, oldest first. If that has failed,
	// TransactionsError says why.
	Transactions      []samsa.TransactionInfo `json:",omitempty"`
	TransactionsError string                  `json:",omitempty"`

	// ServiceLimits has the usage of "job_ids" and "state_keys", each in the running instance that is nearest
	// to its limit. A name is absent if no instance uses it with a limit.
	ServiceLimits []samsa.LimitStatus `json:",omitempty"`

	// Outboxes has the SQL outboxes that use the client, and any other that has unpublished rows in
	// their databases or in those of the client's SQL handlers. It is sorted by name.
	Outboxes []Outbox `json:",omitempty"`
}

// Healthy reports whether no problem is [Degraded] or worse. If it is false, samsa status exits
// with code 3.
func (r Report) Healthy() bool {
	return !slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.Severity >= Degraded })
}

// Count returns the number of problems of a kind.
func (r Report) Count(kind Kind) int {
	n := 0
	for _, p := range r.Problems {
		if p.Kind == kind {
			n++
		}
	}
	return n
}

// Tolerance says how many more brokers may fail, whichever they are. A broker that is stopping or
// does not respond counts as having failed already.
//
// A broker with a hung disk also counts as failed. Only votes that work, and replicas that are in
// sync and undamaged, count.
type Tolerance struct {
	// Brokers may stop while the cluster keeps its controller, and every partition accepts writes
	// with AcksAll. It is 0 if that is already not the case.
	Brokers int
	Reason  string // a sentence that names the limiting quorum or partition

	// Disks may be lost for good without losing a committed record. The cluster may then need an
	// operator to become available again.
	Disks       int
	DisksReason string
}

// A Broker is a registered broker.
type Broker struct {
	samsa.BrokerInfo
	Voter   bool                // the quorum lists the broker; Status.Voting says whether its vote works
	Drained bool                // a resize has left the broker out, so it may stop
	Status  *samsa.BrokerStatus // nil if the request failed
	Error   string              `json:",omitempty"` // why Status is nil
}

// A Backup is the state of one archive, from the reports of all its writers to all brokers. It is
// never Forgotten.
//
// Each writer reports to all live brokers after every interval, for which it needs [samsa.OpOperate].
// If an archive has several writers, the smallest age counts. A broker remembers the 16 most recently
// reported continuous backups across restarts, and as many single ones. After a crash of all brokers,
// an age may be up to an hour too high until a writer reports again.
//
// A continuous backup is stale if it is older than its writer's MaxAge, if its first copy takes
// longer than that, or as soon as its writer cannot continue. After all brokers have started, its age
// is tolerated until one has run for MaxAge, but at least 5 minutes and at most an hour. An archive
// with only single backups is never stale.
//
// An archive is no longer listed after "samsa backup forget", which also holds for brokers that are
// down, or once another continuous backup was up to date a week after the archive's last report.
type Backup struct {
	samsa.BackupStatus
	Stale bool // the report has a problem of kind StaleBackup for this archive
}

// A Topic is a topic with the state of its partitions.
type Topic struct {
	Config     samsa.TopicConfig
	Internal   bool  // one of Samsa's own topics
	Restoring  bool  `json:",omitempty"` // its restore from a backup has not finished; sizes and offsets show the progress
	Bytes      int64 // size of the leaders' replicas; -1 if that of any is unknown
	Records    int64 // retained offsets outside gaps, which exceed the records after compaction or transactions; -1 if unknown
	Partitions []Partition
	Groups     []string // sorted names of the groups that consume the topic or have offsets in it
}

// A Partition is the state of one partition. The size and the offsets are the leader's, and are -1
// if unknown.
type Partition struct {
	ID            samsa.PartitionID
	Leader        samsa.BrokerID // 0 if there is none
	Replicas      []samsa.BrokerID
	ISR           []samsa.BrokerID
	Adding        []samsa.BrokerID `json:",omitempty"` // the Replicas that a reassignment is adding
	MinISR        int              // in-sync replicas that a write with AcksAll needs now; may be below the topic's setting
	Bytes         int64
	Start         samsa.Offset
	HighWatermark samsa.Offset
	Gap           samsa.Offset `json:",omitempty"` // offsets between those two that a restore is known to have left unused

	Transactional bool         `json:",omitempty"` // some offsets may be those of markers or aborted records
	Undecided     samsa.Offset `json:",omitempty"` // offsets below HighWatermark that an open transaction holds back
}

// A Group is a consumer group with its backlog.
//
// A group is stalled if a record has waited for Config.StallAfter, and its consumer has committed
// nothing in any partition for that long. A record's age comes from its timestamp, so a backfill into
// an idle topic counts as stalled until the next commit. A client that keeps committing the same
// offset counts as progressing. These cases are special:
//
//   - Waiting for an open transaction is no problem of the group; see [BlockingTransaction].
//   - A group that an operator has paused is a [PausedGroup]. It becomes [PauseExpiring] when its oldest record
//     has a quarter of its Retention or an hour left, or its backlog fills three quarters of RetentionBytes.
//   - Retries are a [FailingHandler], and later a [RetryingGroup].
//   - A call that does not return is a [SlowHandler], and later a [HungHandler], even if other keys
//     progress.
//   - A share group is not stalled in the topics of a worker that holds a lock.
//   - A recurring job that runs within its time limit is no problem, for up to a day.
//   - Scheduled records count only once they are due, even if no handler runs.
//   - Old records that wait for a member whose last commit is unknown are [Unchecked].
type Group struct {
	samsa.GroupInfo // only Name is set if the group's coordinator did not respond

	Lag  samsa.Offset // records that the group has yet to handle; -1 if unknown for any partition
	Lags []handle.Lag // by topic, sorted
	// Age is the age of the oldest such record. To keep a check cheap, this and the ages in Lags are
	// sampled from the partitions that are furthest behind or make no progress. [handle.LagOf] reads
	// all of them.
	Age time.Duration

	// Scheduled is the number of scheduled records that the group's handlers have set aside. They are no
	// Lag until they are due. Until a handler finds them due, those of a partition count as one record.
	Scheduled int `json:",omitempty"`

	// Outputs has the sorted names of the group's state, and of the topics to which its running handlers have sent
	// records since they started, up to 64 per member. Apache Kafka does not pass them on.
	Outputs []string `json:",omitempty"`

	LastCommit time.Time `json:",omitzero"` // zero if unknown
	Stalled    bool      // the report has a problem of kind StalledGroup for this group
	Paused     bool      `json:",omitempty"` // by jobs.Pause

	// FailingFor is the time for which a handler, or one route of a mux or a process, has failed on every record
	// in one member. It is 0 until the failures span a minute, while the group is paused, and on Apache Kafka.
	// It affects no problem's severity.
	FailingFor time.Duration `json:",omitempty"`

	DeadLetters     int  // -1 if unknown
	MoreDeadLetters bool // counting stopped early, so DeadLetters is a lower bound

	Error string `json:",omitempty"` // why some of the above is unknown
}
