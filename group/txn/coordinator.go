package txn

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/storedtime"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// MaxTimeout is the longest timeout that a request can carry. A broker applies its own limit to each
	// [InitRequest], so a stored timeout stays valid when that is lowered.
	MaxTimeout = math.MaxInt32 * time.Millisecond

	// DefaultTimeoutLimit is the default of that limit. Flink's exactly-once sink asks for this much.
	DefaultTimeoutLimit = time.Hour

	// MinTimeoutLimit is the lowest limit. It covers the transactions of handlers and jobs.
	MinTimeoutLimit = 2 * time.Minute

	// MaxWait is the longest time for which a request waits for markers.
	MaxWait = time.Second

	// NameExpiry is the time after which an unused transactional ID is deleted.
	NameExpiry = 7 * 24 * time.Hour

	// RandomNameExpiry is the same for a generated ID.
	RandomNameExpiry = time.Hour

	// JoinDelay is how long an owner defers its Joins (rule T13).
	JoinDelay = 100 * time.Millisecond

	// UnjoinedCheckInterval is how long a transaction stays open in a partition before that asks the
	// coordinator about it, and how often it asks again until it has joined (rule T13).
	UnjoinedCheckInterval = 500 * time.Millisecond

	// OrphanCheckInterval is how often a participant that has joined asks whether it is still to get
	// a marker (rule T9).
	OrphanCheckInterval = time.Minute

	// MarkerMemory is how long a participant must remember the serial of a marker. No Join response
	// may be used later than that.
	MarkerMemory = 15 * time.Minute

	// idleRecordDelay is how long the end of the phase Decided goes unrecorded. That record only
	// spares a successor from repeating the markers, and its fsync would delay the next transaction.
	idleRecordDelay = time.Second

	// lastEpoch is the highest epoch that Kafka's clients accept.
	lastEpoch = math.MaxInt16 - 1
)

// A Config configures a [Coordinator].
type Config struct {
	// NewProducerID returns a producer ID that has never been used. See [ProducerID].
	NewProducerID func() int64

	// LastEpoch is the epoch after which the producer ID changes. Only tests set it.
	//
	// Zero means 32,766.
	LastEpoch int16
}

// An Input is an event for a [Coordinator].
type Input interface{ input() }

type (
	// Loaded reports that all records have been passed to [Coordinator.Load]. It is the first input
	// of a coordinator that has records.
	Loaded struct{}

	// Tick reports that time has passed.
	Tick struct{}

	// Request carries an InitRequest, JoinRequest, EndRequest, AbortRequest or ResolveRequest. Its reply
	// has Token, and comes within [MaxWait].
	Request struct {
		Token   uint64
		Message any
	}

	// Readable reports that the readers of all participants see the commit with Serial (rule T14).
	Readable struct{ Serial int64 }

	// Marked reports that all participants have committed the marker with Serial.
	Marked struct{ Serial int64 }

	// BrokersChanged lists the registered brokers.
	BrokersChanged struct{ Brokers []partition.Broker }

	// MemberAbsent reports that [Coordinator.Owner] is not the token of any group's member (rule T18).
	MemberAbsent struct{}
)

func (Loaded) input()         {}
func (Tick) input()           {}
func (Request) input()        {}
func (Readable) input()       {}
func (Marked) input()         {}
func (BrokersChanged) input() {}
func (MemberAbsent) input()   {}

// An Output lists the actions that the caller of [Coordinator.Step] must perform.
type Output struct {
	// Records must be appended as one batch. The coordinator's state already includes them. If they
	// cannot be appended, discard the coordinator, and load a new one.
	Records []log.Record
	// Barrier requests that any record be appended, in a step that has none of its own (rule T10).
	Barrier bool

	// Replies and Markers may be sent once these records and all earlier ones are committed.
	Replies []Reply
	Markers *Markers

	// AbortReason says why the coordinator has aborted a transaction against its owner's will. It is
	// meant for logging.
	AbortReason string

	// Wake is the latest time for the next Tick, or zero if none is needed.
	Wake time.Time
}

// A Reply carries the response to a [Request].
type Reply struct {
	Token    uint64
	Response any
	// AtOnce means that the response depends only on a verdict that is already committed.
	AtOnce bool
}

// Markers asks the caller to deliver a marker to each participant, and then to step [Marked].
type Markers struct {
	Marker       log.Marker
	Participants []Participant
	// EndsEpoch means that no later transaction has the marker's identity, and that the metadata level
	// allows rule T14. The caller may then step [Readable] first.
	EndsEpoch bool
}

