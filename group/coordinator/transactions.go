package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A TransactionConfig configures [Transactions]. Its functions are required unless noted, and must not
// call the Transactions.
type TransactionConfig struct {
	txn.Config

	// FirstVersion is the initial [txn.HoldResponse.Version]. No other term may repeat a version, so
	// it should be random.
	FirstVersion uint64
	// ScheduleTick requests a call of [Transactions.Tick] no later than at.
	ScheduleTick func(at time.Time)
	// OnForcedAbort reports that a transaction was aborted against its owner's will.
	OnForcedAbort func(info txn.Info, reason string)
	// MarkLocally applies a marker to a group that has the same Sequencer, and may append to it (rule T15).
	// It returns false for any other group. It may be nil.
	MarkLocally func(group string, m log.Marker) bool
	// Meter limits the transactional IDs. It may be nil.
	Meter *limits.Meter
}

// Transactions runs the coordinators of all transactional IDs of one term. Each request has a token
// that the host chooses, and that comes back with [Host.Reply].
type Transactions struct {
	cfg       TransactionConfig
	sequencer *Sequencer
	byName    map[string]*meteredID
	timers    Timers

	nextReclaim time.Time // see reclaimIDs

	brokers    []partition.Broker                // the latest argument of BrokersChanged
	members    map[partition.UUID]bool           // by txn.MemberOwner; see SetMember
	localJoins map[uint64]func(txn.JoinResponse) // by token; see JoinLocally

	ownedByMembers map[string]bool // the IDs whose unfinished transaction is that of a member

	version    uint64          // counts the requests to commit
	committing map[string]bool // the IDs whose commit lacks markers
	hold       *hold           // nil unless a backup holds commits
}

// NewTransactions returns an empty table. Call Load for each stored record, and then Start.
func NewTransactions(sequencer *Sequencer, cfg TransactionConfig) *Transactions {
	return &Transactions{
		cfg: cfg, sequencer: sequencer, byName: map[string]*meteredID{}, members: map[partition.UUID]bool{},
		ownedByMembers: map[string]bool{},

		version: cfg.FirstVersion, committing: map[string]bool{}, localJoins: map[uint64]func(txn.JoinResponse){},
	}
}

// Load applies a committed record, for whose key [txn.NameOfRecord] has returned name.
func (t *Transactions) Load(name string, r log.Record) error { return t.coordinator(name).Load(r) }

// Start resumes the loaded transactions.
func (t *Transactions) Start(now time.Time) {
	// After an outage or a jump of the clock, all IDs seem unused, but their owners may still need a verdict.
	t.nextReclaim = now.Add(txn.MinRandomNameExpiry)
	for _, name := range slices.Sorted(maps.Keys(t.byName)) {
		t.step(now, name, txn.Loaded{})
	}
}

// Handle passes a request to the coordinator of a transactional ID. A request to commit waits while
// a backup holds commits.
func (t *Transactions) Handle(now time.Time, name string, r txn.Request) {
	if end, ok := r.Message.(txn.EndRequest); ok && end.Commit {
		if t.hold != nil {
			t.hold.delayed = append(t.hold.delayed, delayedCommit{name, r})
			return
		}
		t.version++
	}
	if t.admit(now, name, r) {
		t.step(now, name, r)
	}
}

// JoinLocally handles the Join of a participant that has the same Sequencer (rule T15). It returns false,
// and does nothing, if the transactional ID is not in this partition.
//
// Instead of replying, it calls joined, perhaps later. The records that joined appends are in one batch
// with those of the Join, so it need not wait for their commit. It must reply to token.
func (t *Transactions) JoinLocally(now time.Time, token uint64, r txn.JoinRequest, joined func(txn.JoinResponse)) bool {
	if t.byName[r.Name] == nil {
		return false
	}
	t.localJoins[token] = joined
	t.Handle(now, r.Name, txn.Request{Token: token, Message: r})
	return true
}

// Resolve replies whether a participant is still to get a marker. If not, the participant aborts the
// transaction, so that reply must not come from a deposed coordinator (rules T9 and T10).
func (t *Transactions) Resolve(now time.Time, token uint64, r txn.ResolveRequest) {
	name, ok := t.issuerOf(&r)
	if !ok {
		t.sequencer.barrier()
		t.sequencer.Reply(token, txn.ResolveResponse{})
		return
	}
	t.checkOwner(now, name) // otherwise a partition that has not joined would have to ask again
	t.step(now, name, txn.Request{Token: token, Message: r})
	t.checkOwner(now, name) // the request may have opened the transaction of a dead owner
}

