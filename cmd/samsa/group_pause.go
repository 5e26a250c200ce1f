package main

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

// pauseJSON is the JSON output of "group pause" and "group resume".
type pauseJSON struct {
	Name   string
	Paused bool
}

func pauseGroup(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		name := c.args[0]
		if err := c.confirm("pause the handlers of group %s", name); err != nil {
			return err
		}
		err := jobs.Pause(c.ctx, c.client, name)
		if errors.Is(err, jobs.ErrPauseUnconfirmed) {
			return cli.UnfinishedError(fmt.Sprintf("%v\nrun the command again to wait longer, with a higher -timeout", err))
		}
		return c.printPause(pauseJSON{name, true}, "is paused; no handler is running", err)
	}
}

func resumeGroup(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		return c.printPause(pauseJSON{c.args[0], false}, "is resumed", jobs.Resume(c.ctx, c.client, c.args[0]))
	}
}

// printPause prints the result of a change, unless that has failed with err.
func (c *invocation) printPause(result pauseJSON, predicate string, err error) error {
	if errors.Is(err, samsa.ErrUnknownGroup) {
		return unknownGroupError(result.Name)
	} else if err != nil {
		return c.wrapChangeError(err)
	}
	return c.PrintJSONOrTable(result, func(row func(...any)) { row(fmt.Sprintf("group %s %s", result.Name, predicate)) })
}

func (c *invocation) isPaused(group string) bool {
	return topics.IsPaused(unexported.Router(c.client).View, group)
}