// A Coordinator is the state machine of one transactional ID. It is not safe for concurrent use.
type Coordinator struct {
	cfg  Config
	name string

	state
	participants  []Participant // of the latest transaction, unless the phase is Idle
	isParticipant map[Participant]bool
	slotsUsed     int32 // by the latest transaction
	slotsStored   int32 // including the obsolete ones
	loadedSlots   map[int32]slot

	participantBytes int // estimated memory of participants

	deadline     time.Time // of the open transaction
	expiresAt    time.Time // of the ID, unless it is used again
	recordIdleAt time.Time // zero unless the stored phase is still Decided, although the markers are written
	waiting      []waiter  // for the markers, oldest first
	readable     bool      // readers see the latest transaction's commit

	// See rule T16.
	markersProgressedAt time.Time          // when they were sent, or became readable
	suspectUntil        time.Time          // a readable commit does not allow deferral before then
	queued              *queuedTransaction // nil unless the phase is Decided

	abortedForFence bool // the owner's broker has been fenced since rule T18 aborted a transaction for that

	// State of the current step.
	now          time.Time
	out          Output
	stateChanged bool
}

// A waiter is a request that waits until the latest transaction has all its markers. If it has a
// response already, it only waits to send that. Otherwise it is handled again.
type waiter struct {
	Request
	response any
	deadline time.Time
}

// NewCoordinator returns the coordinator of a transactional ID that has no records yet.
func NewCoordinator(name string, cfg Config) *Coordinator {
	if cfg.LastEpoch == 0 {
		cfg.LastEpoch = lastEpoch
	}
	return &Coordinator{cfg: cfg, name: name}
}

// Step processes one input and returns the resulting actions.
func (c *Coordinator) Step(now time.Time, in Input) Output {
	c.now, c.out, c.stateChanged = now, Output{}, false
	switch in := in.(type) {
	case Loaded:
		c.finishLoading()
	case Tick:
		c.handleTick()
	case Request:
		c.handleRequest(waiter{Request: in, deadline: now.Add(MaxWait)})
	case Readable:
		c.handleReadable(in.Serial)
	case Marked:
		c.handleMarked(in.Serial)
	case BrokersChanged:
		c.handleBrokersChanged(in.Brokers)
	case MemberAbsent:
		c.handleMemberAbsent()
	default:
		panic(fmt.Sprintf("txn: input of unknown type %T", in))
	}
	if c.stateChanged {
		c.usedMs, c.recordIdleAt = now.UnixMilli(), time.Time{}
		c.scheduleExpiry()
		c.write(recordKindState, 0, c.encode())
	}
	if c.out.Markers != nil { // the epoch rises after the verdict
		c.out.Markers.EndsEpoch = c.writer != c.producer
	}
	c.out.Barrier = c.out.Barrier && len(c.out.Records) == 0
	c.out.Wake = c.nextTick()
	return c.out
}

// Gone reports whether the transactional ID has no state.
func (c *Coordinator) Gone() bool { return c.producer == Identity{} }

// Unfinished reports whether the latest transaction is open, or lacks markers.
func (c *Coordinator) Unfinished() bool { return c.phase != Idle }

// Completing reports whether readers see the latest transaction, and its markers are expected to commit
// in a moment. Its owner may already have been told that it has ended.
func (c *Coordinator) Completing(now time.Time) bool {
	return c.phase == Decided && c.readable && c.queued == nil && !c.markersOverdue(now)
}

// Issued reports whether a producer ID is that of the owner, or of the latest transaction.
func (c *Coordinator) Issued(producerID int64) bool {
	return !c.Gone() && (c.producer.ID == producerID || c.writer.ID == producerID)
}

func (c *Coordinator) timeout() time.Duration { return time.Duration(c.timeoutMs) * time.Millisecond }

// Info describes the transactional ID.
func (c *Coordinator) Info(now time.Time) Info {
	info := Info{
		Name: c.name, Producer: c.producer, Client: c.client, Broker: c.home.Broker, TimeoutMs: c.timeoutMs, Claim: PrincipalsOf(c.home).Home(),
		Phase: c.phase, Serial: c.serial, Writer: c.writer, Verdict: c.verdict, StartedMs: c.startedMs, Participants: slices.Clone(c.participants),
	}
	if c.queued != nil {
		c.describeQueued(&info)
	}
	if c.serial > 0 {
		info.AgeMs = max(now.UnixMilli()-info.StartedMs, 0)
		info.Inherited = c.phase == Idle && c.writer != c.producer && c.previous == Identity{}
	}
	return info
}

// finishLoading collects the participants of the latest transaction, and resumes it.
func (c *Coordinator) finishLoading() {
	for _, index := range slices.Sorted(maps.Keys(c.loadedSlots)) {
		c.slotsStored = index + 1
		if s := c.loadedSlots[index]; s.serial == c.serial && c.phase != Idle {
			c.slotsUsed = index + 1
			c.addNewParticipants(s.participants)
		}
	}
	c.loadedSlots = nil
	c.scheduleExpiry()
	switch c.phase {
	case Open:
		c.deadline = storedtime.Deadline(c.now, c.startedMs, c.timeout())
	case Decided:
		c.sendMarkers()
	case Idle:
	}
}

// addNewParticipants adds those of the participants that the transaction lacks, and returns them.
func (c *Coordinator) addNewParticipants(all []Participant) []Participant {
	if c.isParticipant == nil {
		c.isParticipant = make(map[Participant]bool, len(all))
	}
	before := len(c.participants)
	for _, p := range all {
		if !c.isParticipant[p] {
			c.isParticipant[p], c.participants = true, append(c.participants, p)
			c.participantBytes += p.memoryBytes()
		}
	}
	return c.participants[before:]
}

