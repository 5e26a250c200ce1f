package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cli"
)

func TestServeRecommendsItsOwnFlagsForEngineFields(t *testing.T) {
	cmd, _, _ := findCommand([]string{"serve"})
	flags, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
	for field := range strings.FieldsSeq("Addr BrokerName Dir DiskLimit FoundingDelay MemoryLimit Secrets TLS Voters") {
		name := flagNamer.RenameFields(errors.New("Config." + field)).Error()
		require.NotNil(t, flags.Lookup(strings.TrimPrefix(name, "-")), "%s became %s", field, name)
	}
}
