package samsa

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/base/warnlog"
	"github.com/samsalog/samsa/internal/base/workdir"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// A Voter is a broker that takes part in the Raft quorum for the cluster's metadata. Both fields
// are required.
//
//	ID   BrokerID
//	Addr string // the same as that broker's Config.Addr
type Voter = quorum.Voter

// Config configures a broker. It needs Dir or InMemory. Without other fields, the broker is standalone.
//
// A broker opens no port unless Addr is set. It installs no signal handlers, and never exits the
// process. Several brokers can run in one process. Samsa measures the delay of Go's scheduler
// once for the whole process, and all its handlers pause briefly together while that delay is high.
//
// A broker's cache of 16 MiB holds records of the last day. Those that it has yet to write take up to half of that, and
// up to 24 MiB more with hundreds of busy partitions. Its key indexes share 6 MiB of memory, or about 24 MiB on a full
// disk, with at least 3 KiB each, and keep no files open between calls. Its scrub begins 10 s after the start.
//
// While the application computes on all cores, each hop over TCP waits for Go's scheduler. With 32 computing goroutines
// per core, a replicated send takes seconds, so compute in fewer goroutines than GOMAXPROCS.
type Config struct {
	// ID identifies the broker in its cluster. It must not be negative, and must stay the same
	// across restarts.
	//
	// The default is 1.
	ID BrokerID

	// Dir is the directory for all of the broker's data. It is locked while the broker is open. A
	// relative path refers to the working directory at the time of [Open]. If the directory is removed,
	// moved or replaced, the broker stops, and [Broker.Err] and [Broker.Close] report that. It checks
	// before it writes, at most every 10 ms, and every 5 s while it is idle. It notices the removal of
	// one partition's directory within 30 s. An FS that stores its files under other names is not checked.
	//
	// Dir is required unless InMemory, MemoryLimit or FS is set.
	Dir string

	// InMemory keeps all data in memory, so that it is lost when the broker stops. It excludes Dir and FS.
	InMemory bool

	// FS is the file system that holds Dir. Dir is locked only if FS implements [log.Locker]. A
	// custom FS receives Dir as it is. If it wraps [log.OS], make Dir absolute, or a change of the
	// working directory stops the broker.
	//
	// The default is the operating system's file system.
	FS log.FS

	// OpenFiles limits the number of files that the broker's partitions keep open. An active
	// partition needs two. When the limit is exceeded, the least recently used partition closes its
	// files. It must not be negative.
	//
	// A partition opens a third file while old records are read. Closing and reopening costs about 30 µs
	// of CPU time, and an fsync that the journal cannot share. Disk.OpenFiles in [Broker.Stats] is the
	// current count.
	//
	// The default is half of the process's limit (ulimit -n).
	OpenFiles int

	// MemoryLimit is the number of bytes of records that an in-memory broker stores. Without Dir and
	// FS, it implies InMemory. Above the limit, topics with the default RetentionBytes lose their
	// oldest records, up to the first one that a handler still needs. If that is not enough, the
	// broker rejects writes as if its disk were full. The minimum is 16 MiB.
	//
	// The default is a quarter of the memory available to the process; see [log.NewLimitedMemFS].
	//
	// On 32-bit systems, the default is at most 512 MiB. If a process runs several brokers, set the limit
	// for each. Use the same value throughout a cluster, because the smallest broker fills up first.
	MemoryLimit int64

	// DiskLimit is the number of bytes that the files in Dir may add up to, so that the broker cannot
	// fill a disk that it shares. Near the limit, the broker rejects records as if its disk were full,
	// until retention or compaction has freed space. No record expires early. The minimum is 16 MiB.
	// It requires Dir or FS; an in-memory broker has MemoryLimit instead.
	//
	// Health and metrics treat the directory as a disk of this size. The limit counts the sizes of files,
	// not their blocks. A segment takes at most 1/32 of it, and the journal and the space that is kept
	// free at most 1/16 each. Twice that space, and at least 4 MiB, is for the output of handlers. A
	// directory that is already too large opens, and rejects records until it has shrunk.
	//
	// With less than 192 MiB free, the broker compacts early. A disk stops counting as full once 112 MiB is
	// free, or 97 MiB if no record has been rejected for a minute. These sizes exclude DiskHeadroom, and are
	// smaller with a DiskLimit below 512 MiB.
	//
	// By default, there is no limit.
	//
	// Without a limit, the broker keeps 32 MiB free. With a DiskLimit or a MemoryLimit, it keeps a sixteenth of that if this
	// is less. The space for handlers is at most a quarter of the disk. The index of a state counts toward both limits, and
	// loses its deleted keys with a later merge.
	DiskLimit int64

	// DiskHeadroom is the number of bytes that the broker leaves free for other programs on the disk of
	// Dir. If less is free, it rejects records as if the disk were full. Health and metrics do not count
	// the headroom as free space. An in-memory broker ignores it.
	//
	// Zero and negative values mean none.
	DiskHeadroom int64

	// MaxPartitions and the five limits below keep a faulty client from exhausting the memory of the
	// process. A request that would exceed one fails with [ErrLimitExceeded], and health warns from 80%.
	// Existing state always loads, replicates and recovers. Existing groups, the brokers' own clients and
	// the topics of handlers may exceed a count by up to a quarter. Zero selects a default in proportion to
	// the memory available to the process, as for MemoryLimit. A negative value means no limit.
	//
	// MaxPartitions limits the partitions of which this broker has a replica. Each other partition in the
	// cluster counts a sixteenth. The default is one per 24 KiB of memory, and at most 500,000.
	//
	// Each other topic counts an eighth, and each 8 KiB of Kafka's topic configs counts as a partition.
	// The controller checks new partitions against the limit of every running broker, so a voter without
	// data permits up to sixteen times its own value.
	MaxPartitions int

	// MaxGroups limits the consumer groups. The brokers that can take over each other's groups share this
	// limit and the next three, so give them the same values. The default is one per 64 KiB of memory.
	//
	// A broker's share is the fraction of its replicas of __consumer_offsets that it leads, and at least a
	// third. Once two thirds of the limit are used, a group without members and offsets expires after 10
	// minutes. A group that holds over half of a limit cannot exceed it with new members or offsets.
	MaxGroups int

	// MaxMembers limits the members of all groups. Each 4 KiB of subscriptions and assignments counts as
	// another member. The default is one per 128 KiB of memory.
	//
	// About 23 assigned partitions take 4 KiB. If a topic's new partitions would exceed the limit and its
	// reserve, a group of remote consumers gets them only once there is space, and the broker logs a
	// warning. A consumer that has lost its session also waits for space.
	MaxMembers int

	// MaxOffsets limits the committed offsets of all groups, including those in open transactions. Each
	// 128 bytes of metadata count as another offset. The default is one per 4 KiB of memory.
	//
	// In a group that has offsets, members can commit all their assigned partitions even at the limit.
	MaxOffsets int

	// MaxTransactionalIDs limits the transactional IDs that applications have named. The default is one per
	// 64 KiB of memory. Generated IDs and open transactions have a separate limit: this one, or twice the
	// default if that is more.
	//
	// Once two thirds of either limit are used, idle IDs expire early, oldest first. A generated ID
	// expires after its transaction timeout plus a minute. A remote client's named ID expires after its
	// timeout plus an hour, if it has had one owner and at most one transaction, like Flink's ID per
	// checkpoint.
	MaxTransactionalIDs int

	// MaxCommitBytes limits one commit of offsets, in which each partition takes 64 bytes, the group's name
	// and its metadata. The default is 1/32 of the memory, and at most 64 MiB.
	MaxCommitBytes int64

	// Addr is the address at which other brokers and clients reach this broker, in the format that
	// Transport expects. Addr and Transport must be set together.
	//
	// If Addr is empty, the broker is standalone, and only its own client can reach it.
	Addr string

	// Transport connects the broker to other brokers and to clients.
	//
	// It is nil for a standalone broker.
	Transport transport.Transport

	// Voters lists the brokers that form the metadata quorum: one, three or five. Give every broker
	// the same list. Two voters cannot fail over safely.
	//
	// The list is used to form the cluster at the first start, when all voters must be running.
	// After that, the list stored in the cluster takes precedence. A broker that is not listed
	// joins without a vote; see [Client.AddVoter].
	//
	// An outdated list keeps working, but update it after the cluster has grown from one broker. A
	// broker that is configured as the only voter founds a new cluster if its directory is empty,
	// unless the other voters reach it within FoundingDelay.
	//
	// By default, this broker is the only voter.
	//
	// A broker that is listed later gets no vote, and warns of that after 30 s. If all voters move to new addresses, a
	// non-voter that keeps its own finds them within about 10 s, or 25 s if it has restarted.
	Voters []Voter

	// FoundingDelay is how long a broker with an empty directory that is configured as the only voter
	// listens for an existing cluster, before it founds one. If the voters of a cluster that has grown
	// from this broker reach it in that time, it rejoins them. A negative value means no delay.
	//
	// The default is three times ElectionTimeout if other machines can reach Addr, and otherwise
	// ElectionTimeout. There is no delay for a standalone broker, for the first one on a
	// [transport.Network], or for a new in-memory broker that only this machine can reach.
	//
	// Raise it if a DNS name takes longer to follow a new machine. A broker that the voters reach too
	// late stops with an error. It only logs the conflict if it was restarted or has run for ten
	// minutes, if it neither had a vote in the first cluster nor founded it alone, if it was removed
	// from that cluster, or if its address has changed.
	FoundingDelay time.Duration

	// VoterOnly makes the broker vote in the quorum without hosting any partitions. With such a
	// third broker, two brokers that hold data can fail over safely.
	VoterOnly bool

	// Rack names the broker's failure domain, such as a rack or an availability zone. The replicas
	// of a partition are spread across racks. It is optional.
	Rack string

	// DisableSelfHealing leaves these tasks to an operator. Give every broker the same value.
	//
	//   - Returning the vote of a voter that has an empty directory: [Client.AddVoter].
	//   - Returning a leadership to the preferred replica, 30 s after that is in sync: [Client.TransferLeader].
	//   - Replacing the replicas and the vote of a broker that has been down for an hour: [Client.Drain].
	//   - Electing a leader while a replica stays absent after a power failure: [Client.ElectUnclean].
	//   - Deleting the empty handler topics of deleted groups and sources: [Client.DeleteTopic].
	//   - Repairing damaged metadata and sole replicas from memory, a backup or a checksum.
	//
	// The hour before a replacement counts only time in which the cluster is running. Replicas are copied at
	// the rate of the last resize, or at 50 MiB/s if none was given, which also limits other reassignments
	// meanwhile. A broker takes a replica only if a tenth of its disk, or 1 GiB if that is less, stays free.
	// Partitions that you have assigned yourself are left alone until the next complete resize or drain.
	// Once the lost broker has run for an hour again, its replicas and its vote move back, unless you have
	// changed them since.
	DisableSelfHealing bool

	// SessionTimeout is how long the controller waits for a broker's heartbeat before it fences the
	// broker and elects other leaders for its partitions. If the connection to the broker breaks,
	// that happens at once.
	//
	// The default is 3 s.
	SessionTimeout time.Duration

	// HeartbeatInterval is how often the broker sends a heartbeat to the controller. It must be at
	// most half of SessionTimeout.
	//
	// The default is a sixth of SessionTimeout.
	HeartbeatInterval time.Duration

	// ReplicaLag is how long an in-sync replica may leave records unfetched before its leader
	// removes it from the ISR. Until then, writes with [AcksAll] wait for that replica. Once a
	// replica has fetched a record, it may take ten times as long to fsync it, to allow for a slow
	// disk. A leader from which too few replicas can fetch is replaced after twice the longer of
	// ReplicaLag and SessionTimeout, and a few seconds.
	//
	// The default is SessionTimeout.
	ReplicaLag time.Duration

	// ElectionTimeout is how long voters wait to hear from the controller before they elect a new
	// one. The actual wait is up to twice as long.
	//
	// The default is 1 s.
	ElectionTimeout time.Duration

	// Authorize decides whether a client may perform an operation. If it returns an error, the
	// client's call fails with [ErrDenied]. Authorize is called concurrently, and each call delays
	// the client's request. Give every broker the same rules. A panic is logged, and denies the request.
	//
	// Authorize is not called for other brokers or their own clients, because a broker has access
	// to all records anyway. To keep a client from posing as a broker, use TLS certificates and set
	// tcp.Config.BrokerName.
	//
	// While ACLs are enforced, a request needs both them and Authorize. Only ACLs hide the names of topics.
	// With neither, any client that can connect may do everything.
	//
	// Authorize also sees the topics that Samsa creates. Handlers need every operation on their supporting
	// topics. With a state, they need that on its topics too, and OpDescribe on their group. Sending or
	// delivering jobs needs OpWrite for the topic, OpTransact, OpJoin on the group of the topic's scheduler,
	// and OpCreate, OpRead, OpWrite and OpDelete on TOPIC.commands-HASH and TOPIC.jobs-HASH. Using another
	// client's generated transactional ID also needs OpOperate.
	Authorize func(Request) error

	// RequireACLs makes the broker enforce the cluster's ACLs from its first request on, even with an empty
	// directory. A client without an ACL may then do nothing, so add the first super user or grants through
	// [Broker.Client] or the admin socket, which are exempt. Give every broker the same value.
	//
	// The broker also switches enforcement on for the whole cluster, and [Client.EnforceACLs] cannot switch
	// it off while the broker runs. It stays on if you remove the setting.
	//
	// By default, ACLs apply only after a call of Client.EnforceACLs.
	RequireACLs bool

	// MaxTransactionTimeout is the longest timeout that a [Transactor] or a Kafka client may choose, like
	// Kafka's transaction.max.timeout.ms. If a transaction's owner dies, readers and retention wait for
	// its timeout. The minimum is 2 minutes. Give every broker the same value.
	//
	// Raise it together with Flink's transaction.timeout.ms if a job may be down for longer.
	//
	// The default is an hour.
	MaxTransactionTimeout time.Duration

	// Assignors registers custom partition assignors for consumer groups, in addition to the
	// built-in ones. A consumer selects one by name with ConsumerConfig.Assignor. Give every broker
	// the same assignors.
	Assignors map[string]Assignor

	// GroupExpiry deletes a consumer group and its offsets once it has had neither a member nor a commit
	// for this long, like Kafka's offsets.retention.minutes. It covers the groups of Kafka clients too,
	// but not those with a ConsumerConfig.CommitRetention. Only the running time of the group's
	// coordinator counts, so a stop or a wrong clock expires nothing. Give every broker the same value.
	//
	// Each broker counts that time for itself, and a restart loses up to an hour of it. A group does not
	// expire while a transaction has offsets pending for it, or while its topics are being restored.
	// Handlers with state, or whose App declares their topic with KeepUntilHandled, are exempt. So are processes,
	// cron jobs, and a restored group until its next start. The jobs and dead letters of an expired group remain.
	//
	// Zero means that groups are kept as long as their topics.
	GroupExpiry time.Duration

	// Logger receives the log messages of the broker and its own client.
	//
	// By default, warnings and errors go to [slog.Default]. For silence, use [slog.DiscardHandler].
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.Voters, c.Assignors = slices.Clone(c.Voters), maps.Clone(c.Assignors)
	if c.ID == 0 {
		c.ID = 1
	}
	if c.FS == nil || c.FS == log.OS() {
		c.Dir = workdir.Resolve(c.Dir)
	}
	if c.SessionTimeout == 0 {
		c.SessionTimeout = 3 * time.Second
	}
	if c.HeartbeatInterval == 0 {
		c.HeartbeatInterval = c.SessionTimeout / 6
	}
	if c.ReplicaLag == 0 {
		c.ReplicaLag = c.SessionTimeout
	}
	if c.MaxTransactionTimeout == 0 {
		c.MaxTransactionTimeout = txn.DefaultTimeoutLimit
	}
	c.MaxTransactionTimeout = min(c.MaxTransactionTimeout, txn.MaxTimeout)
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = time.Second
	}
	if c.Logger == nil {
		c.Logger = warnlog.New()
	}
	return c
}