// issuerOf returns the transactional ID of a request's producer. The leader has authorized only the name
// that came with the batch, so a batch with another ID's producer must not affect that ID.
func (t *Transactions) issuerOf(r *txn.ResolveRequest) (string, bool) {
	if r.Name != "" {
		c := t.byName[r.Name]
		return r.Name, c != nil && c.Issued(r.ProducerID)
	}
	for name, c := range t.byName {
		if c.Issued(r.ProducerID) {
			return name, true
		}
	}
	return "", false
}

// List replies with a description of transactional IDs.
func (t *Transactions) List(now time.Time, token uint64, r txn.ListRequest) {
	names := []string{r.Name}
	if r.Name == "" {
		names = slices.Sorted(maps.Keys(t.byName))
	}
	var resp txn.ListResponse
	for _, name := range names {
		if c := t.byName[name]; c != nil && (!r.Unfinished || c.Unfinished() && !c.Completing(now)) {
			resp.Transactions = append(resp.Transactions, c.Info(now))
		}
	}
	t.sequencer.Reply(token, resp)
}

// MarkersReadable reports that the readers of all participants see the commit of a [Host.SendMarkers].
func (t *Transactions) MarkersReadable(now time.Time, name string, serial int64) {
	t.step(now, name, txn.Readable{Serial: serial})
}

// MarkersDelivered reports that all participants have committed the marker of a [Host.SendMarkers].
func (t *Transactions) MarkersDelivered(now time.Time, name string, serial int64) {
	t.step(now, name, txn.Marked{Serial: serial})
	t.confirmHoldIfSettled()
}

// Tick handles the deadlines that have passed, and returns the next one, or zero if there is none.
// If that work creates an earlier deadline, it calls [TransactionConfig.ScheduleTick] too.
func (t *Transactions) Tick(now time.Time) (next time.Time) {
	holdDeadline := t.expireHold(now)
	due, next := t.timers.PopDue(now)
	for _, name := range due {
		t.step(now, name, txn.Tick{})
	}
	return times.Earlier(next, holdDeadline)
}

// step passes one input to the coordinator of a transactional ID, and performs the resulting actions.
func (t *Transactions) step(now time.Time, name string, in txn.Input) {
	c := t.coordinator(name)
	out := c.Step(now, in)
	t.sequencer.merge(func() {
		t.sequencer.Append(out.Records)
		if out.Barrier {
			t.sequencer.barrier()
		}
		for _, r := range out.Replies {
			t.reply(r)
		}
		if out.Markers != nil {
			t.sequencer.sendMarkers(name, t.markLocalGroups(*out.Markers))
		}
	})
	if t.sequencer.closed {
		return // the term is over, so the step has had no effect
	}

	c.account.Set(c.Usage())
	if out.AbortReason != "" {
		t.cfg.OnForcedAbort(c.Info(now), out.AbortReason)
	}
	if c.Committing() {
		t.committing[name] = true
	} else {
		delete(t.committing, name)
	}
	if c.Unfinished() && txn.IsMemberOwner(c.Owner()) {
		t.ownedByMembers[name] = true
	} else {
		delete(t.ownedByMembers, name)
	}
	if c.Gone() {
		delete(t.byName, name)
	}
	earliest := t.timers.Set(name, out.Wake)
	if earliest {
		t.cfg.ScheduleTick(out.Wake)
	}
}

// markLocalGroups returns the markers that are left to send. Those of local groups need not wait for the
// verdict's commit, because they are in its batch or behind it.
func (t *Transactions) markLocalGroups(m txn.Markers) txn.Markers {
	if m.EndsEpoch && t.cfg.MarkLocally != nil {
		m.Participants = slices.DeleteFunc(slices.Clone(m.Participants), func(p txn.Participant) bool {
			return p.Group != "" && t.cfg.MarkLocally(p.Group, m.Marker)
		})
	}
	return m
}

func (t *Transactions) reply(r txn.Reply) {
	switch joined := t.localJoins[r.Token]; {
	case joined != nil:
		delete(t.localJoins, r.Token)
		joined(r.Response.(txn.JoinResponse))
	case r.AtOnce:
		t.sequencer.ReplyAtOnce(r.Token, r.Response)
	default:
		t.sequencer.Reply(r.Token, r.Response)
	}
}

// coordinator returns the coordinator of a transactional ID, and creates it if necessary.
func (t *Transactions) coordinator(name string) *meteredID {
	c := t.byName[name]
	if c == nil {
		c = &meteredID{txn.NewCoordinator(name, t.cfg.Config), t.cfg.Meter.NewAccount()}
		t.byName[name] = c
	}
	return c
}
