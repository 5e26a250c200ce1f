package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/replica/roles"
)

// A Kind says what a message between brokers is.
type Kind uint8

// The kinds of messages that brokers send one another.
const (
	KindPing Kind = iota + 1
	KindFetch
	KindRegister
	KindHeartbeat
	KindAlterISR
	KindLogEnds
	KindQuorum
	KindDiscard
)

// A Message is a request to another broker, or its answer. It is immutable once
// it has been handed over.
type Message struct {
	Kind Kind
	Head []byte
	Data [][]byte
}

// Peers reaches other brokers at their addresses. Calls overlap.
type Peers interface {
	Call(ctx context.Context, addr string, m Message) (Message, error)
}

// Quorum is the controllers' agreement: a *quorum.Quorum. Calls overlap.
type Quorum interface {
	Propose(ctx context.Context, term log.Epoch, data []byte) (log.Offset, error)
	Status() quorum.Status
	Watch() (quorum.Status, <-chan struct{})
	Gone(id partition.BrokerID)
	StepAside(ctx context.Context)
	ChangeVoters(ctx context.Context, c quorum.Change) (log.Offset, error)
}

// Config says how a node works. All fields are needed unless they say otherwise.
type Config struct {
	Self        partition.BrokerID
	Addr        string // where other brokers and clients reach this one; may be empty for a broker alone
	Rack        string // may be empty
	Dir         string
	FS          log.FS
	InMemory    bool           // the FS is memory: topics get bounds by default
	Voters      []quorum.Voter // empty: a broker alone
	VoterOnly   bool           // it gets no copies of partitions
	OpenFiles   int            // limit of the files of all partitions; 0: see log.NewFileLimit
	Incarnation partition.UUID // new at each start; Open has the directory's lives counted in it
	Fresh       partition.UUID // the directory's id if it is new

	HeartbeatInterval time.Duration
	SessionTimeout    time.Duration
	ReplicaLag        time.Duration // how long an in-sync replica may leave records unfetched; see syncLag
	FetchWait         time.Duration
	CallTimeout       time.Duration // of a call that does not park

	Logger *slog.Logger
	// OnRole is told of each change of a replica's role, in order a partition. Led is
	// nil when this broker does not lead it. It must not block.
	OnRole func(id partition.ID, topic string, led *Led)
}

// syncLag is how long an in-sync replica may take to hold a record for good. It is longer
// than ReplicaLag, because a replica that fetches lives, and its disk may be slow. A proposal
// to the controller is over by then.
func (c *Config) syncLag() time.Duration { return 10 * max(c.ReplicaLag, c.CallTimeout) }

// A Node runs the partitions of one broker.
type Node struct {
	*common
	*desk       // where requests to the controller arrive
	*membership // what the controller knows of this broker
	*assigner   // the roles that replicas must get
	shared      shared

	dir     *datadir.Dir
	memory  *log.Memory // of all partitions
	flushes *log.FlushLimit
	space   *log.Space
	files   *log.FileLimit // nil: the disk is memory
	spill   spill

	servings  sync.Pool // of *serving, idle
	exchanges sync.Pool // of *exchange, likewise
	cold      coldSets  // of the followers of this broker
	readers   readSessions

	closing sync.Once
	closed  error // what Close returned

	replicas map[partition.ID]*Replica // the picture's lock guards it

	upgradeWarned map[partition.UUID]bool // by topic; belongs to runRoles
	first         *firstRound
}

// tailBytes is how much of what was appended last a broker keeps in memory.
const tailBytes = 16 << 20

