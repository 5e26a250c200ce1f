package jobtable

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

const (
	// stageBytes is the budget of each stage of a round: commands, deliveries and expiry. It keeps
	// transactions short, and no stage can starve another.
	stageBytes = 1 << 20
	// stepBytes is charged for each step, in addition to its payload.
	stepBytes = 256
	// MaxCommands is the highest number of commands that fit in a round.
	MaxCommands = stageBytes / stepBytes

	// maxClockSkew is how long an immediate job may wait in order to keep its place among equal due times.
	maxClockSkew = time.Second

	// The backoff of a job that its topic rejects.
	minRetryDelay = time.Minute
	maxRetryDelay = time.Hour
)

// A Host does the I/O of a round. After an error, the round and its index must be discarded.
type Host interface {
	// Load returns the entry at an offset of the table.
	Load(offset log.Offset) (Entry, error)
	// Validate returns the reason why the topic would reject a job, or "".
	Validate(e Entry) (reason string, err error)
	// Admit returns the reason why the index may not get another ID, or "".
	Admit() (reason string)
}

// A Write is a change of the table. Entry is nil for a tombstone.
type Write struct {
	Key   Key
	Entry *Entry
}

// compareWrites puts pending jobs in the order of their due times. A batch then has jobs that are delivered at
// about the same time, and one fetch serves them all.
func compareWrites(a, b Write) int { return cmp.Compare(a.dueTime(), b.dueTime()) }

func (w Write) dueTime() int64 {
	if w.Entry == nil || w.Entry.State != Pending {
		return -1
	}
	return w.Entry.At
}

// A Round builds one transaction. It changes Index at once, so if the transaction does not commit, the
// index must be discarded. Otherwise its records must be replayed before the next round.
type Round struct {
	Index  *Index
	Host   Host
	Now    int64
	Paused string // if set, why no job can be delivered
	Target Target

	MaxBytes int // lowers the budget of each stage, unless it is 0

	Deliveries []Entry
	Rejected   []Entry  // the jobs whose delivery has failed for the first time
	Writes     []Write  // one per key; Checkpoint sorts them
	Repeats    []string // the IDs of the jobs that were dropped

	DiscardedRepeats []string // those of Repeats whose first job a group has discarded

	written map[Key]int // positions in Writes
	results []Result
	queued  map[int]Key // by position in results
	bytes   int         // of the current stage

	statuses []KeyStatus // of the jobs that have ended
	queries  []KeyStatus // see answer
}

// Full reports whether further commands should wait for the next round.
func (r *Round) Full() bool { return r.bytes >= min(cmp.Or(r.MaxBytes, stageBytes), stageBytes) }

// Apply applies the next command.
func (r *Round) Apply(c Command) (err error) {
	r.bytes += stepBytes + len(c.ID) + c.Payload.size()
	key, result := KeyOf(c.ID), Result{Outcome: Done}
	switch state := r.stateOf(key); {
	case c.Probe != "":
		result = r.admit(KeyOf(c.Probe))
	case c.Query != "":
		err = r.query(c)
	case c.End != End{}:
		err = r.end(c.End)
	case c.Discarded != "", c.Forget != "":
		err = r.discard(c)
	case r.isRepeat(key, c):
		result = r.dropRepeat(key, c.ID)
	case c.Op == Replace && c.Follows != 0 && state == Pending:
		result, err = r.startSuccessor(key, c)
	case c.Op == Send, c.Op == Replace:
		result, err = r.start(key, c)
	case state == Pending:
		err = r.change(key, c)
		if c.Immediate && r.Paused == "" {
			result.Outcome = Queued
		}
	case state == Delivered:
		result.Outcome = TooLate
	case state != Canceled || c.Op != Cancel:
		result.Outcome = Unknown
	}
	r.respond(c, result)
	return err
}

// stateOf returns the state of an ID, or 0 if it is unknown or its window has ended.
func (r *Round) stateOf(key Key) State { return r.stateAt(key, r.Now) }

func (r *Round) stateAt(key Key, at int64) State {
	if it := r.Index.items[key]; it != nil && (it.isUnfinished() || at < it.at) {
		return it.state
	}
	return 0
}

