// Package pause lets a part of an App wait for an operator instead of ending the App, and keeps the cause for
// the health checks of the same client. A part that is not a member of its group has no heartbeat to carry it.
package pause

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// logInterval is the minimum time between two messages of a Reporter at one level.
const logInterval = 10 * time.Minute

// A Supervisor belongs to an App. Handlers whose context has one pause where they would otherwise return an
// error that [IsObstacle].
type Supervisor struct {
	// EnsureTopic creates a topic if the App has declared it, and has not been able to create it yet.
	EnsureTopic func(ctx context.Context, name string) error
}

type supervisorKey struct{}

// WithSupervisor returns a context that has s.
func WithSupervisor(ctx context.Context, s *Supervisor) context.Context {
	return context.WithValue(ctx, supervisorKey{}, s)
}

// SupervisorOf returns the supervisor of ctx, or nil.
func SupervisorOf(ctx context.Context) *Supervisor {
	s, _ := ctx.Value(supervisorKey{}).(*Supervisor)
	return s
}

// IsObstacle reports whether the failure of a valid part can end without a change to its program or a restart.
// That excludes a closed client, a feature that the cluster lacks, an instance ID that is in use, and a setting that
// only the part's consumer validates.
func IsObstacle(err error) bool {
	permanent := []error{samsa.ErrClosed, samsa.ErrUnsupported, samsa.ErrInstanceInUse, consume.ErrBadConfig}
	return err != nil && !slices.ContainsFunc(permanent, func(kind error) bool { return errors.Is(err, kind) })
}

// A Reporter publishes why one part is paused. It is safe for concurrent use.
type Reporter struct {
	Client    *samsa.Client
	Logger    *slog.Logger
	Group     string
	Stateless bool

	errorLog, warningLog loglimit.Limiter
}

// causes has the text of the cause for each *Reporter of a client that has one.
type causes struct{ sync.Map }

func causesOf(client *samsa.Client) *causes { return unexported.Router(client).Value[causes]() }

// Publish shows a cause to health checks, until the next call or [Reporter.Clear].
func (r *Reporter) Publish(cause error) { causesOf(r.Client).Store(r, cause.Error()) }

// Report publishes a cause that an operator must fix, and logs it with a rate limit.
func (r *Reporter) Report(cause error) {
	r.Publish(cause)
	if r.errorLog.Allow(logInterval) {
		r.Logger.Error("handlers are paused", "group", r.Group, "error", cause, "remedy", "fix the cause; the handlers then continue by themselves")
	}
}

// Warn is like [Reporter.Report] for a cause that may pass by itself.
func (r *Reporter) Warn(cause error) {
	r.Publish(cause)
	if r.warningLog.Allow(logInterval) {
		r.Logger.Warn("handlers are paused", "group", r.Group, "error", cause)
	}
}

// Clear withdraws the cause, if there is one. The part must call it before it returns.
func (r *Reporter) Clear() {
	causesOf(r.Client).Delete(r)
	r.errorLog.Reset()
	r.warningLog.Reset()
}

// Reports returns the pauses of a client's parts, by group.
func Reports(client *samsa.Client) map[string]diagnostics.Report {
	all := make(map[string]diagnostics.Report)
	for key, cause := range causesOf(client).Range {
		r, _ := key.(*Reporter)
		report := all[r.Group]
		report.Merge(diagnostics.Report{Paused: cause.(string), Stateless: r.Stateless})
		all[r.Group] = report
	}
	return all
}
