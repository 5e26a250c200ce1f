package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// printUsage lists all commands.
func printUsage(w io.Writer) {
	fmt.Fprint(w, "usage: samsa COMMAND [flags]\n\n")
	printCommandList(w, commands)
	fmt.Fprint(w, "\nsamsa help COMMAND shows the flags and examples of a command, and samsa help topic those of a group of commands.\n")
}

// printGroupHelp lists the commands whose first word is group, with an example of each.
func printGroupHelp(w io.Writer, group string) {
	var members []command
	for _, cmd := range commands {
		if strings.HasPrefix(cmd.name, group+" ") {
			members = append(members, cmd)
		}
	}
	fmt.Fprintf(w, "usage: samsa %s COMMAND [flags]\n\n", group)
	printCommandList(w, members)
	fmt.Fprint(w, "\nExamples:\n")
	for _, cmd := range members {
		fmt.Fprintf(w, "  %s\n", helpTexts[cmd.name].examples[0])
	}
	fmt.Fprintf(w, "\nsamsa help %s COMMAND shows the flags of a command.\n", group)
}

func printCommandList(w io.Writer, list []command) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, cmd := range list {
		fmt.Fprintf(t, "  %s\t%s\n", cmd.usage(), cmd.summary)
	}
	_ = t.Flush()
}

// printHelp describes the command, whose flags are f.
func (cmd command) printHelp(w io.Writer, f *flagSet) {
	help := helpTexts[cmd.name]
	fmt.Fprintf(w, "usage: samsa %s [flags]: %s\n\n", cmd.usage(), cmd.summary)
	if help.details != "" {
		fmt.Fprintf(w, "%s\n\n", help.details)
	}
	fmt.Fprintf(w, "Examples:\n  %s\n\nFlags:\n", strings.Join(help.examples, "\n  "))
	f.SetOutput(w)
	f.PrintDefaults()
}
