package samsa

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/limits"
)

// BrokerStatus is the state that only a broker itself knows. See [Client.BrokerStatus].
type BrokerStatus struct {
	ID BrokerID

	// Epoch is the broker epoch of this process, or 0 until it has registered. If BrokerInfo.Epoch
	// differs, the metadata describes another process, and this one serves no partitions yet.
	Epoch int64

	// Voting reports whether this process has a vote in the metadata quorum. It is false for a voter
	// that has lost its directory, even while ClusterInfo.Voters still lists its ID.
	Voting        bool
	QuorumProblem string     // why the broker cannot take part in the quorum; empty if no reason is known
	Learners      []BrokerID // brokers that are about to get a vote, as far as this one knows

	// MetadataDamage describes a damaged metadata file that the broker has not repaired, or is empty.
	// The broker keeps running, but may be unable to start again.
	MetadataDamage string `json:",omitempty"`

	InMemory  bool          // the broker has no directory, and its "disk" is Config.MemoryLimit
	DiskFree  int64         // bytes that the broker can still write; -1 if unknown
	DiskTotal int64         // size of the disk in bytes; -1 if unknown
	DiskWait  time.Duration // age of the oldest pending disk operation; many seconds if the disk hangs

	// CertificateNotBefore and CertificateNotAfter are the validity period of the certificate that
	// expires first in the broker's TLS chain. They are zero without TLS, and if the certificate is
	// chosen per connection.
	CertificateNotBefore, CertificateNotAfter time.Time

	Replicas       []ReplicaStatus // sorted by topic and partition, including Samsa's internal topics
	HiddenReplicas int             // replicas that are omitted because the client may not describe their topics

	Uptime  time.Duration  // time since the broker was opened
	Backups []BackupStatus `json:",omitempty"` // sorted by archive

	Limits []LimitStatus `json:",omitempty"` // empty for an earlier release

	// Unreachable lists the brokers that are running, but from which this one cannot fetch records, for
	// example because their names do not resolve or a link drops large packets. Links are tested only
	// once something has failed.
	Unreachable []BrokerID `json:",omitempty"`
	// Stalled lists those of Unreachable for which real requests fail too, and not only the test. The
	// links to the others are idle, or carry only records that are small enough to pass.
	Stalled []BrokerID `json:",omitempty"`
}

// BackupStatus summarizes what the writers of one archive have reported. See package service/backup.
type BackupStatus struct {
	Archive string // the name of the archive's store

	// Age is the time since the archive last held everything. Unless Complete is set, it is the time
	// since its first writer started.
	Age      time.Duration
	Complete bool          // the archive has a complete point
	Point    uint64        // the number of that point
	MaxAge   time.Duration // the age from which the backup is stale; 0 for a single backup, which never is
	Error    string        `json:",omitempty"` // the last failure of a writer, until the archive is up to date again

	SinceReport time.Duration // time since a writer last reported

	// Forgotten marks a record that the archive was retired, SinceReport ago, which voids the earlier
	// reports that other brokers still have. A writer that reports later adds a separate status.
	Forgotten bool `json:",omitempty"`
}

// ReplicaStatus describes one broker's replica of a partition. Its size and offsets are -1 if they
// are unknown.
type ReplicaStatus struct {
	TopicPartition
	Leader        bool   // the broker leads the partition
	Bytes         int64  // size of the stored batches
	Start         Offset // the log start offset
	HighWatermark Offset // a follower's may trail the leader's
	End           Offset // the log end offset
	Damage        string // the corruption that was found on opening, reading or scrubbing the replica; empty if none

	// Transactional is set if the replica may have the markers or aborted records of transactions.
	// Undecided is HighWatermark minus PartitionInfo.Stable. Only a leader reports it.
	Transactional bool   `json:",omitempty"`
	Undecided     Offset `json:",omitempty"`
}

// BrokerStatus asks one broker for its vote, its disk, its certificate, the status of backups,
// and the sizes and offsets of all its replicas. It sends a single request, needs no controller, and
// does not retry. If the broker's disk hangs, the broker responds within a second, and reports the
// sizes as unknown.
//
// The client needs [OpDescribe] without a topic or group. If the broker runs an older release or is
// Apache Kafka, the error matches [ErrUnsupported]. Package service/health evaluates the statuses
// of all brokers.
func (c *Client) BrokerStatus(ctx context.Context, id BrokerID) (BrokerStatus, error) {
	resp, err := c.router.BrokerStatus(ctx, id)
	if err != nil {
		return BrokerStatus{}, cluster.WrapError(fmt.Sprintf("status of broker %d", id), err)
	}
	s := BrokerStatus{
		ID: id, Epoch: int64(resp.Epoch), Voting: resp.Voting, QuorumProblem: resp.QuorumProblem, Learners: resp.Learners, MetadataDamage: resp.MetadataDamage,
		InMemory: resp.InMemory, DiskFree: resp.FreeBytes, DiskTotal: resp.TotalBytes, DiskWait: time.Duration(resp.DiskWaitMs) * time.Millisecond,
		Replicas: make([]ReplicaStatus, 0, len(resp.Replicas)), HiddenReplicas: int(resp.Hidden),
		Uptime: time.Duration(resp.UptimeMs) * time.Millisecond, Limits: limitStatuses(resp.Limits),
		Unreachable: resp.Unreachable, Stalled: resp.Stalled,
	}
	for _, b := range resp.Backups {
		s.Backups = append(s.Backups, BackupStatus{
			Archive: b.Archive, Age: b.Age, Complete: b.Complete, Point: b.Point, MaxAge: b.MaxAge, Error: b.Error,
			SinceReport: b.SinceReport, Forgotten: b.Forget,
		})
	}
	if resp.NotAfter != 0 {
		s.CertificateNotBefore, s.CertificateNotAfter = time.Unix(resp.NotBefore, 0), time.Unix(resp.NotAfter, 0)
	}
	for _, r := range resp.Replicas {
		if t, ok := c.router.View.TopicByID(r.ID.Topic); ok { // otherwise it is being created or deleted
			s.Replicas = append(s.Replicas, ReplicaStatus{
				TopicPartition: TopicPartition{Topic: t.Config.Name, Partition: r.ID.Partition},
				Leader:         r.Leads, Bytes: r.Bytes, Start: r.Start, HighWatermark: r.HighWatermark, End: r.End, Damage: r.Damage,
				Transactional: r.Transactional, Undecided: r.Undecided,
			})
		}
	}
	slices.SortFunc(s.Replicas, func(a, b ReplicaStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return s, nil
}

// LimitStatus is a broker's usage of one of the limits that begin with [Config.MaxPartitions].
type LimitStatus struct {
	// Name is "partitions", "groups", "members", "offsets", "transactional_ids", or "transactions" for
	// generated IDs and open transactions. Later releases may add names.
	Name string
	Used int64 // may exceed Max
	Max  int64 // the broker's current share of the limit; -1 if there is no limit
}

// Limits returns the broker's usage of its limits. For other brokers, see [Client.BrokerStatus].
func (b *Broker) Limits() []LimitStatus { return b.core.Limits() }

func limitStatuses(all []limits.Status) (converted []LimitStatus) {
	for _, s := range all {
		converted = append(converted, LimitStatus(s))
	}
	return converted
}
