package window

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// A queueModel runs the owners of one partition against a wait log, in random steps. Owners crash,
// write after their time, or do not know the wait log. The log refuses payloads and states, and is compacted.
type queueModel struct {
	*testing.T
	rand                        *rand.Rand
	crashes, oldOwners, expires bool // the kinds of events in this run
	outage                      bool // most records are postponed, so that the commit cannot list all jobs
	controlled                  bool // records are canceled and run early
	draining                    bool // nothing fails any more
	now                         time.Time
	keys                        int

	source      []*modelRecord
	lastByKey   map[string]*modelRecord
	sourceStart samsa.Offset
	commit      samsa.Position
	log         []samsa.Record // with Offset
	logEnd      samsa.Offset
	lateWrites  [][]samsa.Record // of former owners
	successes   int
	owner       *modelOwner
}

type modelRecord struct {
	key         []byte
	due         time.Time    // zero if it is not scheduled
	previous    *modelRecord // the ordered record before it with the same key
	retryAt     time.Time
	failures    int
	successes   int
	lastSuccess int  // value of queueModel.successes after its last success
	deletedLate bool // a former owner has written its tombstone, so it need not be repeated

	expedited  bool
	canceledBy *modelOwner // the latest owner that has canceled it
	canceledAt int         // the version of that owner's window
}

type modelOwner struct {
	w       *Window
	index   *backlog.Index // nil for an owner that does not know the wait log
	budget  *backlog.Budget
	next    samsa.Offset // next record to read
	running []*Item
	write   *Write
	plan    []*backlog.Job
	scan    *backlog.Replay
	commit  *samsa.Position
	written func() bool // the condition for commit

	commitVersion, committedVersion int
	request                         *modelRequest
}

var modelTopicID = [16]byte{1}

func TestWaitLogKeepsOrderAndLosesNothing(t *testing.T) {
	sample.Heavy(t)
	runQueueModel(t, false)
}

func runQueueModel(t *testing.T, controlled bool) {
	for seed := range uint64(sample.Of(420)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &queueModel{
				T: t, controlled: controlled, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), lastByKey: make(map[string]*modelRecord),
				outage: seed%7 == 6, crashes: seed&1 != 0, oldOwners: seed%6 >= 4, expires: seed%6 < 2, keys: []int{3, 40, 2000}[seed/6%3],
			}
			m.takeOver()
			for range 3000 {
				m.step()
			}
			m.drain()
			m.checkHistory()
		})
	}
}

func (m *queueModel) oneIn(n int) bool { return m.rand.IntN(n) == 0 }

func (m *queueModel) delay() time.Duration {
	return time.Duration(m.rand.Int64N(int64([]time.Duration{time.Second, time.Minute, time.Hour}[m.rand.IntN(3)])))
}

func (m *queueModel) step() {
	steps := []func(){m.read, m.start, m.start, m.finish, m.finish, m.write, m.write, m.load, m.load, m.scan, m.sendCommit}
	switch {
	case m.controlled && m.oneIn(5):
		m.control()
	case m.oneIn(60), m.outage && m.oneIn(40):
		m.produce()
	case m.oneIn(40):
		m.now = m.now.Add(m.delay() / 10)
	case m.oneIn(200):
		m.compact()
	case m.oneIn(200) && len(m.lateWrites) > 0:
		m.append(m.lateWrites[0]...)
		m.lateWrites = m.lateWrites[1:]
	case m.oneIn(200) && m.expires:
		m.sourceStart = max(m.sourceStart, ParseCommit(m.commit).ResumeOffset())
	case m.oneIn(300) && m.crashes:
		m.crash()
	case m.oneIn(300):
		m.handOver()
	default:
		steps[m.rand.IntN(len(steps))]()
	}
}

