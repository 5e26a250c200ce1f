package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/promise"
	"github.com/stretchr/testify/require"
)

const promisedFlagsFile = "testdata/flags.txt"

var recordRelease = flag.String("record", "", "record the commands and their flags as those of this release")

// Scripts depend on each command's arguments, flags and defaults.
func TestPromisedFlagsStayOrHaveUpgradeSteps(t *testing.T) {
	for _, name := range []string{"SAMSA_ADDR", "SAMSA_TLS", "SAMSA_BROKER_NAME"} {
		t.Setenv(name, "$"+name)
	}
	var current []string
	for _, cmd := range commands {
		current = append(current, cmd.usage())
		f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
		f.VisitAll(func(f *flag.Flag) {
			value := " VALUE"
			if isBoolFlag(f) {
				value = ""
			}
			current = append(current, fmt.Sprintf("%s -%s%s (default %q)", cmd.name, f.Name, value, f.DefValue))
		})
	}
	if *recordRelease != "" {
		require.NoError(t, promise.Write(promisedFlagsFile, *recordRelease, current))
		return
	}
	for _, cmd := range commands { // The last argument may become repeatable.
		current = append(current, strings.TrimSuffix(cmd.usage(), "..."))
	}
	promised, err := promise.Read(promisedFlagsFile)
	require.NoError(t, err)
	upgrading, err := os.ReadFile("../../docs/run/upgrading.md")
	require.NoError(t, err)
	for _, problem := range promised.Problems(current, string(upgrading)) {
		t.Errorf("%s: %s", promisedFlagsFile, problem)
	}
}