// decide gives the open transaction its verdict.
func (c *Coordinator) decide(commit bool) {
	c.phase, c.verdict, c.readable, c.stateChanged = Decided, VerdictOf(commit), false, true
	c.sendMarkers()
}

func (c *Coordinator) sendMarkers() {
	marker := log.Marker{ProducerID: c.writer.ID, ProducerEpoch: c.writer.Epoch, Serial: c.serial, Commit: c.verdict == Committed}
	c.out.Markers = &Markers{Marker: marker, Participants: c.participants}
	c.markersProgressedAt = c.now
}

// bump replaces the producer's identity. v is the verdict that a later End with the old one gets.
func (c *Coordinator) bump(v Verdict) {
	c.previous, c.previousVerdict, c.stateChanged = c.producer, v, true
	c.queued = nil
	if c.Gone() || c.producer.Epoch >= c.cfg.LastEpoch {
		c.producer = Identity{ID: c.cfg.NewProducerID()}
	} else {
		c.producer.Epoch++
	}
}

// forceAbort aborts the open transaction without its owner (rule T8).
func (c *Coordinator) forceAbort(reason string) {
	c.decide(false)
	c.bump(Aborted)
	c.out.AbortReason = reason
}

// handleReadable responds to the commits that only wait for their readers. Their verdict is
// committed, because its markers have left.
func (c *Coordinator) handleReadable(serial int64) {
	if c.phase != Decided || serial != c.serial {
		return
	}
	c.readable, c.markersProgressedAt = true, c.now
	c.waiting = slices.DeleteFunc(c.waiting, func(w waiter) bool {
		end, _ := w.Message.(EndRequest)
		resp, _ := w.response.(EndResponse)
		if !end.UntilReadable || resp.Code != partition.OK || resp.Verdict != Committed {
			return false
		}
		c.reply(w.Token, resp)
		c.out.Replies[len(c.out.Replies)-1].AtOnce = true
		return true
	})
}

func (c *Coordinator) handleMarked(serial int64) {
	if c.phase != Decided || serial != c.serial {
		return
	}
	if c.readable && c.markersStalled() {
		c.suspectUntil = c.now.Add(stallMemory)
	}
	c.queued = nil // it joins with its next request
	c.phase, c.participants, c.isParticipant, c.recordIdleAt = Idle, nil, nil, c.now.Add(idleRecordDelay)
	c.participantBytes = 0
	waiting := c.waiting
	c.waiting = nil
	for _, w := range waiting {
		c.resume(w)
	}
}

// resume continues a request whose wait is over.
func (c *Coordinator) resume(w waiter) {
	if w.response != nil {
		c.reply(w.Token, w.response)
	} else {
		c.handleRequest(w)
	}
}

func (c *Coordinator) handleTick() {
	for len(c.waiting) > 0 && !c.now.Before(c.waiting[0].deadline) {
		w := c.waiting[0]
		c.waiting = c.waiting[1:]
		c.resume(w)
	}
	switch {
	case c.phase == Open && !c.now.Before(c.deadline):
		c.forceAbort("it has timed out")
	case c.phase != Idle || c.Gone() || c.now.Before(c.nextTick()):
	case !c.recordIdleAt.IsZero():
		c.stateChanged = true
	default:
		c.expire()
	}
}

// scheduleExpiry sets expiresAt. An ID that expired early would forget its last verdict, and stop fencing
// its former owners.
func (c *Coordinator) scheduleExpiry() {
	period := NameExpiry
	if IsRandomName(c.name) {
		period = RandomNameExpiry
	}
	c.expiresAt = storedtime.Expiry(c.now, c.usedMs, period)
}

// expire deletes the transactional ID.
func (c *Coordinator) expire() {
	for index := range c.slotsStored {
		c.write(recordKindParticipants, index, nil)
	}
	c.write(recordKindState, 0, nil)
	c.state, c.slotsStored = state{}, 0
}

// nextTick returns the earliest deadline, or zero if there is none. Requests wait only in the phase
// Decided.
func (c *Coordinator) nextTick() time.Time {
	switch {
	case len(c.waiting) > 0:
		return c.waiting[0].deadline
	case c.phase == Open:
		return c.deadline
	case c.phase == Decided || c.Gone():
		return time.Time{}
	case !c.recordIdleAt.IsZero():
		return c.recordIdleAt
	}
	return c.expiresAt
}

func (c *Coordinator) write(kind uint16, slot int32, value []byte) {
	c.out.Records = append(c.out.Records, log.Record{Timestamp: c.now.UnixMilli(), Key: encodeKey(kind, slot, c.name), Value: value})
}

func (c *Coordinator) reply(token uint64, response any) {
	switch r := response.(type) {
	case InitResponse:
		r.MayDefer = r.Producer != Identity{} && c.mayDefer()
		response = r
	case EndResponse:
		r.MayDefer = r.Producer != Identity{} && c.mayDefer()
		response = r
	}
	c.out.Replies = append(c.out.Replies, Reply{Token: token, Response: response})
}