func (m *queueModel) produce() {
	for range m.rand.IntN(60) {
		r := &modelRecord{key: fmt.Append(nil, m.rand.IntN(m.keys))}
		if m.oneIn(10) {
			r.key = nil
		}
		if m.oneIn(4) {
			r.due = m.now.Add(m.delay())
		}
		if r.isOrdered() {
			r.previous, m.lastByKey[string(r.key)] = m.lastByKey[string(r.key)], r
		}
		m.source = append(m.source, r)
	}
}

func (m *queueModel) read() {
	o := m.owner
	o.next = max(o.next, m.sourceStart)
	for n := 0; !o.w.Full() && n < Limit/2 && int(o.next) < len(m.source); n, o.next = n+1, o.next+1 {
		r := m.source[o.next]
		it := &Item{Record: samsa.Record{Offset: o.next, Key: r.key, Value: fmt.Append(nil, o.next)}, NotBefore: r.due}
		if o.w.Take(m.now, o.next, 0, it) > 0 {
			m.Fatal("unfinished records have expired")
		}
	}
}

func (m *queueModel) start() {
	if m.draining || m.oneIn(20) {
		m.owner.w.ResumeDeferred()
	} else if _, _, ok := m.owner.w.Peek(m.now); ok && m.oneIn(10) {
		m.owner.w.DeferNext()
	}
	for range m.rand.IntN(12) {
		it := m.owner.w.Start(m.now)
		if it == nil {
			return
		}
		m.checkStart(it)
		m.owner.running = append(m.owner.running, it)
	}
}

func (m *queueModel) checkStart(it *Item) {
	r := m.source[it.Record.Offset]
	var problem error
	fail := func(bad bool, text string) {
		if bad {
			problem = errors.New(text)
		}
	}
	fail(string(it.Record.Value) != fmt.Sprint(it.Record.Offset) || !slices.Equal(r.key, it.Record.Key), "it has changed")
	fail(m.now.Before(r.due) && !r.expedited, "it is not due")
	fail(r.canceledBy == m.owner || r.isCanceledForGood() && !m.oldOwners, "it is canceled")
	if !m.crashes && !m.oldOwners {
		fail(m.now.Before(r.retryAt), "its retry is not due")
		fail(it.Attempt != r.failures+1, "its attempts are miscounted")
		fail(r.successes > 0, "it is a duplicate")
	}
	for _, other := range m.owner.running {
		fail(r.key != nil && slices.Equal(other.Record.Key, r.key), "its key is running")
	}
	fail(r.predecessor() != nil && r.predecessor().successes == 0, "the previous record of its key is unfinished")
	if problem != nil {
		m.Fatalf("offset %d has started, but %v", it.Record.Offset, problem)
	}
}

func (r *modelRecord) isOrdered() bool { return r.key != nil && r.due.IsZero() }

func (m *queueModel) finish() {
	o := m.owner
	for n := m.rand.IntN(12); n > 0 && len(o.running) > 0; n-- {
		i := m.rand.IntN(len(o.running))
		it, r := o.running[i], m.source[o.running[i].Record.Offset]
		o.running = slices.Delete(o.running, i, i+1)
		switch wait := m.delay(); {
		case !m.draining && m.oneIn(8):
			r.failures, r.retryAt = r.failures+1, m.now.Add(wait)
			o.w.Failed(m.now, it, wait)
		case !m.draining && (m.oneIn(8) || m.outage && !m.oneIn(8)):
			r.retryAt = m.now.Add(wait)
			o.w.Postponed(m.now, it, wait)
		default:
			m.successes++
			r.successes, r.lastSuccess = r.successes+1, m.successes
			o.w.Handled(m.now, it)
		}
	}
}

func (m *queueModel) append(entries ...samsa.Record) {
	for _, e := range entries {
		e.Offset = m.logEnd
		m.log, m.logEnd = append(m.log, e), m.logEnd+1
	}
}