// validate reports all problems of c in one error. Defaults must already be applied.
func (c Config) validate() error {
	var errs []error
	add := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.ID < 0 {
		add("ID is %d; broker ids begin at 1", c.ID)
	}
	if c.OpenFiles < 0 {
		add("OpenFiles is %d; it may be 1 or more, or 0 for half of the process's limit", c.OpenFiles)
	}
	if c.MemoryLimit != 0 && c.MemoryLimit < 16<<20 {
		add("MemoryLimit is %d; it must be 16 MiB or more, or 0 for a quarter of the process's memory", c.MemoryLimit)
	}
	if c.DiskLimit != 0 && c.DiskLimit < 16<<20 {
		add("DiskLimit is %d; it must be 16 MiB or more, or 0 for no limit", c.DiskLimit)
	}
	switch hasFiles := c.Dir != "" || c.FS != nil; {
	case hasFiles && c.InMemory:
		add("InMemory is set together with Dir or FS; remove one of them")
	case hasFiles:
	case !c.InMemory && c.MemoryLimit == 0:
		add("Dir is empty; set it, or set InMemory to lose all records when the broker stops")
	case c.DiskLimit != 0:
		add("DiskLimit is set, but the broker stores its records in memory; set Dir, or use MemoryLimit")
	}
	if (c.Addr == "") != (c.Transport == nil) {
		add("Addr %q and Transport go together: give both or none", c.Addr)
	}
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"SessionTimeout", c.SessionTimeout}, {"HeartbeatInterval", c.HeartbeatInterval}, {"ReplicaLag", c.ReplicaLag},
		{"ElectionTimeout", c.ElectionTimeout},
	} {
		if d.value < time.Millisecond {
			add("%s is %v; it must be 1ms or more", d.field, d.value)
		}
	}
	if c.HeartbeatInterval > c.SessionTimeout/2 {
		add("HeartbeatInterval is %v; it must be at most half of SessionTimeout, %v", c.HeartbeatInterval, c.SessionTimeout)
	}
	if c.MaxTransactionTimeout < txn.MinTimeoutLimit {
		add("MaxTransactionTimeout is %v; it must be %v or more, or 0 for an hour", c.MaxTransactionTimeout, txn.MinTimeoutLimit)
	}
	if c.GroupExpiry != 0 && c.GroupExpiry < time.Minute {
		add("GroupExpiry is %v; it must be 1m or more, or 0 to keep groups", c.GroupExpiry)
	}
	if len(c.Rack) > control.MaxRack {
		add("Rack has %d bytes; the limit is %d", len(c.Rack), control.MaxRack)
	}
	const maxAddr = 1 << 10 // the longest address that other brokers decode
	if len(c.Addr) > maxAddr || slices.ContainsFunc(c.Voters, func(v Voter) bool { return len(v.Addr) > maxAddr }) {
		add("Addr or an address in Voters has more than %d bytes", maxAddr)
	}
	for i, v := range c.Voters {
		if v.ID < 1 || slices.ContainsFunc(c.Voters[:i], func(w Voter) bool { return w.ID == v.ID || w.Addr == v.Addr }) {
			add("Voters has broker %d at %q; give each voter an id above 0 and an address of its own", v.ID, v.Addr)
		}
		if v.ID == c.ID && v.Addr != c.Addr {
			add("Addr is %q; Voters has %q for broker %d", c.Addr, v.Addr, v.ID)
		}
	}
	for name, f := range c.Assignors {
		if f == nil || group.BuiltIn(name) || len(name) > group.MaxName {
			add("Assignors has %.32q; it needs a function, and a name of its own with at most %d bytes", name, group.MaxName)
		}
	}
	if len(c.Voters) > 0 && c.Transport == nil {
		add("Voters needs a Transport")
	}
	if len(errs) > 0 {
		return fmt.Errorf("samsa: bad Config: %w", errors.Join(errs...))
	}
	return nil
}

// resolveLimits returns the limits of c, with the defaults for this process.
func (c Config) resolveLimits() limits.Amounts {
	return limits.Resolve(limits.Amounts{
		limits.Partitions: int64(c.MaxPartitions), limits.Groups: int64(c.MaxGroups), limits.Members: int64(c.MaxMembers),
		limits.Offsets: int64(c.MaxOffsets), limits.TransactionalIDs: int64(c.MaxTransactionalIDs), limits.CommitBytes: c.MaxCommitBytes,
	}, sysmem.Available())
}

// DialConfig configures a client that connects to a cluster with [Dial].
type DialConfig struct {
	// Addrs lists the addresses of brokers to bootstrap from. The client needs only one of them to
	// respond, and discovers the other brokers from it.
	Addrs []string

	// Transport connects the client to the brokers. It is required.
	Transport transport.Transport

	// Logger receives the client's log messages.
	//
	// By default, warnings and errors go to [slog.Default]. For silence, use [slog.DiscardHandler].
	Logger *slog.Logger
}
