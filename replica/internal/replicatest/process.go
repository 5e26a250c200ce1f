package replicatest

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/internal/diskadmission"
	"github.com/samsalog/samsa/replica/internal/member"
	"github.com/samsalog/samsa/replica/internal/roles"
	"github.com/samsalog/samsa/replica/quorum"
)

// A brokerProcess is one incarnation of a broker. It drives the state machines as node.Node does in
// production.
type brokerProcess struct {
	w      *World
	broker *simBroker
	id     partition.BrokerID
	fs     *logtest.Disk
	dead   bool

	dir                    *datadir.Dir
	removals               *removal.Queue
	removalFailure         error
	incarnationID          partition.UUID
	diskSpace              *log.Space
	diskGate               diskadmission.Gate
	hasFullBroker          bool
	tailCache              *log.Memory
	membership             *member.Member
	stopIfShutdownApproved func() // during controlled shutdown, stops the process if that is safe; otherwise nil

	sender      identity.Sender               // without its epoch
	listedAddrs map[partition.BrokerID]string // the addresses in Config.Voters
	addresses   *identity.AddressBook
	invitations invitationModel
	leaseExpiry time.Duration
	links       *linkMonitor
	timekeeper  timekeeper

	quorumEngine *quorum.Engine
	quorum       quorumState

	metadata         *partition.Table
	lastAppliedIndex log.Offset // index of the last applied quorum entry
	controller       *control.Controller
	lastProposalAt   time.Duration                // when the controller last proposed an entry
	deferredRequests []*deferredControllerRequest // requests that this process is holding as the controller

	replicas                []*simReplica // sorted by partition ID
	dirtyPartitions         roles.DirtySet
	roles                   *roles.Roles
	fetchers                []*fetcher
	fetchSessions           map[partition.BrokerID]*fetchSession // fetch sessions, by follower
	roleUpdateScheduled     bool
	diskRefusedWrite        bool // a role update has failed, so the broker need not stay fenced
	metadataWaiters         []*metadataWaiter
	registerOrHeartbeatCall *rpcCall
	heartbeatGeneration     int // incremented by each membership step, which invalidates older scheduled steps
}

// openBrokerProcess creates a process and loads its state from disk, as node.Open and quorum.Open
// do.
func openBrokerProcess(b *simBroker) (*brokerProcess, error) {
	w := b.w
	p := &brokerProcess{
		w: w, broker: b, id: b.id, fs: b.disk,
		incarnationID: randomUUID(w.rng), metadata: partition.NewTable(),
		fetchSessions: make(map[partition.BrokerID]*fetchSession), membership: member.New(b.id, maxReplicaLag),
		quorum: quorumState{proposalCallbacks: make(map[quorum.Token]func(error))},
	}
	p.invitations = newInvitationModel(w.now)
	p.links = newLinkMonitor(p)
	p.startTimeline()
	p.tailCache = log.NewMemory(32 << 10)
	p.removals = removal.NewQueue(p.handleRemovalError)
	reserve := &bufferReserve{Disk: b.disk, removals: p.removals}
	p.diskSpace = log.NewSpace(reserve, dataDir, reservedDiskBytes)
	p.diskSpace.SetMargin(handlerSpaceBytes)
	p.diskGate = diskadmission.Gate{Space: p.diskSpace, KeptFree: reservedDiskBytes, HandlerSpace: handlerSpaceBytes}
	p.controller = control.New(control.Config{Session: sessionTimeout, Voters: len(w.config.voters), BalanceDelay: w.config.balanceDelay, SurvivorDelay: w.config.survivorDelay}, p.metadata)
	var err error
	p.dir, err = datadir.Open(datadir.Config{
		FS: reserve, Path: dataDir, Self: p.id, Fresh: randomUUID(w.rng), Log: p.logConfig, Tell: p.onDataDirEvent,
		JournalBytes: journalBytes,
	})
	if err != nil {
		return nil, err
	}
	if w.opt.Journal {
		p.dir.Journal().Enable()
	}
	p.dirtyPartitions, p.roles = roles.NewDirtySet(p.id, p.metadata, p.dir.Has), roles.New(p.id, p.dir, p)
	b.directoryID = p.dir.ID()
	p.incarnationID = p.incarnationID.WithStartCount(p.dir.Life())
	p.sender = identity.SenderOf(p.self())
	p.listedAddrs = identity.ListedAddrs(b.configuredVoters())
	p.addresses = identity.NewAddressBook(p.self(), p.listedAddrs)
	w.checker.checkReplicasPresent(p)
	p.quorumEngine, err = quorum.OpenEngine(quorum.Config{
		Self: p.id, Addr: b.addr, Directory: p.dir.ID(), Dir: quorumDir, FS: p.fs, Voters: b.configuredVoters(),
		Brokers: p.metadata.Brokers, RestoreVotes: true,
		Tick: quorumTickInterval, ElectionTicks: electionTicks, SnapshotBytes: w.config.quorumSnapshotBytes, KeepEntries: retainedQuorumEntries,
	}, p)
	return p, err
}

