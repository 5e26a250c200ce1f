package main

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestFlagsAcceptUnitsAndAnyOrder(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("-retention 1w --timeout=1d topic -retention-bytes 1GB create a -max-batch-bytes 2MiB")
	require.Contains(t, s.mustRun("topic show a"), "-retention 168h0m0s -retention-bytes 1000000000 -max-batch-bytes 2097152 -key-hash murmur2\n")
	s.mustRun("-yes -retention -1 topic alter a -retention-bytes -1")
	require.Contains(t, s.mustRun("topic show a"), "-retention -1ns -max-batch-bytes")
	s.stdin = `{"Value":"early","Time":"2020-01-31 07:00"}` + "\n" + `{"Value":"late","Time":"2020-01-31 09:00"}`
	s.mustRun("-key status -json produce a")
	require.Equal(t, "late\n", s.mustRun("-from 2020-01-31 08:00 consume a -until -1 -raw -key status"))
	require.Equal(t, "early\n", s.mustRun("consume -from EARLIEST -until=2020-01-31 08:00 a -raw"))
	require.Equal(t, "early\nlate\n", s.mustRun("consume a -from start -raw -until", "7d ago"))
	require.Equal(t, s.mustRun("topic create -help"), s.mustRun("help topic create"))
	require.NotRegexp(t, `panic|default 0`, s.mustRun("topic create -help"))
	s.requireExit(2, "no command has the flag -adr", "-adr x status")
	s.requireExit(2, "the command is missing", "-addr x")
	s.requireExit(2, "-yes; samsa status -help", "-yes status")
}

// Flags that precede the command are parsed before the command is known, so all commands must agree
// on which flags take a value.
func TestFlagNameIsBooleanInAllCommandsOrNone(t *testing.T) {
	for _, cmd := range commands {
		f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
		f.VisitAll(func(f *flag.Flag) { require.Equal(t, isBoolFlag(f), isBoolFlag(lookupAnyFlag(f.Name)), f.Name) })
	}
}
