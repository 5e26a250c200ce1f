package backupcmd

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
)

// A monitor shows the progress and the log of a call into package backup, which may report from any
// goroutine. The command must not use the console itself during that call.
type monitor struct {
	mu           sync.Mutex
	con          *cli.Console
	lastProgress time.Time
}

var phaseNames = map[backup.Phase]string{backup.Copying: "copied", backup.Checking: "checked", backup.Loading: "restored"}

func (m *monitor) progress(p backup.Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastProgress = time.Now()
	if p.TotalBytes > 0 {
		m.con.ReportProgress("%s %s of %s", phaseNames[p.Phase], textfmt.Size(p.Bytes), textfmt.Size(p.TotalBytes))
	} else {
		m.con.ReportProgress("%s %s", phaseNames[p.Phase], textfmt.Size(p.Bytes))
	}
}

// Write writes to standard error, in place of the progress line.
func (m *monitor) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.con.HideProgress()
	return m.con.Err.Write(b)
}

func (m *monitor) logger(level slog.Level) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if m.con.JSON {
		return slog.New(slog.NewJSONHandler(m, options))
	}
	return slog.New(slog.NewTextHandler(m, options))
}

// minStallLimit is the shortest time without progress after which a command gives up. Some steps, such as
// pruning a large archive, report none.
const minStallLimit = 5 * time.Minute

// watch runs call, which would wait for an unavailable cluster for ever. It warns after timeout without
// progress, and cancels the call after minStallLimit, or timeout if that is longer. If it cancels the call,
// or ctx does, it returns a [cli.UnfinishedError] that ends with remedy.
func (m *monitor) watch(ctx context.Context, timeout time.Duration, remedy string, call func(context.Context) error) error {
	callCtx, cancel := context.WithCancelCause(ctx)
	m.lastProgress = time.Now()
	var watchdog sync.WaitGroup
	watchdog.Go(func() { m.cancelIfStalled(callCtx, cancel, timeout) })
	err := call(callCtx)
	stalled := context.Cause(callCtx)
	cancel(nil)
	watchdog.Wait()
	switch {
	case err != nil && ctx.Err() != nil:
		return cli.UnfinishedError("interrupted; " + remedy)
	case err != nil && stalled != nil:
		return cli.UnfinishedError(fmt.Sprintf("%v\n%v; %s", Explain(err), stalled, remedy))
	}
	return Explain(err)
}

func (m *monitor) cancelIfStalled(ctx context.Context, cancel context.CancelCauseFunc, timeout time.Duration) {
	limit := max(timeout, minStallLimit)
	warned := false
	for sleep.For(ctx, time.Second) {
		m.mu.Lock()
		switch idle := time.Since(m.lastProgress); {
		case idle >= limit:
			cancel(fmt.Errorf("no progress for %s", cli.FormatDuration(limit)))
		case idle < timeout:
			warned = false
		case !warned:
			warned = true
			m.con.Warn("no progress for %s, waiting up to %s; samsa status shows which brokers are away", cli.FormatDuration(timeout), cli.FormatDuration(limit))
		}
		m.mu.Unlock()
	}
}
