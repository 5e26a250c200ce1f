package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

func deleteTopics(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		names, err := c.expandArgs(c.matchTopics)
		if err == nil {
			err = c.confirmDeletion("topic", "records", names)
		}
		if err != nil {
			return err
		}
		deleted, err := c.deleteEach("topic", names, func(name string) error { return c.client.DeleteTopic(c.ctx, name) })
		if len(deleted) > 0 {
			c.warnAboutWaitTopics(func(waitTopic, group string) bool {
				return slices.ContainsFunc(deleted, func(name string) bool { return waitTopic == topics.WaitTopic(group, name) })
			})
		}
		return err
	}
}

func deleteGroups(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		inUse := false
		names, err := c.expandArgs(func(arg string) ([]string, error) {
			info, err := c.client.Group(arg).Info(c.ctx)
			if errors.Is(err, samsa.ErrUnknownGroup) { // a group's name may have asterisks, and takes precedence
				return c.matchGroups(arg)
			}
			inUse = len(info.Members) > 0
			return []string{arg}, err
		})
		if err == nil && (len(names) > 1 || !inUse) { // otherwise the cluster rejects the deletion and lists the members
			err = c.confirmDeletion("group", "offsets", names)
		}
		if err != nil {
			return err
		}
		deleted, err := c.deleteEach("group", names, func(name string) error { return c.client.Group(name).Delete(c.ctx) })
		if len(deleted) > 0 {
			c.warnAboutWaitTopics(func(_, group string) bool { return slices.Contains(deleted, group) })
		}
		return err
	}
}

// expandArgs returns the sorted, distinct names that the arguments stand for.
func (c *invocation) expandArgs(expand func(arg string) ([]string, error)) (all []string, _ error) {
	for _, arg := range c.args {
		names, err := expand(arg)
		if err != nil {
			return nil, err
		}
		all = append(all, names...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (c *invocation) matchTopics(arg string) ([]string, error) {
	if !topics.IsPattern(arg) {
		_, err := c.findTopic(arg)
		return []string{arg}, err
	}
	if err := topics.Validate(arg); err != nil {
		return nil, err
	}
	names, err := c.client.Topics(c.ctx)
	if err != nil {
		return nil, err
	}
	view := unexported.Router(c.client).View
	exists := func(name string) bool {
		_, ok := view.Topic(name)
		return ok
	}
	return c.matchNames("topic", arg, names, func(name string) bool {
		t, _ := view.Topic(name)
		_, role := topics.Classify(t.Config, exists)
		return role != topics.Application
	})
}

// matchGroups expands an argument that is not the name of a group.
func (c *invocation) matchGroups(arg string) ([]string, error) {
	if !topics.IsPattern(arg) {
		return nil, unknownGroupError(arg)
	}
	all, err := c.client.Groups(c.ctx)
	if err != nil {
		return nil, err
	}
	return c.matchNames("group", arg, all, func(name string) bool {
		_, isScheduler := topics.ParseSchedulerGroup(name)
		return isScheduler
	})
}

// matchNames returns at least one match of a pattern. Like a subscription, it skips Samsa's own topics and groups,
// which hold jobs and dead letters.
func (c *invocation) matchNames(kind, pattern string, all []string, isSupporting func(name string) bool) (matches []string, _ error) {
	var skipped []string
	for _, name := range all {
		switch {
		case !topics.Match(pattern, name):
		case isSupporting(name):
			skipped = append(skipped, name)
		default:
			matches = append(matches, name)
		}
	}
	if len(skipped) > 0 {
		c.Warn("%q skips %s, such as %s; delete those by name", pattern, textfmt.Plural(len(skipped), "supporting "+kind), skipped[0])
	}
	if len(matches) == 0 {
		return nil, fmt.Errorf("no %s matches %.300q; * matches between dots and ** across them, and samsa %[1]s list shows the names", kind, pattern)
	}
	return matches, nil
}

func (c *invocation) confirmDeletion(kind, contents string, names []string) error {
	if len(names) == 1 {
		return c.confirm("delete %s %s with all its %s", kind, names[0], contents)
	}
	if !c.skipConfirmation {
		c.HideProgress()
		for _, name := range names {
			fmt.Fprintln(c.Err, cli.EscapeText(name)) // with the question, even if the output is redirected
		}
	}
	return c.confirm("delete these %s with all their %s", textfmt.Plural(len(names), kind), contents)
}

// deleteEach continues after a refusal, but not after a timeout or an interrupt. Each deletion has the full timeout.
func (c *invocation) deleteEach(kind string, names []string, remove func(name string) error) (deleted []string, _ error) {
	var errs []error
	for _, name := range names {
		c.resetTimeout()
		if err := c.wrapChangeError(remove(name)); err == nil {
			deleted = append(deleted, name)
			c.PrintInfo("%s %s is deleted", kind, name)
		} else if errs = append(errs, err); c.ctx.Err() != nil {
			break
		}
	}
	if len(errs) > 0 && len(names) > 1 {
		errs = append(errs, fmt.Errorf("deleted %d of %s", len(deleted), textfmt.Plural(len(names), kind)))
	}
	return deleted, errors.Join(errs...)
}
