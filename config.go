package samsa

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// A Voter is a broker that takes part in the agreement on the cluster's metadata. Both fields
// are needed.
//
//	ID   BrokerID
//	Addr string // as in the Config of that broker
type Voter = quorum.Voter

// A Config says how a broker works. The zero value is a single broker in memory.
//
// A broker opens no port unless Addr is given. It handles no signals, has no global state,
// never exits the process, and prints nothing.
type Config struct {
	// ID is the broker's number. It never changes.
	//
	// Zero means 1. It must not be negative.
	ID BrokerID

	// Dir is the directory for all data of the broker. The broker keeps it locked while it is
	// open.
	//
	// Empty means memory, unless FS is given.
	Dir string

	// FS is the disk. Dir is locked if FS is a [log.Locker].
	//
	// Nil means the operating system's disk if Dir is given, and memory otherwise.
	FS log.FS

	// OpenFiles limits the files that the partitions of this broker keep open. A partition in use
	// needs two. Above the limit, the partition that was idle for longest closes its files.
	//
	// Zero means half of what the process may open (ulimit -n). It must not be negative.
	OpenFiles int

	// MemoryLimit is how many bytes of records a broker without Dir and FS keeps. Above it, topics
	// with the default RetentionBytes lose their oldest records. If that is not enough, the broker
	// refuses records as if its disk were full.
	//
	// Zero means a quarter of the memory that the process may use: see [log.NewLimitedMemFS].
	// Otherwise the least value is 16 MiB.
	MemoryLimit int64

	// Addr is the address at which other brokers and clients reach this one, in the form that
	// Transport uses.
	//
	// Empty means a single broker that nothing else reaches.
	Addr string

	// Transport connects the brokers.
	//
	// Nil means none: a broker alone.
	Transport transport.Transport

	// Voters are the brokers that agree on the metadata: one, three or five. Give every broker
	// the same list. Two brokers cannot fail over safely.
	//
	// The list counts at the first start. Afterwards the list that the cluster has agreed on
	// wins. A broker that the list does not name joins without a vote: see [Client.AddVoter].
	//
	// Empty means this broker alone.
	Voters []Voter

	// VoterOnly says that the broker votes, but keeps no partitions. With such a third broker,
	// two brokers with data fail over safely.
	//
	// False means that it keeps partitions.
	VoterOnly bool

	// Rack names the place of the broker. Replicas are spread over racks.
	//
	// Empty means that the place is not known.
	Rack string

	// SessionTimeout is how long the controller waits for a silent broker. Then other brokers
	// lead its partitions. If the broker's link breaks, they do so at once.
	//
	// Zero means 3 s.
	SessionTimeout time.Duration

	// HeartbeatInterval is how often a broker reports to the controller.
	//
	// Zero means a sixth of SessionTimeout.
	HeartbeatInterval time.Duration

	// ReplicaLag is how long an in-sync replica may leave records unfetched. After that its
	// leader commits records without it. Until then acks=all writes wait for it. A replica
	// that has fetched a record may take ten times as long to sync it, because its disk may
	// be slow.
	//
	// Zero means SessionTimeout.
	ReplicaLag time.Duration

	// ElectionTimeout is how long voters wait for a silent controller before they elect
	// another. They wait up to twice as long.
	//
	// Zero means 1 s.
	ElectionTimeout time.Duration

	// Authorize returns an error if a client must not do what it asks for. The client's call then
	// fails with [ErrDenied]. Calls of Authorize overlap, and the client waits for each of them.
	// Give every broker the same rules.
	//
	// Brokers and their own clients are not asked about, because a broker holds all records. So
	// connect with certificates, and set tcp.Config.BrokerName. Each client that can connect sees
	// the names of all topics.
	//
	// Nil means that each client that can connect may do everything.
	Authorize func(Request) error

	// Assignors are your own ways to share out the partitions of a group. A consumer chooses one by
	// its name, in ConsumerConfig.Assignor. Give every broker the same.
	//
	// Nil means only those that Samsa has.
	Assignors map[string]Assignor

	// Logger receives what an operator should know.
	//
	// Nil means silence.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.Voters, c.Assignors = slices.Clone(c.Voters), maps.Clone(c.Assignors)
	if c.ID == 0 {
		c.ID = 1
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
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// validate reports every problem of a complete config at once.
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
	if len(c.Rack) > control.MaxRack {
		add("Rack has %d bytes; the limit is %d", len(c.Rack), control.MaxRack)
	}
	const maxAddr = 1 << 10 // other brokers decode no longer one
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

// A DialConfig says how a client without a broker reaches a cluster.
type DialConfig struct {
	// Addrs are addresses of brokers. The client needs one that answers, and learns the others
	// from it.
	Addrs []string

	// Transport connects to the brokers of the cluster.
	Transport transport.Transport

	// Logger receives what an operator should know.
	//
	// Nil means silence.
	Logger *slog.Logger
}
