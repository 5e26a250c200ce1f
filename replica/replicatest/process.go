package replicatest

import (
	"errors"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/member"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/replica/roles"
)

// A process is one life of a broker. It is to the machines what a node.Node is.
type process struct {
	w    *World
	b    *broker
	id   partition.BrokerID
	fs   *logtest.Disk
	dead bool

	dir         *datadir.Dir
	incarnation partition.UUID
	space       *log.Space
	memory      *log.Memory
	life        *member.Member
	stopped     func() // once it is fenced and leads nothing

	engine *quorum.Engine
	votes  votes

	table   *partition.Table
	applied log.Offset // of the quorum's entries
	control *control.Controller
	kept    []*held // requests to the controller

	copies   []*copyOf // by id
	agenda   roles.DirtySet
	roles    *roles.Roles
	fetchers []*fetcher
	cold     map[partition.BrokerID]*coldSet // of its followers
	rolesDue bool
	sights   []*sight
	beat     *call
	turn     int // of membership
}

// openProcess reads the disk as node.Open and quorum.Open do.
func openProcess(b *broker) (*process, error) {
	w := b.w
	p := &process{
		w: w, b: b, id: b.id, fs: b.disk,
		incarnation: uuid(w.rng), table: partition.NewTable(),
		cold: make(map[partition.BrokerID]*coldSet), life: member.New(b.id, lag),
		votes: votes{waiting: make(map[quorum.Token]func(error))},
	}
	p.memory = log.NewMemory(32 << 10)
	p.space = log.NewSpace(p.fs, dataDir, reserve)
	p.control = control.New(control.Config{Session: session, Voters: len(w.setup.voters)}, p.table)
	var err error
	p.dir, err = datadir.Open(datadir.Config{
		FS: p.fs, Path: dataDir, Self: p.id, Fresh: uuid(w.rng), Log: p.logConfig, Tell: p.noteCopy,
	})
	if err != nil {
		return nil, err
	}
	p.agenda, p.roles = roles.NewDirtySet(p.id, p.table, p.dir.Has), roles.New(p.id, p.dir, p)
	b.directory = p.dir.ID()
	p.incarnation = p.incarnation.WithStartCount(p.dir.Life())
	w.watch.openedAll(p)
	p.engine, err = quorum.OpenEngine(quorum.Config{
		Self: p.id, Addr: addr(p.id), Directory: p.dir.ID(), Dir: quorumDir, FS: p.fs, Voters: w.voters(),
		Tick: tick, ElectionTicks: electionTicks, SnapshotBytes: w.setup.snapshots, KeepEntries: keepEntries,
	}, p)
	return p, err
}

// quorumDir is where a voter keeps what it promises.
var quorumDir = filepath.Join(dataDir, "quorum")

// reserve is what is left free on a full disk.
const reserve = 32 << 10

// keepEntries is how many of the quorum's entries stay behind a snapshot. They are so few that
// a broker that was away for a while needs the snapshot.
const keepEntries = 8

// zerosAhead is little, as segments are.
const zerosAhead = 1 << 10

func (w *World) voters() []quorum.Voter {
	var list []quorum.Voter
	for _, id := range w.setup.voters {
		list = append(list, quorum.Voter{ID: id, Addr: addr(id)})
	}
	return list
}

func addr(id partition.BrokerID) string { return string(rune('a' + id)) }

func (p *process) logConfig(t partition.TopicConfig) log.Config {
	return log.Config{
		SegmentBytes: t.SegmentBytes, MaxBatchBytes: partition.LargestBatch, Memory: p.memory, IndexInterval: 256,
		ZerosAhead: zerosAhead, Space: p.space, Now: p.w.clock,
	}
}

