package main

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

func TestScheduledRecordsAreSentShownAndLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openLocalBroker(t, "")
		b.mustRun("topic create orders", "")
		due := time.Now().Add(2 * time.Hour).Format(time.RFC3339)
		b.mustRun("produce orders -not-before 2d", "tea\n")
		b.mustRun("produce orders -not-before "+due, "coffee\n")
		code, _, stderr := b.run("produce orders -not-before 30d", "milk\n")
		require.Equal(t, 1, code)
		require.Contains(t, stderr, "raise its Retention")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.NoError(t, handle.Run(ctx, b.Client(), handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error { return nil }))

		shown := b.mustRun("group show mail", "")
		require.Regexp(t, `(?m)^orders/0 +2 +2 +0 *$`, shown)
		require.Contains(t, shown, "orders has 2 scheduled records; the first is due at "+due)
		require.NotContains(t, shown, "\r")
		shown = b.mustRun("group show mail -json", "")
		require.Regexp(t, "^[^\r\n]+\n$", shown, "the commit metadata ends in line breaks")
		require.True(t, json.Valid([]byte(shown)))

		for _, command := range []string{"group delete mail -yes", "topic delete orders -yes"} {
			code, _, stderr = b.run(command, "")
			require.Zero(t, code)
			require.Contains(t, stderr, topics.WaitTopic("mail", "orders"))
		}
		b.mustRun("topic delete mail.dead -yes", "")
	})
}

func TestParseDueTimeRejectsOtherText(t *testing.T) {
	for _, text := range []string{"", "tomorrow", "-5m"} {
		_, err := parseDueTime(text)
		require.ErrorContains(t, err, "give a delay", text)
	}
}
