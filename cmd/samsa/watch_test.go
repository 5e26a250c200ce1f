package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// The group falls behind while it is watched for 5 s, so the exit code is 3.
func TestWatchFlagRefreshesAndExitsWithLastStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		interruptCtx, interrupt := context.WithTimeout(t.Context(), 5*time.Second)
		defer interrupt()
		var out bytes.Buffer
		c := &invocation{Out: &out, Err: io.Discard, CanClearScreen: true, interruptCtx: interruptCtx, timeout: time.Second, args: []string{"mail"}, client: client}
		c.resetTimeout()
		time.AfterFunc(time.Second, func() {
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders"})
			require.NoError(t, err)
		})
		var f flagSet
		work := showGroup(&f)
		require.NoError(t, f.Parse([]string{"-watch", "-max-lag", "0"}))
		require.Equal(t, 3, c.ReportError(work(c)))
		pages := strings.Split(out.String(), "\x1b[H\x1b[2J")[1:]
		require.Len(t, pages, 3)
		require.NotContains(t, pages[0], "behind")
		require.Contains(t, pages[2], "group mail is 1 records behind in orders/0; the limit is 0")
		require.Contains(t, pages[2], "the oldest record to read in orders is 3s old")
		c.interruptCtx, c.args = t.Context(), []string{"mial"}
		c.resetTimeout()
		defer c.cancel()
		require.Equal(t, 1, c.ReportError(work(c)), "an unknown group ends the watch")
	})
}