// isRepeat reports whether a command is a new job that has to give way to the one with its ID.
func (r *Round) isRepeat(key Key, c Command) bool {
	state := r.stateAt(key, min(cmp.Or(c.PostedAt, r.Now), r.Now))
	if state != Pending && state != Delivered || r.wentToDeletedTopic(key) {
		return false
	}
	it := r.Index.items[key]
	if it.isUnfinished() {
		return c.Op == Send || c.IfFree
	}
	return c.Op == Send && it.status == StatusUnknown
}

// wentToDeletedTopic reports whether a known job was delivered to a predecessor of the topic, so that no reader of
// this one can see a repeat.
func (r *Round) wentToDeletedTopic(key Key) bool {
	it := r.Index.items[key]
	return it.state == Delivered && it.offset != unwritten && it.offset < r.Target.Since
}

// dropRepeat records that a job is dropped, because its ID is in use.
func (r *Round) dropRepeat(key Key, id string) Result {
	r.Repeats = append(r.Repeats, id)
	if !r.Index.items[key].discarded {
		return Result{Outcome: Repeat}
	}
	r.DiscardedRepeats = append(r.DiscardedRepeats, id)
	return Result{Outcome: Repeat, Error: "a group has discarded the job with this ID, but others may have handled it"}
}

// discard frees or marks the ID of a delivered job. It does not affect a later job with the ID, or one with a claim.
func (r *Round) discard(c Command) error {
	key := KeyOf(cmp.Or(c.Discarded, c.Forget))
	it := r.Index.items[key]
	if it == nil || it.state != Delivered || it.status != StatusUnknown {
		return nil
	}
	e, err := r.load(key)
	switch {
	case err != nil, e.At-e.Window > c.Due:
	case c.Forget == c.Discarded, r.wentToDeletedTopic(key): // a new entry would pass for a job of the current topic
		r.write(key, nil)
	default:
		e.Discarded = true
		r.write(key, &e)
	}
	return err
}

// Refuse takes the place of Apply for a command that is invalid.
func (r *Round) Refuse(c Command, reason string) {
	r.bytes += stepBytes
	r.respond(c, Result{Outcome: Refused, Error: reason})
}

func (r *Round) respond(c Command, result Result) {
	if c.Token == 0 {
		return
	}
	if result.Outcome == Queued {
		if r.queued == nil {
			r.queued = make(map[int]Key)
		}
		r.queued[len(r.results)] = KeyOf(c.ID)
	}
	result.Token, result.Error = c.Token, truncateError(result.Error)
	r.bytes += len(result.Error)
	r.results = append(r.results, result)
}

// start begins a job. It refuses only a sender that waits, because any other would never learn of it.
func (r *Round) start(key Key, c Command) (Result, error) {
	waits := c.Token != 0
	e := Entry{Window: c.Window, ID: c.ID, Payload: c.Payload, Follows: c.Follows}
	if waits {
		if result := r.admit(key); result.Outcome == Full {
			return result, nil
		}
	}
	switch {
	case !c.Immediate: // even if it is overdue, a later command may still cancel it
		r.schedule(key, e, c.Due)
		return Result{Outcome: Done}, nil
	case waits && r.Paused != "":
		return Result{Outcome: Refused, Error: r.Paused}, nil
	case r.Paused != "" || r.Index.pending.hasDue(c.Due):
		r.schedule(key, e, r.dueOf(c))
		return Result{Outcome: Queued}, nil
	}
	reason, err := r.Host.Validate(e)
	if err != nil || waits && reason != "" {
		return Result{Outcome: Refused, Error: reason}, err
	}
	r.deliverOrRetry(key, e, reason)
	return Result{Outcome: Done}, nil
}

// startSuccessor begins a successor whose ID has a pending job. It gives way to that job, unless that is the
// successor of the same job or of an earlier one, so that the newest job with the ID decides how its cycle continues.
func (r *Round) startSuccessor(key Key, c Command) (Result, error) {
	pending, err := r.load(key)
	switch {
	case err != nil:
		return Result{}, err
	case pending.Follows == 0 || pending.Follows > c.Follows:
		return r.dropRepeat(key, c.ID), nil
	}
	return r.start(key, c)
}

// admit applies the limit, unless the index has the key already.
func (r *Round) admit(key Key) Result {
	if r.Index.items[key] == nil {
		if reason := r.Host.Admit(); reason != "" {
			return Result{Outcome: Full, Error: reason}
		}
	}
	return Result{Outcome: Done}
}

