package main

import (
	"bytes"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cli"
)

// watchInterval is the time between refreshes with -watch.
const watchInterval = 2 * time.Second

func defineWatchFlag(f *flagSet) *bool {
	return f.Bool("watch", false, "look again every 2 s, until an interrupt")
}

// renderOnceOrWatch calls render once, or repeatedly until an interrupt if repeat is set. An
// interrupt between refreshes gives exit code 3 if the last refresh found a problem.
func (c *invocation) renderOnceOrWatch(repeat bool, render func() error) error {
	if !repeat {
		return render()
	}
	out := c.Out
	defer func() { c.Out = out }()
	for first := true; ; first = false {
		var page bytes.Buffer // written at once, so that a terminal does not flicker
		if c.CanClearScreen {
			page.WriteString("\x1b[H\x1b[2J")
		}
		c.Out = &page
		err := render()
		var found cli.ProblemFoundError
		switch {
		case c.interruptCtx.Err() != nil:
			return nil
		case err != nil && first && !errors.As(err, &found): // for example, a misspelled name
			return err
		case err != nil && c.JSON:
			c.ReportError(err)
		case err != nil:
			(&cli.Console{Err: &page}).ReportError(err)
		}
		if _, err := out.Write(page.Bytes()); err != nil {
			return err
		}
		if !sleep.For(c.interruptCtx, watchInterval) {
			return withoutProblemMessage(err)
		}
		c.resetTimeout()
	}
}

// withoutProblemMessage returns an empty cli.ProblemFoundError if err is a cli.ProblemFoundError, and nil
// otherwise. This sets the exit code without printing the message again.
func withoutProblemMessage(err error) error {
	if _, ok := errors.AsType[cli.ProblemFoundError](err); ok {
		return cli.ProblemFoundError("")
	}
	return nil
}
