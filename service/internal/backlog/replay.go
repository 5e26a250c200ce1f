package backlog

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

// A Takeover describes the situation in which a new owner finds a partition.
type Takeover struct {
	Checkpoint  *Checkpoint  // of the commit; nil if that has none for this wait log
	TopicID     [16]byte     // the source topic
	SourceStart samsa.Offset // the oldest record that the source partition still has

	// Unfinished reports whether the commit says that the record at a source offset is unfinished,
	// and not a job.
	Unfinished func(samsa.Offset) bool
}

// A verdict says what a replay does with a job.
type verdict int

const (
	keep    verdict = iota
	rescue          // keep it in place of an original that would be read again, had it not expired
	discard         // delete it, because it is finished or its original will be read again
	orphan          // delete it, because its topic has been deleted
	ignore
)

func (t Takeover) verdict(at samsa.Offset, p *Payload) verdict {
	c := t.Checkpoint
	confirmed := c != nil && (at < c.Replayed || p.Owner == c.Owner)
	switch {
	case p.TopicID != t.TopicID:
		return orphan
	case p.Due == 0 && confirmed && p.Source < c.StoredBefore:
		return keep
	case p.Due != 0 && (confirmed || c == nil) && !t.Unfinished(p.Source):
		return keep
	case p.Source < t.SourceStart && (c == nil || t.Unfinished(p.Source)):
		// Without a checkpoint, the record may have been passed over only because it had expired.
		return rescue
	}
	return discard
}

// A Replay collects the unfinished jobs from the entries of a wait log.
type Replay struct {
	verdict func(at samsa.Offset, p *Payload) verdict
	now     int64
	limit   int // of scheduled

	ordered   entryList[*Job]
	scheduled entryList[scheduledJob]
	rejected  entryList[rejectedJob]
	rescued   map[samsa.Offset]samsa.Offset // source offsets by payload offset, for the first maxRescued jobs
	states    map[samsa.Offset]State        // of the jobs in scheduled
	horizon   dueOrder
	beyond    int

	unindexed map[samsa.Offset]State // of the jobs beyond horizon; nil in a scan
	expedited []scheduledJob         // those of them that the second pass has recovered

	watchedSources []samsa.Offset
	watched        watchedJobs
}

// maxRescued bounds the result of [Replay.Rescued].
const maxRescued = 10_000

type rejectedJob struct {
	id       ID
	at       samsa.Offset
	orphaned bool
}

func (j *Job) offset() samsa.Offset         { return j.At }
func (j scheduledJob) offset() samsa.Offset { return j.at }
func (j rejectedJob) offset() samsa.Offset  { return j.at }

// NewReplay returns the replay for a new owner. Apply all entries of the log to it, make the
// [SecondPass], delete the [Replay.Rejected] jobs, and then call [Replay.Index].
func NewReplay(now int64, t Takeover, budget *Budget) *Replay {
	r := newReplay(budget.fairShare(), now, t.verdict)
	r.unindexed = make(map[samsa.Offset]State)
	return r
}

func newReplay(limit int, now int64, verdict func(samsa.Offset, *Payload) verdict) *Replay {
	return &Replay{
		verdict: verdict, now: now, limit: max(limit, 2), horizon: never,
		rescued: make(map[samsa.Offset]samsa.Offset), states: make(map[samsa.Offset]State), watched: make(watchedJobs),
	}
}

// Apply is like [Replay.ApplyTimed] for an entry without a timestamp.
func (r *Replay) Apply(at samsa.Offset, key, value []byte, headers []samsa.Header) error {
	return r.ApplyTimed(at, 0, key, value, headers)
}

// ApplyTimed processes the next entry of the log, which has the timestamp writtenAt. It retains none of its arguments.
func (r *Replay) ApplyTimed(at samsa.Offset, writtenAt int64, key, value []byte, headers []samsa.Header) error {
	kind, _, err := parseKey(key)
	if err != nil {
		return err
	}
	if kind == kindPayload && value != nil {
		p, _, err := parsePayloadWithoutHeaders(key, value)
		if err == nil {
			p.State = r.plausibleState(p.State, writtenAt)
			r.addPayload(at, &p, KeyOf(p.Record.Key))
		}
		return err
	}
	target, err := parseTarget(headers)
	switch {
	case err != nil:
		return err
	case kind == kindPayload:
		_ = r.ordered.remove(target) || r.scheduled.remove(target) || r.rejected.remove(target)
		delete(r.states, target)
		delete(r.unindexed, target)
		delete(r.rescued, target)
		delete(r.watched, target)
	case value != nil:
		fields := reader{buf: value}
		r.setState(target, r.plausibleState(fields.state(), writtenAt))
		return fields.err
	}
	return nil
}

