package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// maxEntryBytes is the maximum size of a proposed entry.
const maxEntryBytes = 1 << 20

// A Voter is the broker ID and address of a quorum member.
type Voter struct {
	ID   partition.BrokerID
	Addr string
}

// Peers is the transport to the other brokers. Call delivers msg to [Quorum.Handle] on the broker
// at addr and returns the response. It is called concurrently. After an error, msg may or may not
// have been delivered. Neither side may modify the bytes after passing them on.
type Peers interface {
	idle.Link
	idle.SilenceDetector
	Call(ctx context.Context, addr string, msg []byte) ([]byte, error)
}

// Config configures one broker's part in the quorum. Self and Directory are required.
type Config struct {
	// Self is this broker's ID.
	Self partition.BrokerID

	// Directory is the ID of the data directory. The caller generates it randomly once, and stores
	// it durably in that directory before calling Open. Self and Directory together are this
	// voter's identity.
	Directory partition.UUID

	// Dir is the directory for the quorum's files. It is created if it does not exist.
	Dir string

	// FS is the file system that holds Dir.
	//
	// Nil means a new in-memory file system, which is discarded with the quorum.
	FS log.FS

	// Addr is the address at which other brokers reach this one.
	//
	// Empty means this broker's address in Voters. A sole voter needs no address.
	Addr string

	// Voters lists the initial voters, and must be the same on all of them. It defines the
	// membership only until the cluster is formed; after that it only supplies addresses. A broker
	// that is not listed is an observer until an operator adds it.
	//
	// Empty means that this broker is the sole voter.
	Voters []Voter

	// FoundingDelay returns how long a new broker that is the only one in Voters waits for an
	// invitation to an existing cluster, before it founds one. [Engine.Begin] calls it.
	//
	// Nil means no delay.
	FoundingDelay func() time.Duration

	// Brokers returns the brokers that are registered in the applied state. It is called on the
	// same goroutine as the Applier. The registrations supply current addresses, and decide which
	// directory a broker ID stands for.
	//
	// Nil means that the state has no registrations.
	Brokers func() []partition.Broker

	// RestoreVotes makes this voter, while it is the leader, replace a member whose broker has
	// registered with another directory. It needs Brokers.
	RestoreVotes bool

	// RepairFiles lets this broker rewrite its damaged files from memory, and correct flipped
	// bits when it starts. Otherwise it only reports them in [Status.Damage].
	RepairFiles bool

	// Tick is the quorum's unit of time. The leader sends one heartbeat per tick. An idle leader
	// sends them in pairs over TCP, and over another network once no call has failed for a minute.
	//
	// Zero means 100 ms.
	Tick time.Duration

	// ElectionTicks is the election timeout: the number of ticks without hearing from a leader
	// after which a follower campaigns. For each election, a follower picks a random timeout
	// between this value and twice this value.
	//
	// Zero means 10.
	ElectionTicks int

	// Slack returns how much longer than usual a peer may currently take to respond, because a process is
	// short of CPU time. It must be safe for concurrent use.
	//
	// Nil allows only for the delays of this process.
	Slack func() time.Duration

	// SnapshotBytes is the total size of the entries applied between two snapshots. A broker takes
	// them earlier, and keeps fewer entries: see snapshot_policy.go.
	//
	// Zero means 64 MiB.
	SnapshotBytes int64

	// KeepEntries is the number of entries retained in the log after a snapshot, so that a voter
	// that lags by no more than this does not have to download a snapshot.
	//
	// Zero means 10,000.
	KeepEntries int

	// Logger receives events of interest to an operator.
	//
	// Nil disables logging.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = log.NewMemFS()
	}
	if c.FoundingDelay == nil {
		c.FoundingDelay = func() time.Duration { return 0 }
	}
	if c.Slack == nil {
		c.Slack = busy.Slack
	}
	c.Tick = cmp.Or(c.Tick, 100*time.Millisecond)
	c.ElectionTicks = cmp.Or(c.ElectionTicks, 10)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 64<<20)
	c.KeepEntries = cmp.Or(c.KeepEntries, 10_000)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if len(c.Voters) == 0 {
		c.Voters = []Voter{{ID: c.Self, Addr: c.Addr}}
	}
	c.Voters = slices.SortedFunc(slices.Values(c.Voters), func(a, b Voter) int { return int(a.ID) - int(b.ID) })
	return c
}