// quorumDir is the directory of a voter's durable raft state.
var quorumDir = filepath.Join(dataDir, "quorum")

// reservedDiskBytes is the disk space that the logs must leave free.
const reservedDiskBytes = 32 << 10

// handlerSpaceBytes is the margin above that reserve, in which a leader refuses new work.
const handlerSpaceBytes = 4 << 10

// retainedQuorumEntries is the number of quorum entries retained before a snapshot. It is small so
// that a broker that was down for a while has to catch up from the snapshot.
const retainedQuorumEntries = 8

// preallocBytes limits log preallocation. It is small because simulated segments are small.
const preallocBytes = 1 << 10

// journalBytes is the size of a journal generation. It is small so that checkpoints are frequent.
const journalBytes = 4 << 10

// configuredVoters returns the broker's Config.Voters.
func (b *simBroker) configuredVoters() []quorum.Voter {
	var list []quorum.Voter
	for _, id := range b.w.config.voters {
		if !b.w.isListed(id) {
			continue
		}
		v := quorum.Voter{ID: id, Addr: brokerAddr(id) + b.votersSuffix}
		if id == b.id {
			v.Addr = b.addr
		}
		list = append(list, v)
	}
	return list
}

func brokerAddr(id partition.BrokerID) string { return string(rune('a' + id)) }

func (p *brokerProcess) logConfig(t partition.TopicConfig) log.Config {
	return log.Config{
		SegmentBytes: t.SegmentBytes, MaxBatchBytes: partition.LargestBatch, Memory: p.tailCache, IndexInterval: 256,
		ZerosAhead: preallocBytes, Space: p.diskSpace, Now: p.w.clock,
		UseReservedDiskSpace: diskadmission.UsesReserve(t.Name),
	}
}

// onDataDirEvent forwards an event of the data directory to the checker.
func (p *brokerProcess) onDataDirEvent(e datadir.Event) {
	switch e.Kind {
	case datadir.Opened, datadir.Unlabelled:
		p.w.checker.onLogOpened(p.broker, e.ID, e.Path, e.Log, e.Err, e.Recovery)
		if p.dir == nil && e.Log != nil {
			p.checkRecoveryIsIdempotent(e)
		}
	case datadir.Missing:
		p.w.checker.onReplicaMissing(p.broker, e.ID)
	case datadir.Discarding:
		p.w.trace("discard", p.id, int64(e.ID.Partition), 0)
		p.w.checker.onReplicaDiscarding(p.broker, e.ID)
	case datadir.Discarded:
		p.w.checker.onReplicaDiscarded(p.broker, e.ID)
	case datadir.Removing:
		p.w.checker.onReplicaRemoving(p, e.ID)
	case datadir.Removed:
		p.w.checker.onReplicaRemoved(p, e.ID)
	case datadir.CloseFailed:
		p.w.logDiagnostic("broker %d: close of a removed copy: %v", p.id, e.Err)
	case datadir.LogTailBackedUp:
		p.w.checker.onFollowerSavedLostRecords(p.broker, e.ID, e.Path)
	case datadir.Repaired, datadir.ListUnreadable:
	}
}

// checkRecoveryIsIdempotent occasionally clones a log that was just recovered, and checks that
// recovering the clone gives the same result (I32).
func (p *brokerProcess) checkRecoveryIsIdempotent(e datadir.Event) {
	if p.w.diskRand.IntN(4) > 0 {
		return
	}
	l, r := e.Log, e.Recovery
	other, err := p.broker.disk.Clone(e.Path, log.NewMemFS())
	if err != nil {
		p.w.reportViolation("I32", "broker %d: clone of %s: %v", p.id, e.Path, err)
		return
	}
	reopened, r2, err := log.Open(other, e.Path, p.logConfig(partition.TopicConfig{}))
	if err != nil || reopened.Start() != l.Start() || reopened.End() != l.End() || reopened.LastEpoch() != l.LastEpoch() || r2.Lost != r.Lost {
		p.w.reportViolation("I32", "broker %d: %s recovers to [%d, %d) lost %t, and then to %+v, %v", p.id, e.Path, l.Start(), l.End(), r.Lost, r2, err)
	}
}

