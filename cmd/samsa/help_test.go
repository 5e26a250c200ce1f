package main

import (
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestEveryCommandHasExamplesThatParse(t *testing.T) {
	require.Len(t, helpTexts, len(commands))
	for _, cmd := range commands {
		require.NotEmpty(t, helpTexts[cmd.name].examples, cmd.name)
		for _, example := range helpTexts[cmd.name].examples {
			_, line, _ := strings.Cut(example, "samsa ")
			found, _, args := findCommand(strings.Fields(line))
			require.NotNil(t, found, example)
			require.Equal(t, cmd.name, found.name, example)
			f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
			_, err := cmd.parseArgs(f, args)
			require.NoError(t, err, example)
		}
	}
}

func TestHelpDescribesGroupsAndCommands(t *testing.T) {
	s := &cliRunner{t: t}
	group := s.mustRun("help topic")
	require.Contains(t, group, "topic alter TOPIC")
	require.Contains(t, group, "samsa topic show orders\n")
	require.NotContains(t, group, "group reset")
	for _, line := range []string{"topic -help", "topic --help", "topic -h", "topic help"} {
		require.Equal(t, group, s.mustRun(line), line)
	}
	require.Contains(t, s.mustRun("partition help reassign"), "samsa partition reassign orders/3 -cancel\n")
	require.Regexp(t, `^samsa \S+ go\S+.* \w+/\w+\n$`, s.mustRun("version"))
	require.Equal(t, s.mustRun("version"), s.mustRun("--version"))
}

func TestRemediesNameCommandsInsteadOfMethods(t *testing.T) {
	for text, want := range map[string]string{
		"(change it with Client.AlterTopic)":                "(change it with samsa topic alter)",
		"then call Client.AddVoter; or":                     "then run samsa voter add; or",
		"is corrupt: Partition.Info names the damage":       "is corrupt: samsa partition show names the damage",
		`topic "Client.Reassign" and topic Client.Reassign`: `topic "Client.Reassign" and topic Client.Reassign`,
		"x; Client.Drain and Client.RemoveBroker do":        "x; samsa broker drain and samsa broker remove do",
		`line 1: "so call Client.AddVoter" has no key`:      `line 1: "so call Client.AddVoter" has no key`,
		"with Client.Unknown":                               "with Client.Unknown",
	} {
		require.Equal(t, want, cli.ReferToCommands(text))
	}
	for _, line := range cli.CommandsByMethod {
		cmd, _, _ := findCommand(strings.Fields(line)[1:])
		require.NotNil(t, cmd, line)
	}
}