// compact keeps the last entry of each key, unless that is a tombstone.
func (m *queueModel) compact() {
	last := make(map[string]samsa.Offset)
	for _, e := range m.log {
		last[string(e.Key)] = e.Offset
	}
	m.log = slices.DeleteFunc(m.log, func(e samsa.Record) bool { return e.Value == nil || last[string(e.Key)] != e.Offset })
}

// write begins or completes a write.
func (m *queueModel) write() {
	o, scarce := m.owner, m.oneIn(4)
	if o.index == nil {
		return
	}
	o.w.SetIdleWorkers(len(o.running) < 16)
	if o.w.Evict(m.now, scarce); o.write == nil {
		if o.w.NeedsWrite(m.now, scarce, false) {
			o.write = o.w.PlanWrite(m.now, scarce, false)
		}
		return
	}
	offsets, refusing := make([]samsa.Offset, len(o.write.Payloads)), m.oneIn(10)
	for _, e := range o.write.Updates {
		if e.Value == nil || !refusing || !m.crashes { // a full disk loses attempts, as a crash does
			m.append(e)
		}
	}
	for i := range offsets {
		if offsets[i] = m.logEnd; refusing && m.oneIn(5) {
			offsets[i] = -1
		} else {
			m.append(o.write.Payloads[i].Entry())
		}
	}
	o.w.Written(m.now, o.write, offsets)
	o.write = nil
}

// load begins or completes a plan.
func (m *queueModel) load() {
	o := m.owner
	if o.plan == nil {
		if o.w.WantsLoad(m.now, m.oneIn(4)) {
			o.plan = append([]*backlog.Job{}, o.w.PlanLoad(m.now)...)
		}
		return
	}
	read := make([]LoadedJob, len(o.plan))
	if m.oneIn(4) {
		read = read[:m.rand.IntN(len(read)+1)]
	}
	for i := range read {
		k, ok := slices.BinarySearchFunc(m.log, o.plan[i].At, func(e samsa.Record, at samsa.Offset) int { return int(e.Offset - at) })
		if ok {
			p, err := backlog.ParsePayload(m.log[k].Key, m.log[k].Value)
			if err != nil {
				m.Fatal(err)
			}
			read[i] = LoadedJob{p.ID, &Item{Record: p.Record}}
		}
	}
	o.w.Load(m.now, o.plan, read)
	o.plan = nil
}

func (m *queueModel) replay(r *backlog.Replay) {
	for _, e := range m.log {
		if err := r.Apply(e.Offset, e.Key, e.Value, e.Headers); err != nil {
			m.Fatal(err)
		}
	}
	from, to := backlog.SecondPass(r)
	for _, e := range m.log {
		if from <= e.Offset && e.Offset < to {
			backlog.Reapply(r, e.Offset, e.Key, e.Value)
		}
	}
}

// scan begins or completes a scan for scheduled jobs.
func (m *queueModel) scan() {
	switch o := m.owner; {
	case o.scan != nil && m.oneIn(10):
		o.index.EndScan(nil)
		o.scan = nil
	case o.scan != nil:
		m.replay(o.scan)
		o.index.EndScan(o.scan)
		o.scan = nil
	case o.index != nil && o.index.ScanNeeded():
		o.scan = o.index.BeginScan()
	}
}

// sendCommit prepares or sends a commit.
func (m *queueModel) sendCommit() {
	if o := m.owner; o.commit == nil {
		pos := o.w.Position(m.now)
		o.commit, o.written, o.commitVersion = &pos, o.w.PendingWrites(), o.w.Version()
	} else if o.written == nil || o.written() {
		require.LessOrEqual(m, len(o.commit.Metadata), handlercommit.MaxBytes)
		m.commit, o.commit, o.committedVersion = *o.commit, nil, o.commitVersion
	}
}