// dueOf keeps the sender of an immediate job from waiting for an owner whose clock is behind.
func (r *Round) dueOf(c Command) int64 {
	if c.Immediate && c.Due > r.Now+maxClockSkew.Milliseconds() {
		return r.Now
	}
	return c.Due
}

// change cancels or reschedules a pending job.
func (r *Round) change(key Key, c Command) error {
	e, err := r.load(key)
	switch {
	case err != nil:
		return err
	case c.Op == Cancel:
		r.finish(key, e, Canceled)
	default:
		r.schedule(key, e, r.dueOf(c))
	}
	return nil
}

// DeliverDue delivers the jobs that are due at a time. All commands that had been stored by then must have
// been applied.
func (r *Round) DeliverDue(at int64) error {
	for r.bytes = 0; r.Paused == "" && !r.Full() && r.Index.pending.hasDue(min(at, r.Now)); r.bytes += stepBytes {
		key := r.Index.pending[0].key
		e, err := r.load(key)
		if err != nil {
			return err
		}
		reason, err := r.Host.Validate(e)
		if err != nil {
			return err
		}
		r.deliverOrRetry(key, e, reason)
	}
	return nil
}

// Expire forgets the IDs whose windows have ended by a time. All commands that had been stored by then must have been
// applied, because a posted one may repeat such an ID.
func (r *Round) Expire(at int64) {
	for r.bytes = 0; !r.Full() && r.Index.finished.hasDue(min(at, r.Now)); r.bytes += stepBytes / 4 { // faster than IDs are added
		r.write(r.Index.finished[0].key, nil)
	}
}

// Checkpoint ends the round. The caller adds the positions in the two topics.
func (r *Round) Checkpoint() Checkpoint {
	x := r.Index
	slices.SortStableFunc(r.Writes, compareWrites)
	for i, key := range r.queued {
		if it := x.items[key]; it == nil || it.state != Pending || it.at > r.Now+maxClockSkew.Milliseconds() {
			r.results[i].Outcome = Done
		}
	}
	statuses := r.statuses
	for _, q := range r.queries {
		statuses = append(statuses, r.answer(q))
	}
	firstDue, _ := x.FirstDue()
	return Checkpoint{
		Time: r.Now, IDs: int64(len(x.items)), Pending: int64(len(x.pending)), Failed: x.failed, FirstDue: firstDue, Paused: truncateError(r.Paused),
		Upcoming: x.Upcoming(MaxUpcoming), Results: r.results, Target: r.Target, Statuses: statuses,
	}
}

func (r *Round) deliverOrRetry(key Key, e Entry, rejection string) {
	if rejection == "" {
		r.Deliveries = append(r.Deliveries, e)
		r.finish(key, e, Delivered)
		return
	}
	delay := min(minRetryDelay<<min(e.Failures, 10), maxRetryDelay)
	if e.Failures, e.Error = e.Failures+1, truncateError(rejection); e.Failures == 1 {
		r.Rejected = append(r.Rejected, e)
	}
	r.schedule(key, e, r.Now+delay.Milliseconds())
}

func (r *Round) schedule(key Key, e Entry, due int64) {
	e.State, e.At, e.Sequence = Pending, due, r.Index.sequence+1
	r.write(key, &e)
}

func (r *Round) finish(key Key, e Entry, state State) {
	finished := Entry{State: state, At: min(r.Now+e.Window, MaxTime), Window: e.Window}
	switch claim, ok := ClaimOf(e.Payload.Headers); {
	case ok && state == Delivered:
		finished.Status, finished.Claim = StatusQueued, claim
	case ok:
		finished.CanceledToken = claim.Token
		r.statuses = append(r.statuses, KeyStatus{key, StatusCanceled, claim.Token})
	}
	r.write(key, &finished)
}

func (r *Round) load(key Key) (e Entry, err error) {
	if i, ok := r.written[key]; ok {
		e = *r.Writes[i].Entry
	} else {
		e, err = r.Host.Load(r.Index.items[key].offset)
	}
	r.bytes += len(e.ID) + e.Payload.size()
	return e, err
}

func (r *Round) write(key Key, e *Entry) {
	if e == nil {
		r.Index.remove(key)
	} else {
		r.Index.set(key, e.Head, unwritten)
	}
	if i, ok := r.written[key]; ok {
		r.Writes[i].Entry = e
		return
	}
	if r.written == nil {
		r.written = make(map[Key]int)
	}
	r.written[key] = len(r.Writes)
	r.Writes = append(r.Writes, Write{key, e})
}