// Open locks the directory, reads it, and opens every partition in it. It starts nothing. The
// directory stays locked until Close returns. If it is locked already, the error is
// log.ErrLocked.
func Open(cfg Config) (*Node, error) {
	cfg.Voters = slices.Clone(cfg.Voters)
	watch := watchDisk(cfg.FS)
	_, eager := cfg.FS.(*log.MemFS)
	if !eager { // memory always answers
		cfg.FS = watch
	}
	budget := memoryBudget(&cfg)
	n := &Node{
		common: newCommon(&cfg, eager),
		memory: log.NewMemory(tailBytes), flushes: log.NewFlushLimit(16), space: log.NewSpace(cfg.FS, cfg.Dir, min(reserve, budget/16)),
		replicas: make(map[partition.ID]*Replica), upgradeWarned: make(map[partition.UUID]bool), first: newFirstRound(),
	}
	n.handle = n.Handle
	if !eager {
		n.files = log.NewFileLimit(cfg.OpenFiles)
	}
	n.spill.segment = max(budget/64, 64<<10)
	var err error
	n.dir, err = datadir.Open(datadir.Config{
		FS: cfg.FS, Path: cfg.Dir, Self: cfg.Self, Fresh: cfg.Fresh, Log: n.logConfig, Tell: n.noteCopy, Each: eachOf(eager),
	})
	if err != nil {
		return nil, err
	}
	n.markOld = n.dir.MarkOld
	cfg.Incarnation = cfg.Incarnation.WithLife(n.dir.Life())
	n.desk = newDesk(n.common)
	n.assigner = &assigner{common: n.common, agenda: roles.NewAgenda(cfg.Self, n.table, n.dir.Has)}
	n.membership = newMembership(n.common, n.dir, n.space, watch, n.assigner)
	n.shared = shared{
		common: n.common, dir: n.dir, roles: n.assigner, controller: n.membership,
		fetchers: &fetcherSet{common: n.common, all: make(map[partition.BrokerID]*fetcher)},
	}
	return n, nil
}

// Directory identifies the data directory, for good.
func (n *Node) Directory() partition.UUID { return n.dir.ID() }

// Incarnation identifies this process, and is later than those of all that have had the
// directory open before.
func (n *Node) Incarnation() partition.UUID { return n.cfg.Incarnation }

// FS is the node's disk. All that the broker writes to it goes this way, so that the node
// notices when it does not answer.
func (n *Node) FS() log.FS { return n.cfg.FS }

// Attach gives the node what it works with. It comes before all but Open.
func (n *Node) Attach(peers Peers, q Quorum) { n.peers, n.quorum = peers, q }

// Run registers the broker and does its work until ctx ends or the node fails,
// and returns the failure. All that it started has ended when it returns.
func (n *Node) Run(ctx context.Context) error {
	release := context.AfterFunc(ctx, func() { n.stop(nil) })
	defer release()
	var loops sync.WaitGroup
	loops.Go(n.runRoles)
	loops.Go(n.runMembership)
	loops.Go(n.runController)
	loops.Go(n.runClock)
	j := n.janitor()
	loops.Go(j.runCheckpoints)
	loops.Go(j.runRetention)
	loops.Go(j.runCompactor)
	loops.Go(j.runScrubber)
	loops.Go(n.runDiskWatch)
	loops.Go(n.watchUpgrade)
	loops.Go(n.runWatermarks)
	loops.Wait()
	n.resignAll()
	n.workers.close()
	if err := context.Cause(n.ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func (n *Node) janitor() *janitor { return &janitor{n.common, n.hosted, n.space, n.first} }

// Close flushes and closes all logs, after Run has returned or if it was never
// called, leaves the clean mark if that went well and the node had not failed, and
// unlocks the directory. Again: no effect.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.stop(nil)
		n.closed = n.closeLogs()
		if n.closed == nil && !n.failed.Load() {
			if n.closed = n.saveWatermarks(); n.closed == nil {
				n.closed = n.dir.MarkClean(n.Epoch())
			}
		}
		n.closed = errors.Join(n.closed, n.dir.Unlock()) // last: nothing of this node writes any more
	})
	return n.closed
}

func (n *Node) closeLogs() error {
	all := n.hosted()
	errs := make([]error, len(all), len(all)+1)
	each(len(all), func(i int) {
		if errs[i] = all[i].Log.Close(); errs[i] == nil && !n.failed.Load() {
			errs[i] = all[i].saveArrivals(true)
		}
	})
	return errors.Join(append(errs, n.dir.CloseLogs())...)
}

func (n *Node) replica(id partition.ID) *Replica {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.replicas[id]
}

// A sight is what a node knows of a partition at one moment.
type sight struct {
	r       *Replica         // nil: there is none here
	st      *partition.State // nil: the metadata does not know it
	settled <-chan struct{}  // closes when the roles have caught up with the table; nil: they have
	changed <-chan struct{}  // closes when the metadata changes
}

func (n *Node) look(id partition.ID) sight {
	n.mu.RLock()
	defer n.mu.RUnlock()
	st, _ := n.table.Partition(id)
	return sight{n.replicas[id], st, n.settled, n.changed}
}

func (n *Node) hosted() []*Replica {
	n.mu.RLock()
	defer n.mu.RUnlock()
	ids := slices.SortedFunc(maps.Keys(n.replicas), partition.ID.Compare)
	all := make([]*Replica, len(ids))
	for i, id := range ids {
		all[i] = n.replicas[id]
	}
	return all
}
