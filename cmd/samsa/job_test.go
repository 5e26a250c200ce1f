package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport/tcp"
)

func TestJobsAreListedRunAndCanceled(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		b := openLocalBroker(t, t.TempDir())
		requireExit := func(want int, text, line string) {
			t.Helper()
			code, out, err := b.run(line, "")
			require.Equal(t, want, code, "%s: %s%s", line, out, err)
			require.Contains(t, out+err, text, line)
		}
		b.mustRun("topic create orders", "")
		requireExit(1, "samsa group list shows the names", "job list mail")
		b.mustRun("produce orders -key ann -header samsa-job-id=a\x1b[1m", "\u202e"+strings.Repeat("é", 100))
		b.mustRun("produce orders -not-before 1h -header samsa-job-id=reminder", "tea")
		b.mustRun("produce orders -not-before 2h", strings.Repeat("later\n", 1100))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		handled, done := make(chan string, 1), make(chan error, 1)
		go func() {
			done <- handle.Run(ctx, b.Client(), handle.Config{Group: "mail", Topics: []string{"orders"}}, func(_ context.Context, rec samsa.Record) error {
				if rec.Key != nil {
					return errors.New("no\n\x1b[2Jmailbox")
				}
				handled <- string(rec.Value)
				return nil
			})
		}()
		time.Sleep(2 * time.Minute)

		require.Regexp(t, `^JOB .*\norders/0@0\S+ +a\\x1b\[1m +retrying +\d +\d{4}-.* ann +\\u202eé{59}… +no\\n\\x1b\[2Jmailbox\n$`, b.mustRun("job list mail -state retrying", ""))
		require.Regexp(t, `\norders/0@0 `, b.mustRun("job list mail -state retrying -wide", ""))
		requireExit(0, `"Name":"orders/0@0"`, "job list mail -n 1 -json")
		require.Equal(t, 21, strings.Count(b.mustRun("job list mail", ""), "\n"))
		require.Equal(t, 1103, strings.Count(b.mustRun("job list mail -n 0", ""), "\n"))
		var job struct{ Ref, Value, Host string }
		require.NoError(t, json.Unmarshal([]byte(b.mustRun("job list mail -n 1 -json", "")), &job))
		require.Len(t, job.Value, 203)
		require.NotEmpty(t, job.Host)
		requireExit(0, "has no such jobs", "job list mail -id other")
		requireExit(1, "samsa topic list", "job list mail -topic oders")
		requireExit(2, "-id is empty", "job list mail -id=")
		consume := "consume -from start -n 5 " + topics.WaitTopic("mail", "orders")
		requireExit(0, "tea  (job orders/0@1 stored, due ", consume+" -wide")
		requireExit(0, `\x00`, consume)

		requireExit(2, "which jobs?", "job cancel mail -yes")
		requireExit(2, "Add -yes", "job cancel mail "+job.Ref)
		requireExit(2, "is not the ref of a job", "job cancel mail reminder -yes")
		requireExit(0, "is canceled", "job cancel mail -yes "+job.Ref)
		requireExit(3, `"InTime":false,"Unknown":true`, "job cancel mail -yes -json "+job.Ref)
		requireExit(0, "is due now", "job run mail -id reminder -yes")
		time.Sleep(5 * time.Second)
		require.Len(t, handled, 1)
		require.Equal(t, "tea", <-handled)
		requireExit(3, "1 job not found", "job run mail -id reminder -yes")
		requireExit(2, `cancel "a/ü" of`, "job cancel mail -id a/ü")
		requireExit(3, `job "a/ü" is not among`, "job cancel mail -id a/ü -yes")

		stop()
		require.NoError(t, <-done)
		require.NoError(t, json.Unmarshal([]byte(b.mustRun("job list mail -n 1 -json", "")), &job))
		requireExit(1, "no handler is running", "job cancel mail -yes "+job.Ref)
	})
}

func TestJobArgumentsAreCompleted(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr, stdin: "one\ntwo\n"}
	s.mustRun("topic create orders")
	s.mustRun("produce orders -key ann")
	createDeadLetters(t, broker.Client())
	require.Equal(t, "running\nretrying\n", s.mustRun("__complete job list mail -state r"))
	refs := strings.Fields(s.mustRun("__complete job cancel mail", ""))
	require.Len(t, refs, 2)
	require.Equal(t, 2, strings.Count(s.mustRun("job cancel mail -yes", refs...), "is canceled"))
}