// validate reports all problems of c in one error. The defaults must already be applied.
func (c Config) validate() error {
	var errs []error
	if c.Self < 1 {
		errs = append(errs, fmt.Errorf("Self is %d; broker ids begin at 1", c.Self))
	}
	if c.Directory == (partition.UUID{}) {
		errs = append(errs, errors.New("Directory is zero"))
	}
	if c.Tick < 0 {
		errs = append(errs, fmt.Errorf("Tick is %v", c.Tick))
	}
	if c.ElectionTicks < 2 {
		errs = append(errs, fmt.Errorf("ElectionTicks is %d; it must be above 1", c.ElectionTicks))
	}
	if c.SnapshotBytes < 0 || c.KeepEntries < 0 {
		errs = append(errs, fmt.Errorf("SnapshotBytes is %d and KeepEntries %d", c.SnapshotBytes, c.KeepEntries))
	}
	if len(c.Voters) > maxVoters {
		errs = append(errs, fmt.Errorf("%d Voters; the limit is %d", len(c.Voters), maxVoters))
	}
	self := false
	for i, v := range c.Voters {
		self = self || v.ID == c.Self
		if v.ID < 1 {
			errs = append(errs, fmt.Errorf("Voters has id %d; broker ids begin at 1", v.ID))
		}
		if i > 0 && c.Voters[i-1].ID == v.ID {
			errs = append(errs, fmt.Errorf("Voters has id %d twice", v.ID))
		}
		if v.Addr == "" && v.ID != c.Self || len(v.Addr) > maxAddrLen {
			errs = append(errs, fmt.Errorf("Voters has a bad address for %d: %q", v.ID, v.Addr))
		}
	}
	if !self && c.Addr == "" || len(c.Addr) > maxAddrLen {
		errs = append(errs, fmt.Errorf("Voters does not hold Self, %d, and Addr is %q", c.Self, c.Addr))
	}
	if len(errs) > 0 {
		return fmt.Errorf("bad Config of the quorum: %w", errors.Join(errs...))
	}
	return nil
}

// A Quorum is one broker's [Engine] together with the goroutines that drive it. Its methods are
// safe for concurrent use.
type Quorum struct {
	cfg        Config
	peers      Peers
	selfRaftID uint64
	runner     *engineRunner // state of the Run goroutine

	incomingRaftBatches chan raftBatch
	proposals           chan engineRequest      // entry proposals, which Run batches into one sync
	requests            chan engineRequest      // all other requests
	deadBrokers         chan partition.BrokerID // brokers reported to Gone; capacity 1
	stopped             chan struct{}           // closed when Run stops accepting requests
	markStopped         func()                  // closes the stopped channel; idempotent

	started atomic.Bool

	mu                 sync.Mutex // guards the fields below; never held across I/O
	status             Status
	statusChanged      chan struct{}
	diskSyncInProgress bool      // a disk sync is in progress
	foundedAt          time.Time // zero if unknown; see founding_time.go
}

// An engineRequest is an engine operation that Run performs for a waiting caller.
type engineRequest struct {
	start func(*Engine) (Token, error) // returns token 0 if the operation is already complete
	done  chan engineRequestResult     // has capacity 1, so Run never blocks on it
}

// An engineRequestResult is the result of a request. If the request appended an entry, index is the
// index of that entry.
type engineRequestResult struct {
	index log.Offset
	err   error
}

// Open recovers the voter's stored state. It starts no goroutines. If synced data is damaged, the
// error matches [ErrCorrupt], and the voter must not vote.
//
// Run calls the applier on its own goroutine, so the applier must not wait for anything that waits
// for Run, such as Propose.
func Open(cfg Config, peers Peers, applier Applier) (*Quorum, error) {
	cfg = cfg.withDefaults()
	stopped := make(chan struct{})
	q := &Quorum{
		peers:               peers,
		incomingRaftBatches: make(chan raftBatch, 64), // buffered, so that peers rarely wait for a local sync
		proposals:           make(chan engineRequest),
		requests:            make(chan engineRequest),
		deadBrokers:         make(chan partition.BrokerID, 1),
		stopped:             stopped,
		markStopped:         sync.OnceFunc(func() { close(stopped) }),
		statusChanged:       make(chan struct{}),
	}
	r := &engineRunner{Applier: applier, quorum: q, syncWatchdog: time.AfterFunc(time.Hour, q.onSyncHung)}
	r.syncWatchdog.Stop()
	cfg.FS = &syncWatchdogFS{cfg.FS, r.syncWithWatchdog}
	engine, err := OpenEngine(cfg, r)
	if err != nil {
		return nil, err
	}
	r.engine, q.runner = engine, r
	r.mayFound = engine.storage.state.Cluster == partition.UUID{}
	q.foundedAt = engine.storage.readFoundingTime()
	q.cfg, q.selfRaftID, q.status = engine.cfg, engine.selfRaftID, engine.Status()
	return q, nil
}