// start schedules the background tasks that node.Node.Run would start.
func (p *brokerProcess) start() {
	w, b := p.w, p.broker
	p.runQuorumEngine(p.quorumEngine.Begin)
	p.scheduleQuorumTicks()
	w.schedule(w.messageDelay(), b, needsRunningProcess, "member", p.registerOrHeartbeat)
	w.schedule(randomDuration(w.rng, 0, maxReplicaLag/2), b, needsResponsiveDisk, "clock", p.runPeriodicTasks)
	w.schedule(randomDuration(w.rng, 0, cleanupInterval), b, needsResponsiveDisk, "clean", p.runCleanup)
	w.schedule(randomDuration(w.rng, 0, scrubInterval), b, needsResponsiveDisk, "scrub", p.scrubAllLogs)
}

// maintainJournal runs a few steps of the journal's background work, so that some checkpoints span
// other events.
func (p *brokerProcess) maintainJournal() error {
	if !p.w.opt.Journal {
		return nil
	}
	if p.w.diskRand.IntN(2) == 0 {
		if err := journal.BuffersOf(p.dir.Journal()).Write(); err != nil {
			return err
		}
	}
	for range 1 + p.w.diskRand.IntN(8) {
		if _, err := p.dir.Journal().Maintain(p.w.clock()); err != nil {
			return err
		}
	}
	return nil
}

// Offline ends the process because of a fatal error. A simulated crash ends it on the spot. After
// any other error, the process notifies the controller and closes its files first.
func (p *brokerProcess) Offline(err error) {
	if p.dead {
		return
	}
	p.w.logDiagnostic("broker %d goes offline: %v", p.id, err)
	if errors.Is(err, logtest.ErrCrashed) {
		p.w.trace("crashed", p.id, 0, 0)
		p.broker.handleProcessExit(true, false)
		return
	}
	p.w.trace("offline", p.id, 0, 0)
	p.w.checker.checkOfflineCause(p.broker, err)
	if p.membership.Epoch() != 0 { // let the controller move leadership immediately
		p.sendToController("leave", requestTimeout, p.membership.Leave(p.metadata.Offset()), func(any, error) {})
	}
	p.close(false)
	if p.w.diskRand.IntN(2) == 0 {
		p.broker.simulatePowerFailure(nil)
	}
	p.broker.handleProcessExit(false, false)
}

// close ends all roles and closes all files, as a node.Node does at shutdown. If clean is set, it
// also records a clean shutdown on disk, and reports whether that succeeded.
func (p *brokerProcess) close(clean bool) bool {
	for _, c := range p.replicas {
		c.EndRole(partition.Resigned)
		c.Retire()
		c.WakeDelayedFetches()
	}
	errs := []error{p.quorumEngine.Close()}
	for _, c := range p.replicas {
		errs = append(errs, c.Log.Close())
	}
	errs = append(errs, p.dir.CloseLogs())
	err := errors.Join(errs...)
	p.dead = true
	if left := p.broker.disk.Handles(); err == nil && len(left) > 0 {
		p.w.reportViolation("I34", "broker %d has files open after its end: %v", p.id, left)
	}
	return err == nil && clean && p.dir.SaveWatermarks() == nil && p.dir.MarkClean(p.membership.Epoch()) == nil
}

// stop shuts the process down cleanly. The caller should have handed over leadership first.
func (p *brokerProcess) stop() {
	if p.dead {
		return
	}
	clean := p.close(true)
	p.broker.closedLogs = clean
	p.w.trace("stopped", p.id, int64(boolToInt(clean)), 0)
	p.broker.handleProcessExit(false, false)
}

// isSimulatedCrash reports whether err means that the disk has simulated a crash of the process.
// Production code may mistake that error for a transient one.
func (p *brokerProcess) isSimulatedCrash(err error) bool { return errors.Is(err, logtest.ErrCrashed) }
