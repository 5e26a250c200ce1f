package main

import (
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/host"
)

// warnOfMistakenArgs warns of valid input that probably means something else than intended. f has parsed args.
func (c *invocation) warnOfMistakenArgs(cmd command, f *flagSet, args []string) {
	if minArgs, _ := cmd.argCount(); len(c.args) > minArgs && !strings.Contains(cmd.argsSynopsis, "BROKER") { // in -yes 1 2, 1 is a broker
		c.warnOf(checkBoolFlags(f.Lookup, args))
	}
	for i, arg := range c.args {
		if placeholder := cmd.argPlaceholder(i); placeholder == "DIR" || placeholder == "ARCHIVE" {
			c.warnOf(cli.CheckPath(placeholder, arg))
		}
	}
	for i := 0; i < len(args); i++ {
		name, _ := cli.FlagName(args[i])
		given := f.Lookup(name)
		if given == nil || isBoolFlag(given) {
			continue
		}
		_, text, joined := strings.Cut(args[i], "=")
		if !joined && i+1 < len(args) {
			i++
			text = args[i]
		}
		if cli.IsPathFlag(name) && name != "tls" { // the dialer checks -tls
			c.warnOf(cli.CheckPath("-"+name, text))
		}
	}
}

// warnOfMistakenVariable is like warnOfMistakenArgs, for a variable that has set a flag.
func (c *invocation) warnOfMistakenVariable(v host.Variable) {
	if cli.IsPathFlag(v.Flag) {
		c.warnOf(v.CheckPath())
	} else {
		c.warnOf(v.CheckText())
	}
}

// warnOfListAsPrincipal is warnOfSeparators for the first argument of an acl command.
func (c *invocation) warnOfListAsPrincipal() {
	principal, _ := cli.ParsePrincipal(c.args[0]) // the command reports the error
	c.warnOfSeparators("principal", strings.TrimPrefix(principal, "User:"))
}

// warnOfSeparators warns of one name that looks like a list. An ACL for it would match none of the items.
func (c *invocation) warnOfSeparators(kind, name string) {
	if name != "" && !slices.Equal(cli.SplitList(name), []string{name}) {
		c.Warn("%.300q is one %s, whose name has a space or a comma; for several, repeat the command with each", name, kind)
	}
}

func (c *invocation) warnOf(err error) {
	if err != nil {
		c.Warn("%v", err)
	}
}

func checkBoolFlags(lookup func(name string) *flag.Flag, args []string) error {
	return cli.CheckBoolFlags(args, func(name string) bool {
		f := lookup(name)
		return f != nil && isBoolFlag(f)
	})
}

// nameVariables adds to an error the variables behind the flags that it mentions.
func nameVariables(err error, applied []host.Variable) error {
	if err == nil {
		return nil
	}
	words := strings.FieldsFunc(err.Error(), func(r rune) bool { return strings.ContainsRune(" \n:;,", r) })
	for _, v := range applied {
		if slices.Contains(words, "-"+v.Flag) {
			err = fmt.Errorf("%w\n-%s is set by %s", err, v.Flag, v.Name)
		}
	}
	return err
}
