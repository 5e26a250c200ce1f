package coordinator

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
)

// A hold delays the requests to commit while backups read the cluster. It lasts until all its senders
// have released it, or none has renewed it for [txn.MaxHold]. See [txn.HoldRequest].
type hold struct {
	senders  map[uint64]bool
	waiting  []uint64        // the tokens of the HoldRequests that wait for markers
	delayed  []delayedCommit // in order of arrival
	deadline time.Time
	limit    time.Time // no renewal extends the deadline beyond it
}

type delayedCommit struct {
	name    string
	request txn.Request
}

// Hold begins, renews or releases a sender's hold on commit verdicts. The host must check r.Epoch.
func (t *Transactions) Hold(now time.Time, token uint64, r txn.HoldRequest) {
	if !r.Hold {
		t.replyWithCommitState(token) // before the delayed commits change it
		t.releaseHold(now, r.Sender)
		return
	}
	switch {
	case t.hold == nil:
		t.hold = &hold{senders: map[uint64]bool{}, deadline: now.Add(txn.MaxHold), limit: now.Add(txn.MaxRenewedHold)}
		t.cfg.ScheduleTick(t.hold.deadline)
	case t.hold.senders[r.Sender]:
		t.hold.deadline = times.Earlier(now.Add(txn.MaxHold), t.hold.limit)
	}
	t.hold.senders[r.Sender] = true
	t.hold.waiting = append(t.hold.waiting, token)
	t.confirmHoldIfSettled()
}

// Cancel reports that the sender of a request has stopped waiting. A delayed commit is dropped,
// because its sender may move on to another transaction.
func (t *Transactions) Cancel(token uint64) {
	if t.hold != nil {
		t.hold.delayed = slices.DeleteFunc(t.hold.delayed, func(c delayedCommit) bool { return c.request.Token == token })
	}
}

// confirmHoldIfSettled replies to the hold's senders if all earlier commits have their markers.
func (t *Transactions) confirmHoldIfSettled() {
	if t.hold != nil && len(t.committing) == 0 {
		t.replyToHolders()
	}
}

func (t *Transactions) releaseHold(now time.Time, sender uint64) {
	if t.hold == nil {
		return
	}
	delete(t.hold.senders, sender)
	if len(t.hold.senders) == 0 {
		t.endHold(now)
	}
}

// expireHold ends a hold whose deadline has passed. It returns the deadline of one that goes on.
func (t *Transactions) expireHold(now time.Time) (deadline time.Time) {
	if t.hold == nil {
		return time.Time{}
	}
	if now.Before(t.hold.deadline) {
		return t.hold.deadline
	}
	t.endHold(now)
	return time.Time{}
}

// endHold replies to the senders that still wait, and handles the delayed commits.
func (t *Transactions) endHold(now time.Time) {
	t.replyToHolders()
	delayed := t.hold.delayed
	t.hold = nil
	for _, c := range delayed {
		t.Handle(now, c.name, c.request)
	}
}

func (t *Transactions) replyToHolders() {
	for _, token := range t.hold.waiting {
		t.replyWithCommitState(token)
	}
	t.hold.waiting = nil
}

func (t *Transactions) replyWithCommitState(token uint64) {
	t.sequencer.Reply(token, txn.HoldResponse{Version: t.version, Settled: len(t.committing) == 0, InUse: len(t.byName) > 0})
}
