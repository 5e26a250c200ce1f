package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/transport/tcp"
)

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestConsumeBuffersOutputOnlyIfItNeverWaitsForRecords(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr, stdin: "a\nb\n"}
	s.mustRun("topic create lines -partitions 1")
	s.mustRun("produce lines")
	consume := func(flags string, console cli.Console) int {
		console.Err = io.Discard
		return run(t.Context(), strings.Fields("consume lines -raw -n 2 -addr "+addr+" "+flags), console)
	}
	separate, together := []string{"a\n", "b\n"}, []string{"a\nb\n"}
	for _, test := range []struct {
		flags    string
		terminal bool
		want     []string
	}{
		{"-from start -until now", false, together},
		{"-last 2", false, together},
		{"-from start -until now", true, separate},
		{"-from start", false, separate},
		{"-last 2 -follow", false, separate},
	} {
		var writes []string
		out := writerFunc(func(p []byte) (int, error) {
			writes = append(writes, string(p))
			return len(p), nil
		})
		require.Zero(t, consume(test.flags, cli.Console{Out: out, CanClearScreen: test.terminal}), test)
		require.Equal(t, test.want, writes, test)
	}

	full := writerFunc(func([]byte) (int, error) { return 0, errors.New("no space left") })
	require.Equal(t, 1, consume("-from start -until now", cli.Console{Out: full}), "the last write has failed")
}
