package main

import (
	"flag" //nolint:depguard // a program has flags
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/cli"
)

// findCommand returns the command that args name, or nil. It also returns the words that it read as
// the command's name, and the remaining arguments. Flags may come before and between the words.
func findCommand(args []string) (cmd *command, words, rest []string) {
	args = cli.JoinSplitTimes(args)
	for i := 0; i < len(args) && len(words) < 2; i++ {
		if name, ok := cli.FlagName(args[i]); ok {
			rest = append(rest, args[i])
			if f := lookupAnyFlag(name); f != nil && !isBoolFlag(f) && !strings.Contains(args[i], "=") && i+1 < len(args) {
				i++
				rest = append(rest, args[i])
			}
			continue
		}
		words = append(words, args[i])
		if at := slices.IndexFunc(commands, func(c command) bool { return c.name == strings.Join(words, " ") }); at >= 0 {
			return &commands[at], words, append(rest, args[i+1:]...)
		}
	}
	return nil, words, rest
}

// expandHelpAndVersion rewrites "help topic" and "topic help" to use the flag -help, and -version to the
// command.
func expandHelpAndVersion(args []string) []string {
	switch {
	case len(args) == 1 && (args[0] == "-version" || args[0] == "--version"):
		return []string{"version"}
	case len(args) > 0 && args[0] == "help":
		return slices.Concat([]string{"-help"}, args[1:])
	case len(args) > 1 && args[1] == "help" && len(nextCommandWords(args[:1])) > 0:
		return slices.Concat([]string{"-help", args[0]}, args[2:])
	}
	return args
}

// lookupAnyFlag returns a flag of the given name from any command, or nil. All commands agree on
// whether a flag takes a value.
func lookupAnyFlag(name string) *flag.Flag {
	for _, cmd := range commands {
		if f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer)); f.Lookup(name) != nil {
			return f.Lookup(name)
		}
	}
	return nil
}

// isFlagSet reports whether the command line has set the named flag.
func isFlagSet(f *flagSet, name string) (set bool) {
	f.Visit(func(given *flag.Flag) { set = set || given.Name == name })
	return set
}
