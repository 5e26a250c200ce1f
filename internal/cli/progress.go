package cli

import (
	"fmt"
	"io"
	"time"
)

// A progressLine shows the progress of a long operation on the last line of a terminal. A nil
// progressLine shows nothing.
type progressLine struct {
	terminal   io.Writer
	out        io.Writer // the command's output; the line is erased before each write
	interval   time.Duration
	nextUpdate time.Time // the earliest time of the next update
	visible    bool
}

// StartProgress enables the progress line if standard error is a terminal.
func (c *Console) StartProgress() {
	if c.ProgressInterval > 0 {
		c.progress = &progressLine{terminal: c.Err, out: c.Out, interval: c.ProgressInterval, nextUpdate: time.Now().Add(c.ProgressInterval)}
		c.Out = c.progress
	}
}

// ShowProgress updates the progress line, if there is one.
func (c *Console) ShowProgress(format string, args ...any) { c.progress.show(format, args...) }

// HideProgress erases the progress line, if it is visible.
func (c *Console) HideProgress() { c.progress.hide() }

// progressLogInterval is the time between the progress reports of a long change if there is no terminal.
const progressLogInterval = 10 * time.Second

// ReportProgress is ShowProgress for a change that may take hours. Without a terminal, it writes a line to
// standard error now and then.
func (c *Console) ReportProgress(format string, args ...any) {
	switch now := time.Now(); {
	case c.progress != nil:
		c.progress.show(format, args...)
	case c.nextProgressLog.IsZero():
		c.nextProgressLog = now.Add(progressLogInterval)
	case !now.Before(c.nextProgressLog):
		c.nextProgressLog = now.Add(progressLogInterval)
		fmt.Fprintln(c.Err, "samsa:", EscapeText(fmt.Sprintf(format, args...)))
	}
}

// show updates the line, at most once per interval.
func (p *progressLine) show(format string, args ...any) {
	if p == nil || time.Now().Before(p.nextUpdate) {
		return
	}
	fmt.Fprintf(p.terminal, "\r\x1b[K%s", EscapeText(fmt.Sprintf(format, args...)))
	p.visible, p.nextUpdate = true, time.Now().Add(p.interval)
}

func (p *progressLine) hide() {
	if p != nil && p.visible {
		fmt.Fprint(p.terminal, "\r\x1b[K")
		p.visible = false
	}
}

// Write erases the progress line and writes b to the command's output.
func (p *progressLine) Write(b []byte) (int, error) {
	p.hide()
	return p.out.Write(b)
}