// noteCopy shows the observer what has happened to a copy on the disk.
func (p *process) noteCopy(e datadir.Event) {
	switch e.Kind {
	case datadir.Opened, datadir.Unlabelled:
		p.w.watch.opened(p.b, e.ID, e.Path, e.Log, e.Err, e.Recovery)
		if p.dir == nil && e.Log != nil {
			p.openAgain(e)
		}
	case datadir.Missing:
		p.w.watch.missing(p.b, e.ID)
	case datadir.Discarding:
		p.w.note("discard", p.id, int64(e.ID.Partition), 0)
		p.w.watch.discards(p.b, e.ID)
	case datadir.Discarded:
		p.w.watch.discarded(p.b, e.ID)
	case datadir.Removing:
		p.w.watch.removes(p, e.ID)
	case datadir.Removed:
		p.w.watch.removed(p, e.ID)
	case datadir.CloseFailed:
		p.w.tell("broker %d: close of a removed copy: %v", p.id, e.Err)
	case datadir.TailSaved:
		p.w.watch.savedTail(p.b, e.ID, e.Path)
	case datadir.Repaired, datadir.ListUnreadable:
	}
}

// openAgain opens, sometimes, a copy of what the recovery of a log has left: recovery gives
// the same again (I32).
func (p *process) openAgain(e datadir.Event) {
	if p.w.disks.IntN(4) > 0 {
		return
	}
	l, r := e.Log, e.Recovery
	other, err := p.b.disk.Clone(e.Path, log.NewMemFS())
	if err != nil {
		p.w.fail("I32", "broker %d: clone of %s: %v", p.id, e.Path, err)
		return
	}
	again, r2, err := log.Open(other, e.Path, p.logConfig(partition.TopicConfig{}))
	if err != nil || again.Start() != l.Start() || again.End() != l.End() || again.LastEpoch() != l.LastEpoch() || r2.Lost != r.Lost {
		p.w.fail("I32", "broker %d: %s recovers to [%d, %d) lost %t, and then to %+v, %v", p.id, e.Path, l.Start(), l.End(), r.Lost, r2, err)
	}
}

// start begins what a node's Run does.
func (p *process) start() {
	w, b := p.w, p.b
	p.drive(p.engine.Begin)
	p.ticks()
	w.at(w.delay(), b, awake, "member", p.member)
	w.at(span(w.rng, 0, lag/2), b, disk, "clock", p.clock)
	w.at(span(w.rng, 0, cleanPace), b, disk, "clean", p.clean)
	w.at(span(w.rng, 0, scrubPace), b, disk, "scrub", p.scrub)
}

// Offline deals with an error of the disk: the process is dead, or goes offline.
func (p *process) Offline(err error) {
	if p.dead {
		return
	}
	p.w.tell("broker %d goes offline: %v", p.id, err)
	if errors.Is(err, logtest.ErrCrashed) {
		p.w.note("crashed", p.id, 0, 0)
		p.b.gone(true, false)
		return
	}
	p.w.note("offline", p.id, 0, 0)
	p.w.watch.failed(p.b, err)
	if p.life.Epoch() != 0 { // others are to lead at once
		p.request("leave", callTime, p.life.Leave(p.table.Offset()), func(any, error) {})
	}
	p.close(false)
	if p.w.disks.IntN(2) == 0 {
		p.b.powerFail(nil)
	}
	p.b.gone(false, false)
}

// close ends all roles and closes the files, as the end of a node's Run and its Close
// do. It reports whether the stop was clean.
func (p *process) close(clean bool) bool {
	for _, c := range p.copies {
		c.EndRole(partition.Resigned)
		c.Retire()
		c.WakeDelayed()
	}
	errs := []error{p.engine.Close()}
	for _, c := range p.copies {
		errs = append(errs, c.Log.Close())
	}
	errs = append(errs, p.dir.CloseLogs())
	err := errors.Join(errs...)
	p.dead = true
	if left := p.b.disk.Handles(); err == nil && len(left) > 0 {
		p.w.fail("I34", "broker %d has files open after its end: %v", p.id, left)
	}
	return err == nil && clean && p.dir.SaveWatermarks() == nil && p.dir.MarkClean(p.life.Epoch()) == nil
}

// stop is a clean stop, after the leadership has been handed over.
func (p *process) stop() {
	if p.dead {
		return
	}
	clean := p.close(true)
	p.w.note("stopped", p.id, int64(b2i(clean)), 0)
	p.b.gone(false, false)
}

// down reports whether an error says that the process is dead, which its own code may
// take for one that passes.
func (p *process) down(err error) bool { return errors.Is(err, logtest.ErrCrashed) }
