package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestProduceAndConsumeRoundTrip(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders -partitions 3")
	s.stdin = "one\ntwo\n"
	require.Equal(t, "records sent to orders: 2\n", s.mustRun("produce orders -key ann"))
	s.stdin = "three"
	require.Equal(t, "records sent to orders: 1\n", s.mustRun("produce orders"))

	all := s.mustRun("consume orders -from start -until now")
	require.Len(t, strings.Split(all, "\n"), 4)
	require.Regexp(t, `(?m)^orders/\d@0  \d{4}-\d\d-\d\d \d\d:\d\d:\d\d  ann  one$`, all)
	require.Regexp(t, `(?m)  -  three$`, all)
	require.Equal(t, "one\ntwo\n", s.mustRun("consume orders -from 1h -until now -key ann -raw"))
	require.Equal(t, "one\n", s.mustRun("consume orders -from start -key ann -raw -n 1"), "-n also stops it without -until")
	require.Empty(t, s.mustRun("consume orders -from end -until now"))
	require.Empty(t, s.mustRun("consume orders -from start -until 2001-01-01"))

	var rec jsonRecord
	require.NoError(t, json.Unmarshal([]byte(s.mustRun("consume orders -from start -until now -key ann -json -n 1")), &rec))
	at := fmt.Sprint(" -partition ", rec.Partition)
	require.Equal(t, "two\n", s.mustRun("consume orders -raw -from 1 -until 2"+at))
	require.Equal(t, "two\n", s.mustRun("consume orders -raw -from 1 -n 1"+at))
	s.requireExit(1, "offset out of range", "consume orders -from 7 -n 1"+at)
	s.requireExit(2, "an offset needs -partition", "consume orders -from 1")
	s.requireExit(2, `"yesterday" is no place`, "consume orders -from yesterday")
	s.requireExit(1, "has no partition 3: its last one is 2", "consume orders -partition 3")
	s.requireExit(1, "does not exist", "produce none")
	now := time.Now().Add(time.Minute)
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02T15:04:05", time.DateTime} {
		require.Equal(t, all, s.mustRun("consume orders -from 2001-01-01 -until", now.Format(layout)), layout)
	}
}

// Control characters in records must not affect the operator's terminal.
func TestConsumeEscapesControlCharacters(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.stdin = "\x1b[2Jgone\u202e\u009b \xff \"Zoë\"\n"
	s.mustRun("produce orders", "-key", "a\tb")
	require.Contains(t, s.mustRun("consume orders -from start -until now"), `  a\tb  \x1b[2Jgone\u202e\u009b \xff "Zoë"`+"\n")
	require.Equal(t, s.stdin, s.mustRun("consume orders -from start -until now -raw"))

	s.stdin = `{"Key":"k\u009b","Value":{"Base64":"/w=="},"Headers":[{"Key":"h","Value":null}]}` + "\n" + `{"Key":"k","Value":null}` + "\n"
	s.mustRun("produce orders -json")
	lines := strings.Split(s.mustRun("consume orders -json -partition 0 -from 1 -until now"), "\n")
	require.Contains(t, lines[0], `"Key":"k\u009b","Value":{"Base64":"/w=="},"Headers":[{"Key":"h","Value":null}]}`)
	require.Contains(t, lines[1], `"Key":"k","Value":null}`)
	s.stdin = lines[0] + "\n" + lines[1]
	s.mustRun("produce orders -json") // the output of "consume" is valid input
	require.Contains(t, s.mustRun("consume orders -partition 0 -from 4 -until now"), "  k  (deleted)\n")

	s.stdin = "{}\nno JSON\n"
	s.requireExit(1, "line 2: invalid character", "produce orders -json")
}

func TestConsumeWaitsForNewRecords(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	ctx, interrupt := context.WithTimeout(t.Context(), 20*time.Second)
	defer interrupt()
	out, in := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{"consume", "orders", "-raw", "-from", "start"}, cli.Console{Out: in, Err: in})
	}()
	read := bufio.NewReader(out)
	for i := range 3 {
		s.stdin = fmt.Sprint(i)
		s.mustRun("produce orders")
		line, err := read.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintln(i), line)
	}
	interrupt()
	require.Equal(t, 0, <-code)
}
