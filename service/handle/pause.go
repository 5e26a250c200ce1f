package handle

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/pause"
)

// pauseRetryDelay is the time between the attempts of handlers that wait for an operator.
const pauseRetryDelay = 10 * time.Second

// A pauseReporter decides which errors pause a call of Run instead of ending it, and reports them.
type pauseReporter struct {
	pause.Reporter
	grants       denial.Handler
	supervisor   *pause.Supervisor // nil outside an App
	isRevocation func(error) bool
}

func newPauseReporter(ctx context.Context, client *samsa.Client, cfg Config, state *stateBinder) *pauseReporter {
	p := &pauseReporter{
		Client: client, Logger: cfg.Logger, Group: cfg.Group, Stateless: state == nil,
		grants: denial.Handler{Group: cfg.Group, Topics: cfg.Topics}, supervisor: pause.SupervisorOf(ctx),
		isRevocation: unexported.Router(client).WatchRevocation(),
	}
	if state != nil {
		p.grants.State = state.names.State
	}
	return p
}

// pausesFor reports whether the handlers must wait and try again after err. If so, it reports the pause.
//
// A state that has always belonged to other handlers is a mistake in the program, which no wait can fix.
func (p *pauseReporter) pausesFor(err error) bool {
	switch {
	case p.isRevocation(err):
		p.Publish(err)
		p.Logger.Error("permission revoked; the handlers wait for a grant", "group", p.Group, "error", err,
			"remedy", "grant the permission that the error names")
	case p.supervisor != nil && pause.IsObstacle(err) && !errors.Is(err, keystate.ErrForeignClaim):
		p.Report(err)
	default:
		return false
	}
	return true
}

// ensureSources gives an App another chance to create the handlers' topics.
func (p *pauseReporter) ensureSources(ctx context.Context) error {
	if p.supervisor == nil {
		return nil
	}
	for _, name := range p.grants.Topics {
		if err := p.supervisor.EnsureTopic(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// clearUnlessFailing withdraws the pause once a member has run for a while. A denied or damaged one fails sooner.
func (p *pauseReporter) clearUnlessFailing() (stop func() bool) {
	return time.AfterFunc(pauseRetryDelay, p.Clear).Stop
}

// grants describes the handlers, to name the grant that they lack.
func (m *member) grants() denial.Handler {
	h := denial.Handler{Group: m.cfg.Group, Topics: m.cfg.Topics}
	if m.layout != nil {
		h.State = m.layout.State
	}
	return h
}
