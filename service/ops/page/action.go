package page

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// An Action describes a change to the cluster that a visitor has requested. It is passed to
// [Config.Allow].
type Action struct {
	Kind   Kind
	Group  string // the affected group; not used by MoveLeader, SendRecord and AbortTransaction
	Topic  string // the affected topic; used by MoveLeader and SendRecord, and see Job
	Member string // ID of the member to evict; used only by EvictMember

	Transaction string // the transactional ID; used only by AbortTransaction

	// Job is the Ref of the job for RunJob and CancelJob; see package service/jobs. Topic is set if the job
	// has not entered that topic yet. The action then affects all of the topic's groups, and not only Group.
	Job string
}

// A Kind identifies the operation that an [Action] performs.
type Kind string

// The kinds of actions.
const (
	SendBack    Kind = "send-back"    // requeue dead letters of a group; see [handle.SendBack]
	Drop        Kind = "drop"         // delete dead letters of a group; see [handle.Drop]
	ResetGroup  Kind = "reset-group"  // reset a group's offsets; see [samsa.Group.Reset]
	DeleteGroup Kind = "delete-group" // delete a group and its offsets; see [samsa.Group.Delete]
	EvictMember Kind = "evict-member" // remove a member and reassign its partitions; see [samsa.Group.Evict]
	MoveLeader  Kind = "move-leader"  // make another replica the leader of a partition; see [samsa.Client.TransferLeader]
	SendRecord  Kind = "send-record"  // send a record to a topic; requires [Config.EnableSend]

	AbortTransaction Kind = "abort-transaction" // abort an open transaction; see [samsa.Client.AbortTransaction]

	RunJob    Kind = "run-job"    // make a job due now; requires [Config.EnableJobActions]
	CancelJob Kind = "cancel-job" // discard a job; requires [Config.EnableJobActions]
	RunCron   Kind = "run-cron"   // add a run of the recurring job Group; requires [Config.EnableJobActions]

	PauseGroup  Kind = "pause-group"  // pause a group's handlers; requires [Config.EnablePause]
	ResumeGroup Kind = "resume-group" // resume them; requires [Config.EnablePause]
)

// A forbiddenError wraps the reason why an action was not authorized: [Config.Allow] is nil or
// rejected it, or the request was cross-origin.
type forbiddenError struct{ error }

// serveAction performs the action in a posted form, and redirects to the view that shows its effect.
func (p *server) serveAction(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	if err := checkOrigin(r); err != nil {
		p.render(w, view{}, forbiddenError{err})
		return
	}
	if err := r.ParseForm(); err != nil {
		p.render(w, view{}, inputError("This form is damaged: "+err.Error()))
		return
	}
	form := r.PostForm
	a := Action{Kind: Kind(form.Get("action")), Group: form.Get("group"), Topic: form.Get("topic"), Member: form.Get("member"), Transaction: form.Get("transaction")}
	next, err := p.performAction(ctx, r, a)
	switch {
	case err == nil:
		w.Header().Set("Location", "?"+next.Encode()) // relative, because a proxy may have rewritten the path
		w.WriteHeader(http.StatusSeeOther)
	case a.Kind == SendRecord && p.canSend(): // keep the visitor's input
		f := parseSendForm(form)
		f.Error = err.Error()
		p.render(w, f.view(), err)
	default:
		p.render(w, view{}, err)
	}
}

// actions returns the function that performs a, for each kind that it may have.
func (p *server) actions(ctx context.Context, r *http.Request, a *Action) map[Kind]func() (query, error) {
	form := r.PostForm
	letters, group := query{"letters": {a.Group}}, query{"group": {a.Group}}
	return map[Kind]func() (query, error){
		SendBack:    func() (query, error) { return letters, p.applyToDeadLetters(ctx, form, handle.SendBack) },
		Drop:        func() (query, error) { return p.dropDeadLetters(ctx, form) },
		ResetGroup:  func() (query, error) { return group, p.resetGroup(ctx, form) },
		DeleteGroup: func() (query, error) { return nil, p.Client.Group(a.Group).Delete(ctx) },
		EvictMember: func() (query, error) { return group, p.Client.Group(a.Group).Evict(ctx, a.Member) },
		PauseGroup:  func() (query, error) { return group, p.pauseGroup(ctx, a.Group) },
		ResumeGroup: func() (query, error) { return group, jobs.Resume(ctx, p.Client, a.Group) },
		MoveLeader:  func() (query, error) { return query{"topic": {a.Topic}}, p.moveLeader(ctx, form) },
		SendRecord:  func() (query, error) { return p.sendRecord(ctx, form) },
		RunJob:      func() (query, error) { return p.changeJob(ctx, *a, r.URL.Query()) },
		CancelJob:   func() (query, error) { return p.changeJob(ctx, *a, r.URL.Query()) },
		RunCron:     func() (query, error) { return p.runCron(ctx, a.Group) },

		AbortTransaction: func() (query, error) { return nil, p.Client.AbortTransaction(ctx, a.Transaction) },
	}
}

// performAction authorizes and performs an action, whose arguments are in the form of r. It returns
// the query of the view to redirect to.
func (p *server) performAction(ctx context.Context, r *http.Request, a Action) (next query, err error) {
	do, ok := p.actions(ctx, r, &a)[a.Kind]
	switch {
	case !ok:
		return nil, inputError("This page has no such action.")
	case p.Allow == nil:
		return nil, forbiddenError{inputError("This page only shows the cluster. Its program allows no changes.")}
	case a.Kind == SendRecord && !p.EnableSend:
		return nil, errSendDisabled
	case a.Kind == RunCron && !p.EnableJobActions:
		return nil, errJobActionsDisabled
	case (a.Kind == PauseGroup || a.Kind == ResumeGroup) && !p.EnablePause:
		return nil, forbiddenError{inputError("This page does not pause or resume groups. Its program must set EnablePause in page.Config.")}
	case a.Kind == RunJob || a.Kind == CancelJob:
		if err := p.identifyJob(ctx, &a, r.PostForm.Get("job")); err != nil {
			return nil, err
		}
	}
	if err := p.Allow(r, a); err != nil {
		return nil, forbiddenError{err}
	}
	defer p.snapshots.invalidate()
	defer p.invalidateJobs(a)
	return do()
}

func (p *server) resetGroup(ctx context.Context, form query) error {
	to := form.Get("to")
	at, err := parseStartPosition(to)
	start := samsa.StartAt(at.time)
	switch {
	case to == "end":
		start = samsa.StartLatest
	case to == "start":
		start = samsa.StartEarliest
	case err != nil:
		return err
	case at.time.IsZero():
		return inputError("Use start, end, a time such as 2026-01-31 08:00, or how long ago, such as 1h30m.")
	}
	return p.Client.Group(form.Get("group")).Reset(ctx, start)
}

func (p *server) pauseGroup(ctx context.Context, group string) error {
	err := jobs.Pause(ctx, p.Client, group)
	if errors.Is(err, samsa.ErrUnsupported) {
		return inputError(err.Error())
	}
	return err
}

func (p *server) moveLeader(ctx context.Context, form query) error {
	n, err1 := strconv.ParseInt(form.Get("partition"), 10, 32)
	to, err2 := strconv.ParseInt(form.Get("to"), 10, 32)
	if err1 != nil || err2 != nil || n < 0 {
		return inputError("Choose a partition and a broker.")
	}
	return p.Client.TransferLeader(ctx, form.Get("topic"), samsa.PartitionID(n), samsa.BrokerID(to))
}
