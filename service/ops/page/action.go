package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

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

var errReadOnly = forbiddenError{errors.New("This page only shows the cluster. Its program allows no changes.")}

// serveAction performs the action in a posted form, and redirects to the view that shows its outcome. A reload
// of that view repeats nothing.
func (p *server) serveAction(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	if err := checkOrigin(r); err != nil {
		p.render(w, r, view{}, forbiddenError{err})
		return
	}
	if err := r.ParseForm(); err != nil {
		p.render(w, r, view{}, inputError("This form is damaged: "+err.Error()))
		return
	}
	form := r.PostForm
	a := Action{Kind: Kind(form.Get("action")), Group: form.Get("group"), Topic: form.Get("topic"), Member: form.Get("member"), Transaction: form.Get("transaction")}
	o := p.submissions.once(form, func() outcome {
		o, err := p.performAction(ctx, r, a)
		o.At = time.Now()
		if err != nil {
			return p.submissions.fail(form, o, err)
		}
		return o
	})
	next := p.viewAfter(a, o, r.URL.Query())
	o.addTo(next)
	w.Header().Set("Location", "?"+next.Encode()) // relative, because a proxy may have rewritten the path
	w.WriteHeader(http.StatusSeeOther)
}

// viewAfter returns the query of the view that follows an action. After a failure, that view has the form.
// A list keeps the filter and the page of the view from which the form was sent.
func (p *server) viewAfter(a Action, o outcome, from query) query {
	list := func(param string, kept ...string) query {
		q := query{param: {a.Group}}
		for _, name := range kept {
			if value := from.Get(name); value != "" {
				q.Set(name, value)
			}
		}
		return q
	}
	succeeded := o.Error == ""
	switch {
	case a.Kind == SendBack, a.Kind == Drop:
		return list("letters", "name", "key", "before")
	case a.Kind == RunJob, a.Kind == CancelJob:
		return list("jobs", "state", "id", "after")
	case a.Kind == SendRecord && succeeded && p.ShowRecords:
		return query{"topic": {a.Topic}, "records": {""}, "only": {fmt.Sprintf("%d.%d", o.Numbers[0], o.Numbers[1])}}
	case a.Kind == SendRecord:
		return query{"topic": {a.Topic}, "send": {""}}
	case a.Kind == MoveLeader:
		return query{"topic": {a.Topic}}
	case a.Kind == DeleteGroup && succeeded, a.Group == "":
		return query{}
	}
	return query{"group": {a.Group}}
}

// actions returns the function that performs a, for each kind that it may have. The outcome that comes
// with an error describes the part that was completed.
func (p *server) actions(ctx context.Context, form query, a *Action) map[Kind]func() (outcome, error) {
	done := func(err error) (outcome, error) {
		if err != nil {
			return outcome{}, err
		}
		return outcome{Code: string(a.Kind)}, nil
	}
	return map[Kind]func() (outcome, error){
		SendBack:    func() (outcome, error) { return p.changeDeadLetters(ctx, a.Kind, form, handle.SendBack) },
		Drop:        func() (outcome, error) { return p.changeDeadLetters(ctx, a.Kind, form, handle.Drop) },
		ResetGroup:  func() (outcome, error) { return p.resetGroup(ctx, form) },
		DeleteGroup: func() (outcome, error) { return done(p.Client.Group(a.Group).Delete(ctx)) },
		EvictMember: func() (outcome, error) { return done(p.Client.Group(a.Group).Evict(ctx, a.Member)) },
		PauseGroup:  func() (outcome, error) { return done(p.pauseGroup(ctx, a.Group)) },
		ResumeGroup: func() (outcome, error) { return done(jobs.Resume(ctx, p.Client, a.Group)) },
		MoveLeader:  func() (outcome, error) { return p.moveLeader(ctx, form) },
		SendRecord:  func() (outcome, error) { return p.sendRecord(ctx, form) },
		RunJob:      func() (outcome, error) { return p.changeJob(ctx, *a) },
		CancelJob:   func() (outcome, error) { return p.changeJob(ctx, *a) },
		RunCron:     func() (outcome, error) { return done(p.runCron(ctx, a.Group)) },

		AbortTransaction: func() (outcome, error) { return done(p.Client.AbortTransaction(ctx, a.Transaction)) },
	}
}

// performAction authorizes and performs an action, whose arguments are in the form of r.
func (p *server) performAction(ctx context.Context, r *http.Request, a Action) (outcome, error) {
	do, ok := p.actions(ctx, r.PostForm, &a)[a.Kind]
	if !ok {
		return outcome{}, inputError("This page has no such action.")
	}
	if err := p.authorize(ctx, r, &a); err != nil {
		return outcome{}, err
	}
	defer p.snapshots.invalidate()
	defer p.invalidateJobs(a)
	o, err := do()
	if a.Kind != SendRecord && httpStatus(err) == http.StatusServiceUnavailable { // only a producer knows for sure
		err = unconfirmedError{err}
	}
	return o, err
}

// authorize applies the page's settings and [Config.Allow]. It completes an action on a job.
func (p *server) authorize(ctx context.Context, r *http.Request, a *Action) error {
	switch {
	case p.Allow == nil:
		return errReadOnly
	case a.Kind == SendRecord && !p.EnableSend:
		return errSendDisabled
	case a.Kind == RunCron && !p.EnableJobActions:
		return errJobActionsDisabled
	case (a.Kind == PauseGroup || a.Kind == ResumeGroup) && !p.EnablePause:
		return forbiddenError{inputError("This page does not pause or resume groups. Its program must set EnablePause in page.Config.")}
	case a.Kind == RunJob || a.Kind == CancelJob:
		if err := p.identifyJob(ctx, a, r.PostForm.Get("job")); err != nil {
			return err
		}
	}
	if err := p.Allow(r, *a); err != nil {
		return forbiddenError{err}
	}
	return nil
}

func (p *server) pauseGroup(ctx context.Context, group string) error {
	err := jobs.Pause(ctx, p.Client, group)
	if errors.Is(err, samsa.ErrUnsupported) {
		return inputError(err.Error())
	}
	return err
}

func (p *server) moveLeader(ctx context.Context, form query) (outcome, error) {
	n, err1 := strconv.ParseInt(form.Get("partition"), 10, 32)
	to, err2 := strconv.ParseInt(strings.TrimSpace(form.Get("to")), 10, 32)
	if err1 != nil || err2 != nil || n < 0 {
		return outcome{}, inputError("Choose a partition and a broker.")
	}
	if err := p.Client.TransferLeader(ctx, form.Get("topic"), samsa.PartitionID(n), samsa.BrokerID(to)); err != nil {
		return outcome{}, err
	}
	return outcome{Code: string(MoveLeader), Numbers: [3]int64{n, to}}, nil
}
