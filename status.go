package samsa

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/metrics"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/replica/node"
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

	Limits []LimitStatus `json:",omitempty"`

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

	// HeldBytes is the size of the records that a default limit, or a lack of memory, would have
	// deleted if group HeldBy had handled them. Only a leader reports it.
	HeldBytes int64  `json:",omitempty"`
	HeldBy    string `json:",omitempty"`
}

// BrokerStatus asks one broker for its vote, its disk, its certificate, the status of backups,
// and the sizes and offsets of all its replicas. It sends a single request, needs no controller, and
// does not retry. If the broker's disk hangs, the broker responds within a second, and reports the
// sizes as unknown.
//
// The client needs [OpDescribe] without a topic or group. On Apache Kafka,
// the error matches [ErrUnsupported]. Package service/health evaluates the statuses
// of all brokers.
func (c *Client) BrokerStatus(ctx context.Context, id BrokerID) (BrokerStatus, error) {
	resp, err := c.router.BrokerAdmin().Status(ctx, id)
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
				Topic: t.Config.Name, Partition: r.ID.Partition,
				Leader: r.Leads, Bytes: r.Bytes, Start: r.Start, HighWatermark: r.HighWatermark, End: r.End, Damage: r.Damage,
				Transactional: r.Transactional, Undecided: r.Undecided, HeldBytes: r.HeldBytes, HeldBy: r.HeldBy,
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

// Durations is a latency histogram. Buckets[i] counts the events that took longer than Bound(i-1)
// and at most Bound(i). Sum is the total duration of all events.
type Durations = produce.Durations

// Stats is a snapshot of a broker's counters.
type Stats struct {
	Replicas int // partitions of which the broker hosts a replica
	Leading  int // partitions that the broker leads
	Parked   int // delayed fetches that wait for records, counted once per follower or consumer and partition

	Work *node.Work    // write counts and latencies since the broker started; nil if nothing has been written
	Disk *node.DiskUse // measured in the background after an earlier call, because the disk may hang; nil until then
}

// Stats returns a snapshot of the broker's counters.
func (b *Broker) Stats() Stats { return b.core.Stats() }

// ClientStats is a snapshot of a client's counters and of its view of the cluster. The counts of
// topics and partitions include Samsa's internal topics.
type ClientStats struct {
	Topics          int
	Partitions      int
	UnderReplicated int // partitions with a replica that is not in sync
	BelowMinISR     int // partitions that reject writes with AcksAll
	Offline         int // partitions without a reachable leader
	Open            int // open producers and consumers of this client
	Calls           int // requests of this client that are in flight

	Sent     *produce.Stats // totals of the client's producers; nil if they have sent nothing
	Buffered int            // bytes of records that have neither been acknowledged nor failed
	Read     *consume.Stats // totals of the client's consumers; nil if they have read nothing
}

// Stats returns a snapshot of the client's counters. The partition counts agree with
// [Client.Cluster].
func (c *Client) Stats() ClientStats {
	s := ClientStats{}
	for _, t := range c.router.View.Topics() {
		s.Topics++
		s.Partitions += len(t.Partitions)
	}
	info := c.Cluster()
	s.UnderReplicated, s.BelowMinISR, s.Offline = len(info.UnderReplicated), len(info.BelowMinISR), len(info.Offline)
	c.mu.Lock()
	producers := slices.Collect(maps.Keys(c.producers))
	s.Open = len(producers) + len(c.consumers)
	c.mu.Unlock()
	for _, p := range producers {
		s.Buffered += p.inner.Buffered()
	}
	s.Calls, s.Sent, s.Read = c.router.CallsInFlight(), produce.Total(&c.produceCounts), consume.Total(&c.consumeCounts)
	return s
}

// ClusterInfo describes a cluster as one client sees it. Its lists of partitions are sorted by
// topic and partition number, and include Samsa's internal topics.
type ClusterInfo struct {
	ID              string   // the permanent cluster ID; empty until the cluster is formed
	Controller      BrokerID // 0 if none is known
	Voters          []BrokerID
	Brokers         []BrokerInfo     // sorted by ID
	UnderReplicated []TopicPartition // partitions with a replica that is not in sync
	BelowMinISR     []TopicPartition // partitions with fewer than MinISR in-sync replicas, where writes with AcksAll fail
	Offline         []TopicPartition // partitions without a leader, or whose leader does not respond
}

// BrokerInfo describes one registered broker.
type BrokerInfo struct {
	ID        BrokerID
	Epoch     int64 // the broker epoch, which identifies this incarnation
	Addr      string
	Rack      string
	Fenced    bool // the broker may neither lead partitions nor be in an ISR
	Silent    bool // the broker does not respond to this client, and there is no controller to fence it
	Stopping  bool // the broker is shutting down
	Full      bool // the broker's disk has no space for records
	VoterOnly bool // the broker hosts no partitions; see Config.VoterOnly
	Replicas  int  // the number of replicas assigned to the broker
	Leading   int  // the number of partitions that the broker leads
}

// Cluster returns the cluster's brokers and its unhealthy partitions.
//
// While there is a controller, Cluster returns immediately with the state in the cluster's
// metadata. The controller fences a crashed broker at once, and an unresponsive one after
// [Config.SessionTimeout].
//
// A quorum that loses its majority also loses its controller, within twice
// [Config.ElectionTimeout]. A client from [Dial] notices up to 2 s later. Without a controller, no
// broker is fenced and no leader is elected, so Cluster then pings each broker, for up to 1 s. It
// counts the replicas on brokers that do not respond as out of sync.
func (c *Client) Cluster() ClusterInfo {
	v := c.router.View
	info := ClusterInfo{Controller: v.Controller(), Voters: slices.Clone(v.Voters())}
	if id := v.Cluster(); id != (partition.UUID{}) {
		info.ID = id.String()
	}
	silent := c.router.UnreachableBrokers(c.router.Context())
	for _, b := range v.Brokers() {
		lost := b.Fenced && b.Addr == "" // a recovery from a lost quorum has ended its session like a shutdown
		info.Brokers = append(info.Brokers, BrokerInfo{
			ID: b.ID, Epoch: int64(b.Epoch), Addr: b.Addr, Rack: b.Rack,
			Fenced: b.Fenced, Silent: silent[b.ID], Stopping: b.Stopping && !lost, Full: b.Full, VoterOnly: b.VoterOnly,
		})
	}
	for _, t := range v.Topics() {
		for n, s := range t.Partitions {
			info.addPartition(TopicPartition{t.Config.Name, PartitionID(n)}, c.router.MinISR(t, PartitionID(n)), s, silent)
		}
	}
	return info
}

// addPartition adds one partition to the brokers' counts and, if it is unhealthy, to the matching
// lists.
func (info *ClusterInfo) addPartition(p TopicPartition, minISR int, s *partition.State, silent map[BrokerID]bool) {
	for i := range info.Brokers {
		b := &info.Brokers[i]
		if slices.Contains(s.Replicas, b.ID) {
			b.Replicas++
		}
		if s.Leader == b.ID {
			b.Leading++
		}
	}
	inSync := 0
	for _, id := range s.ISR {
		if !silent[id] {
			inSync++
		}
	}
	if inSync < len(s.Replicas) {
		info.UnderReplicated = append(info.UnderReplicated, p)
	}
	if inSync < min(minISR, len(s.Replicas)) {
		info.BelowMinISR = append(info.BelowMinISR, p)
	}
	if s.Leader == partition.NoBroker || silent[s.Leader] {
		info.Offline = append(info.Offline, p)
	}
}

const (
	// statsPruneInterval is the least time for which a counter outlives its topic or group, so that a
	// metrics collector reads its final value.
	statsPruneInterval = time.Hour
	statsPruneTimeout  = 10 * time.Second
)

// startStatsPruning drops the counters of the topics and groups that two consecutive rounds find deleted.
// pruneBroker does that for the client's own broker, and is nil if there is none.
func (c *Client) startStatsPruning(pruneBroker func(obsolete func(topic string) bool)) {
	c.statsPruning = idle.NewTicker(time.Now(), statsPruneInterval)
	var topics, groups metrics.Deletions
	c.router.StartHousekeeping(c.statsPruning, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, statsPruneTimeout)
		defer cancel()
		obsoleteTopic := topics.NextRound(func(name string) bool { _, exists := c.router.View.Topic(name); return !exists })
		obsoleteGroup := groups.NextRound(func(name string) bool { return c.isGroupObsolete(ctx, name) })
		c.produceCounts.Prune(obsoleteTopic)
		c.consumeCounts.Prune(obsoleteGroup, obsoleteTopic)
		if pruneBroker != nil {
			pruneBroker(obsoleteTopic)
		}
		if topics.Pending() || groups.Pending() {
			c.statsPruning.Request()
		}
	})
}

// isGroupObsolete reports whether a group is deleted, or has neither a member nor a commit in an existing
// topic. It sends no request for a group in which the client has a consumer.
func (c *Client) isGroupObsolete(ctx context.Context, name string) bool {
	inUse := false
	c.mu.Lock()
	for consumer := range c.consumers {
		inUse = inUse || consumer.group == name
	}
	c.mu.Unlock()
	if inUse {
		return false
	}
	info, err := c.router.Groups().Describe(ctx, name)
	if err != nil {
		return errors.Is(err, ErrUnknownGroup)
	}
	for _, commit := range info.Commits {
		if _, exists := c.router.View.TopicByID(commit.ID.Topic); exists {
			return false
		}
	}
	return len(info.Members) == 0
}
