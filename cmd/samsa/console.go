package main

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/cli"
)

// printsForPerson reports whether the output is text on a terminal, or -wide asks for that form. Only such output may gain columns
// and lines, because scripts parse the rest.
func (c *invocation) printsForPerson() bool {
	return (c.CanClearScreen || c.wideOutput) && !c.JSON
}

// A namedItem is the JSON form of one entry in a list of names.
type namedItem struct{ Name string }

// printNames prints one name per line.
func (c *invocation) printNames(names []string) error {
	for _, name := range names {
		if err := c.PrintJSONOrTable(namedItem{name}, func(row func(...any)) { row(name) }); err != nil {
			return err
		}
	}
	return nil
}

// confirm asks the user to confirm a change, unless -yes is set. It returns an error if the user
// declines or cannot be asked.
func (c *invocation) confirm(format string, args ...any) error {
	question := cli.EscapeText(fmt.Sprintf(format, args...))
	switch {
	case c.skipConfirmation:
		return nil
	case !c.Interactive:
		return cli.UsageError(fmt.Sprintf("%s? Add -yes to do it", question))
	}
	if err := c.Ask(c.interruptCtx, question); err != nil {
		return err
	}
	c.resetTimeout() // time spent at the prompt does not count towards -timeout
	return nil
}

// wrapChangeError adds cli.ErrOutcomeUnknown to the error of a change that timed out or was
// interrupted.
func (c *invocation) wrapChangeError(err error) error {
	if err != nil && c.ctx.Err() != nil {
		return fmt.Errorf("%w\n%w", err, cli.ErrOutcomeUnknown)
	}
	return err
}

// unfinished returns the error for a long change that the command has stopped waiting for, after an
// interrupt or -timeout. hint says how to resume or cancel it.
func (c *invocation) unfinished(change string, stalledFor time.Duration, hint string) error {
	if c.interruptCtx.Err() != nil {
		return cli.UnfinishedError(fmt.Sprintf("interrupted, but %s continues\n%s", change, hint))
	}
	return cli.UnfinishedError(fmt.Sprintf("%s has made no progress for %v, but continues; samsa status shows which brokers are away\n%s", change, stalledFor.Round(time.Second), hint))
}
