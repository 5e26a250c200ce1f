package main

import (
	"slices"

	"github.com/samsalog/samsa/internal/cli/backupcmd"
)

// sharedBackupCommand returns one of the commands that the programs for S3 and Kafka also have.
func sharedBackupCommand(name string) backupcmd.Command {
	all := backupcmd.Program{Name: "samsa"}.Commands()
	return all[slices.IndexFunc(all, func(c backupcmd.Command) bool { return c.Name == name })]
}

func backupCommand(name string) command {
	shared := sharedBackupCommand(name)
	return command{"backup " + name, "ARCHIVE", shared.Summary, 0, func(f *flagSet) func(*invocation) error {
		action := shared.DefineFlags(f)
		return func(c *invocation) error { return action(c.interruptCtx, &c.Console, c.args[0]) }
	}}
}

func backupHelp(name string) helpText {
	shared := sharedBackupCommand(name)
	help := helpText{details: shared.Details}
	for _, args := range shared.Examples {
		help.examples = append(help.examples, "samsa backup "+name+" "+args)
	}
	return help
}

func skipOffsets(f *flagSet) func(*invocation) error {
	skip := backupcmd.DefineSkipFlags(f)
	return func(c *invocation) error { return skip(c.interruptCtx, &c.Console, c.confirm) }
}
