package page

import (
	"context"
	"net/http"
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// An Action describes a change to the cluster that a visitor has requested. It is passed to
// [Config.Allow].
type Action struct {
	Kind   Kind
	Group  string // the affected group; not used by MoveLeader
	Topic  string // the affected topic; used only by MoveLeader
	Member string // ID of the member to evict; used only by EvictMember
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
)

// A forbiddenError wraps the reason why an action was not authorized: [Config.Allow] is nil or
// rejected it, or the request was cross-origin.
type forbiddenError struct{ error }

// performAction authorizes and performs the action in a posted form. It returns the query string of
// the view to redirect to.
func (p *server) performAction(ctx context.Context, r *http.Request) (next string, err error) {
	if err := new(http.CrossOriginProtection).Check(r); err != nil {
		return "", forbiddenError{err}
	}
	if err := r.ParseForm(); err != nil {
		return "", inputError("This form is damaged: " + err.Error())
	}
	form := r.PostForm
	a := Action{Kind: Kind(form.Get("action")), Group: form.Get("group"), Topic: form.Get("topic"), Member: form.Get("member")}
	do, ok := map[Kind]func(context.Context, query) error{
		SendBack:    func(ctx context.Context, form query) error { return p.applyToDeadLetters(ctx, form, handle.SendBack) },
		Drop:        func(ctx context.Context, form query) error { return p.applyToDeadLetters(ctx, form, handle.Drop) },
		ResetGroup:  p.resetGroup,
		DeleteGroup: func(ctx context.Context, _ query) error { return p.Client.Group(a.Group).Delete(ctx) },
		EvictMember: func(ctx context.Context, _ query) error { return p.Client.Group(a.Group).Evict(ctx, a.Member) },
		MoveLeader:  p.moveLeader,
	}[a.Kind]
	if !ok {
		return "", inputError("This page has no such action.")
	}
	if p.Allow == nil {
		return "", forbiddenError{inputError("This page only shows the cluster. Its program allows no changes.")}
	}
	if err := p.Allow(r, a); err != nil {
		return "", forbiddenError{err}
	}
	if err := do(ctx, form); err != nil {
		return "", err
	}
	switch a.Kind {
	case SendBack, Drop:
		return query{"letters": {a.Group}}.Encode(), nil
	case ResetGroup, EvictMember:
		return query{"group": {a.Group}}.Encode(), nil
	case MoveLeader:
		return query{"topic": {a.Topic}}.Encode(), nil
	default:
		return "", nil
	}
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

func (p *server) moveLeader(ctx context.Context, form query) error {
	n, err1 := strconv.ParseInt(form.Get("partition"), 10, 32)
	to, err2 := strconv.ParseInt(form.Get("to"), 10, 32)
	if err1 != nil || err2 != nil || n < 0 {
		return inputError("Choose a partition and a broker.")
	}
	return p.Client.TransferLeader(ctx, form.Get("topic"), samsa.PartitionID(n), samsa.BrokerID(to))
}