// crash replaces the owner. Its write in progress may reach the log at any later time.
func (m *queueModel) crash() {
	if w := m.owner.write; w != nil {
		entries := w.Updates
		for i := range w.Payloads {
			entries = append(entries, w.Payloads[i].Entry())
		}
		if entries = entries[:m.rand.IntN(len(entries)+1)]; m.oneIn(2) {
			m.append(entries...)
			entries = nil
		}
		for _, e := range entries {
			r := m.source[binary.BigEndian.Uint64(e.Key[9:])]
			r.deletedLate = r.deletedLate || e.Value == nil
		}
		m.lateWrites = append(m.lateWrites, entries)
	}
	m.takeOver()
}

func (m *queueModel) handOver() {
	o := m.owner
	for len(o.running) > 0 || o.write != nil || o.w.PendingWrites() != nil {
		m.finish()
		m.write()
	}
	o.w.Release()
	m.commit, o.committedVersion = o.w.Position(m.now), o.w.Version()
	if m.controlled && o.index != nil && !m.crashes {
		m.checkSurvey()
	}
	m.takeOver()
}

func (m *queueModel) takeOver() {
	o := &modelOwner{w: New(m.commit, -1), next: m.commit.Offset}
	if m.owner = o; m.oldOwners && !m.draining && m.oneIn(2) {
		return
	}
	o.budget = &backlog.Budget{MaxJobs: []int{50, 1e6}[m.rand.IntN(2)], MaxScheduled: []int{8, 1e6}[m.rand.IntN(2)]}
	c := ParseCommit(m.commit)
	replay := backlog.NewReplay(m.now.UnixMilli(), backlog.Takeover{
		Checkpoint: c.Checkpoint, TopicID: modelTopicID, SourceStart: m.sourceStart, Unfinished: c.Unfinished,
	}, o.budget)
	checkpoint := backlog.Checkpoint{Owner: backlog.Owner(m.rand.Uint64()), Replayed: m.logEnd}
	if c.Checkpoint != nil {
		checkpoint.StoredBefore, checkpoint.RationFullAt = c.Checkpoint.StoredBefore, c.Checkpoint.RationFullAt
	}
	m.replay(replay)
	for tombstones := range replay.Rejected() {
		m.append(tombstones...)
	}
	o.index = replay.Index(checkpoint, backlog.Policy{MaxAttempts: 3, LastBackoff: time.Minute}, o.budget)
	o.w.Attach(o.index, modelTopicID)
	var expired []samsa.Offset
	o.next, expired = o.w.Restore(c, replay.Rescued())
	require.Empty(m, expired)
}

// drain lets every record succeed, and checks that the wait log is empty afterwards.
func (m *queueModel) drain() {
	m.draining = true
	m.append(slices.Concat(m.lateWrites...)...)
	m.handOver()
	for steps := 0; ; steps++ {
		status := m.owner.w.Status()
		if status.Open+status.Scheduled == 0 && max(m.owner.next, m.sourceStart) == samsa.Offset(len(m.source)) {
			break
		}
		if steps > 20_000 {
			m.Fatalf("stalled at %+v", status)
		}
		m.now = m.now.Add(time.Minute)
		for _, step := range []func(){m.read, m.start, m.finish, m.write, m.load, m.scan} {
			step()
		}
	}
	m.handOver()
	m.compact()
	require.Empty(m, slices.DeleteFunc(m.log, func(e samsa.Record) bool { return e.Key[0] != 'p' }), "payloads are left")
}

// checkHistory checks that no record is lost, and that a repeated record was followed by the later
// ones of its key.
func (m *queueModel) checkHistory() {
	require.NotEmpty(m, m.source)
	for offset, r := range m.source {
		if r.canceledBy != nil {
			continue
		}
		if r.successes == 0 {
			m.Fatalf("offset %d is lost", offset)
		}
		if r.predecessor() != nil && r.predecessor().lastSuccess > r.lastSuccess && !r.deletedLate {
			m.Fatalf("offset %d has not been repeated after the previous record of its key", offset)
		}
	}
}
