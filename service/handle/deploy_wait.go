package handle

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/pause"
	"github.com/samsalog/samsa/service/internal/rename"
)

const (
	maxDeployBackoff = 2 * time.Second
	// deployDuration is how long the former build may run before the wait for it is a problem.
	deployDuration = 5 * time.Minute
	// transientErrorDuration is the same for failed requests.
	transientErrorDuration = 30 * time.Second
)

// A deployWait paces and reports the attempts of handlers to take over from a former build.
type deployWait struct {
	pause     *pause.Reporter
	message   string // logged at the first failure
	began     time.Time
	backoff   time.Duration
	announced bool
	rule      string // of the last verdict that needed an operator
}

func newDeployWait(reporter *pause.Reporter, message string) *deployWait {
	return &deployWait{pause: reporter, message: message, began: time.Now(), backoff: minStateBackoff}
}

// report takes the error of an attempt. It returns the time until the next one, and whether health
// checks should show the error.
func (w *deployWait) report(err error) (delay time.Duration, isProblem bool) {
	if !w.announced {
		w.pause.Logger.Info(w.message, "group", w.pause.Group, "reason", err)
		w.announced = true
	}
	delay = w.backoff
	w.backoff = min(2*w.backoff, maxDeployBackoff)
	verdict, ok := errors.AsType[*deploy.Verdict](err)
	if !ok {
		verdict = new(deploy.Verdict)
	}
	switch waited := time.Since(w.began); {
	case verdict.Action == deploy.Pause, errors.Is(err, rename.ErrNameReserved), isRefusal(err), keystate.NeedsOperator(err):
		if verdict.Rule != w.rule { // the next remedy must not wait for the log's rate limit
			w.pause.Clear()
			w.rule = verdict.Rule
		}
		w.pause.Report(err)
		return pauseRetryDelay, true
	case waited >= deployDuration, verdict.Action != deploy.Wait && waited >= transientErrorDuration:
		w.pause.Warn(err)
		return delay, true
	}
	w.pause.Clear()
	return delay, false
}
