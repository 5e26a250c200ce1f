package leftover

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
)

const (
	maxTickInterval = time.Minute
	maxSaveInterval = time.Hour
	requestTimeout  = time.Minute
)

// A Host is the broker's directory and logger.
type Host struct {
	FS     log.FS
	Dir    string
	Logger *slog.Logger
}

// A tracker keeps a ledger in a file, and requests a tick whenever that needs a census. Only its ticker
// is safe for concurrent use.
type tracker struct {
	Host
	ledger
	path     string
	ticker   *idle.Ticker
	interval time.Duration // of the ticker

	startedAt  time.Time
	lastCensus time.Time // zero until the file has been loaded
	nextCensus time.Time // as requested, or zero
	nextSave   time.Time
}

func newTracker(host Host, file string, period time.Duration) *tracker {
	now, interval := time.Now(), min(max(period/20, time.Second), maxTickInterval)
	return &tracker{
		Host: host, period: period, path: filepath.Join(host.Dir, file),
		ticker: idle.NewTicker(now, interval), interval: interval, startedAt: now,
	}
}

// update records a census, and returns the objects that are due. An error means that the disk has failed.
func (t *tracker) update(now time.Time, c census) (due []string, err error) {
	if t.lastCensus.IsZero() {
		t.load()
	}
	// A tick is late if the process was suspended. Its clients were probably suspended too.
	elapsed := min(now.Sub(t.lastCensus), t.nextCensus.Add(t.interval).Sub(t.lastCensus))
	due, wait := t.record(max(elapsed, 0), c)
	t.lastCensus, t.nextCensus = now, time.Time{}
	if !now.Before(t.nextSave) {
		// The interval doubles, so that a process keeps half of its running time however soon it ends.
		t.nextSave = now.Add(min(now.Sub(t.startedAt), maxSaveInterval))
		err = t.save()
	}
	if wait > 0 {
		t.nextCensus = times.Earlier(now.Add(wait), t.nextSave)
	} else if t.dirty {
		t.nextCensus = t.nextSave
	}
	t.ticker.RequestAt(t.nextCensus)
	return due, err
}

// retryLater requests another tick after a failure. It must follow update.
func (t *tracker) retryLater() { t.ticker.RequestAt(t.nextSave) }

func (t *tracker) load() {
	payload, err := log.ReadFile(t.FS, t.path, fileMagic, fileVersion)
	if err == nil {
		t.entries, err = decodeEntries(payload)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.dirty = true
		t.Logger.Warn("cannot read the idle times", "path", t.path, "error", err)
	}
}

func (t *tracker) save() error {
	if !t.dirty {
		return nil
	}
	err := log.WriteFile(t.FS, t.path, fileMagic, fileVersion, encodeEntries(t.entries))
	if t.dirty = err != nil; err == nil || errors.Is(err, log.ErrFailed) {
		return err
	}
	t.Logger.Warn("cannot save the idle times", "path", t.path, "error", err)
	return nil
}