// Close closes the quorum's files if Run has not been called. Otherwise Run closes them, and Close
// has no effect.
func (q *Quorum) Close() error {
	if !q.started.CompareAndSwap(false, true) {
		return nil
	}
	q.markStopped()
	return q.runner.engine.Close()
}

// Status returns the current status.
func (q *Quorum) Status() Status {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.status
}

// Watch returns the current status, and a channel that is closed when any field other than Applied
// and Commit changes.
func (q *Quorum) Watch() (Status, <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.status, q.statusChanged
}

// Gone reports that a voter's process has exited. If that voter was the leader, its followers do
// not wait for the election timeout: they forget the leader and campaign one after another.
//
// Call Gone only when the voter's address has refused a connection. A timeout is not enough, and
// neither is a report from another broker. A spurious call is harmless, because either the live
// leader continues or another is elected.
func (q *Quorum) Gone(id partition.BrokerID) {
	select {
	case q.deadBrokers <- id:
	default: // Run has not consumed the previous report yet
	}
}

// publishStatus sets the current status, and wakes the callers of Watch if it has changed.
func (q *Quorum) publishStatus(s Status) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.publishStatusLocked(s)
}

// publishStatusLocked is like publishStatus, but requires q.mu to be held.
func (q *Quorum) publishStatusLocked(s Status) {
	if !q.status.equalIgnoringIndexes(s) {
		close(q.statusChanged)
		q.statusChanged = make(chan struct{})
	}
	q.status = s
}

// Propose appends an entry with a copy of data to the replicated log, and returns its index once it
// has been applied locally. It succeeds only on the leader, and only in the given term, because a
// decision made in one term may be invalid in a later one, after other leaders have made changes.
// Pass [log.NoEpoch] to accept any term.
//
// If the error matches [ErrOutcomeUnknown], the entry may or may not be applied. This happens when
// ctx is done or Run stops after the proposal was accepted. After any other error, the entry is
// never applied anywhere. A leader that is deposed while it waits learns the outcome when it
// applies its successor's first entry.
func (q *Quorum) Propose(ctx context.Context, term log.Epoch, data []byte) (log.Offset, error) {
	data = slices.Clone(data)
	return q.runRequest(ctx, q.proposals, func(e *Engine) (Token, error) { return e.Propose(term, data) })
}

// runRequest has the Run goroutine call start, and waits for the result. It returns the same errors
// as Propose.
func (q *Quorum) runRequest(ctx context.Context, queue chan<- engineRequest, start func(*Engine) (Token, error)) (log.Offset, error) {
	r := engineRequest{start, make(chan engineRequestResult, 1)}
	select {
	case queue <- r:
	case <-q.stopped:
		return 0, ErrClosed
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	select {
	case result := <-r.done:
		return result.index, result.err
	case <-ctx.Done():
		return 0, &outcomeUnknownError{context.Cause(ctx)}
	case <-q.stopped:
	}
	select {
	case result := <-r.done: // Run delivered the result before it stopped
		return result.index, result.err
	default:
		return 0, &outcomeUnknownError{ErrClosed}
	}
}

// Handle processes a message that another broker sent through [Peers], and returns the response. It
// blocks while Run is busy or has not started yet, until ctx is done.
func (q *Quorum) Handle(ctx context.Context, msg []byte) ([]byte, error) {
	kind, body, err := parseEnvelope(msg)
	if err != nil {
		return nil, err
	}
	switch kind {
	case kindRaftBatch:
		batch, err := decodeRaftBatch(body)
		if err != nil {
			return nil, err
		}
		if s := q.Status(); s.Cluster == batch.cluster && s.hasCluster() && batch.toRaftID == q.selfRaftID {
			return q.enqueueRaftBatch(ctx, batch)
		}
	case kindVoterChangeRequest:
		return q.handleVoterChangeRequest(ctx, body)
	case kindQuiesceRequest:
		return q.handleQuiesceRequest(ctx, body)
	}
	var response []byte // the engine syncs any state that the response reports
	_, err = q.runRequest(ctx, q.requests, func(e *Engine) (Token, error) {
		var err error
		response, err = e.Step(msg)
		return 0, err
	})
	if err != nil {
		return nil, err // the engine may still be writing to response
	}
	return response, nil
}

// enqueueRaftBatch queues a batch of raft messages for the Run goroutine.
func (q *Quorum) enqueueRaftBatch(ctx context.Context, batch raftBatch) ([]byte, error) {
	if chans.IsClosed(q.stopped) {
		return nil, ErrClosed // checked first, because the inbox may have free capacity
	}
	select {
	case q.incomingRaftBatches <- batch:
		return encodeAck(ackAccepted), nil
	case <-q.stopped:
		return nil, ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