func (r *Replay) addPayload(at samsa.Offset, p *Payload, key Key) {
	v := r.verdict(at, p)
	if v == rescue && len(r.rescued) < maxRescued {
		r.rescued[at] = p.Source
	}
	if v == keep || v == rescue {
		r.watchIfWanted(at, p)
	}
	switch order := (dueOrder{p.Due, at}); {
	case v == ignore:
	case v == discard || v == orphan:
		r.rejected.add(rejectedJob{p.ID, at, v == orphan})
	case p.Due == 0:
		r.ordered.add(newJob(at, p, key, r.now))
	case order.less(r.horizon):
		r.scheduled.add(scheduledJob{order, key})
		r.trimScheduled()
	default:
		r.beyond++
	}
}

// trimScheduled lowers the horizon if there are too many scheduled jobs.
func (r *Replay) trimScheduled() {
	if r.scheduled.len() <= r.limit {
		return
	}
	all, keep := r.scheduled.compact(), r.limit*3/4
	slices.SortFunc(all, compareScheduled)
	for _, j := range all[keep:] {
		if s, ok := r.states[j.at]; ok {
			r.keepUnindexed(j.at, s)
			delete(r.states, j.at)
		}
	}
	r.horizon, r.beyond, all = all[keep].dueOrder, r.beyond+len(all)-keep, all[:keep]
	slices.SortFunc(all, func(a, b scheduledJob) int { return cmp.Compare(a.at, b.at) })
	r.scheduled.truncate(keep)
}

func (r *Replay) setState(at samsa.Offset, s State) {
	if i, ok := r.ordered.find(at); ok {
		j := r.ordered.values[i]
		j.setState(s)
		j.flags |= hasState
	} else if _, ok := r.scheduled.find(at); ok {
		r.states[at] = s
	} else if r.horizon != never {
		r.keepUnindexed(at, s)
	}
}

// Empty reports whether the log has no job, valid or not.
func (r *Replay) Empty() bool {
	return r.ordered.len()+r.scheduled.len()+r.rejected.len()+len(r.expedited)+r.beyond == 0
}

// Rejected returns an iterator over the tombstones for the jobs that are not valid, a few at a time.
func (r *Replay) Rejected() iter.Seq[[]samsa.Record] {
	return func(yield func([]samsa.Record) bool) {
		for jobs := range slices.Chunk(r.rejected.compact(), 4096) {
			var entries []samsa.Record
			for _, j := range jobs {
				entries = j.id.AppendTombstones(entries, j.at, true)
			}
			if !yield(entries) {
				return
			}
		}
	}
}

// Orphans returns the source offsets of the rejected jobs that are lost, because their topic has been
// deleted and recreated.
func (r *Replay) Orphans() (sources []samsa.Offset) {
	for _, j := range r.rejected.compact() {
		if j.orphaned {
			sources = append(sources, j.id.Source)
		}
	}
	return sources
}

// Rescued returns source offsets of records that have expired, but survive as jobs. The commit may
// still list them as unfinished.
func (r *Replay) Rescued() []samsa.Offset { return slices.Sorted(maps.Values(r.rescued)) }

// A Policy describes the retries of a group.
type Policy struct {
	MaxAttempts int           // -1 for no limit
	LastBackoff time.Duration // the delay before the last attempt
}

// Index returns the index of the valid jobs. The checkpoint identifies the new owner, and the end
// of the replay.
func (r *Replay) Index(c Checkpoint, p Policy, budget *Budget) *Index {
	x := &Index{
		checkpoint: c, budget: budget, maxAttempts: p.MaxAttempts, end: c.Replayed, ration: newLastAttemptRation(p.LastBackoff, r.now, c.RationFullAt*1000),
		queues: make(keyQueues), now: r.now, watched: r.watched,
	}
	ordered := r.ordered.compact()
	slices.SortStableFunc(ordered, func(a, b *Job) int { return cmp.Compare(a.Source, b.Source) })
	r.moveScheduledTo(&x.schedule)
	for _, j := range r.expedited {
		x.schedule.heap.push(j)
	}
	var unstarted []*Job
	for _, j := range x.schedule.takeAttempted(r.now) {
		if x.register(j); j.State() == (State{}) { // it has only been expedited
			unstarted = append(unstarted, j)
		} else {
			x.PushBack(j) // it was the first of its key
		}
	}
	for _, j := range ordered {
		x.register(j)
		x.PushBack(j)
		x.checkpoint.StoredBefore = max(x.checkpoint.StoredBefore, j.Source+1) // it may have been rescued
	}
	for _, j := range unstarted {
		x.PushBack(j)
	}
	x.chargeSchedule()
	return x
}

// moveScheduledTo adds the scheduled jobs to s, and raises its horizon to that of the replay.
func (r *Replay) moveScheduledTo(s *schedule) {
	s.heap = append(r.scheduled.compact(), s.heap...)
	s.heap.init()
	maps.Copy(r.states, s.states)
	s.states, s.horizon, s.beyond = r.states, r.horizon, r.beyond
}
