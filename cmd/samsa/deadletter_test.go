package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/tcp"
)

func TestDeadLettersAreShownSentBackAndDropped(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.stdin = "one\ntwo\n"
	s.mustRun("produce orders -key ann")
	s.requireExit(1, `samsa: dead letters of group "mail": no handlers have run for this group`, "dead list mail")
	createDeadLetters(t, broker.Client())

	require.Regexp(t, `(?s)^LETTER .*\norders/0@1 .* permanent +1 +ann +no\\x1b\[1m mailbox\norders/0@0 `, s.mustRun("dead list mail"))
	require.Equal(t, 2, strings.Count(s.mustRun("dead list mail -n 1"), "\n"))
	require.Equal(t, 1, strings.Count(s.mustRun("dead list mail -since 1ns"), "\n"))
	require.Regexp(t, `(?m)^value +two$`, s.mustRun("dead show mail orders/0@1"))
	require.Contains(t, s.mustRun("dead show mail orders/0@1 -json"), `{"ID":"orders/0@1","Topic":"orders","Partition":0,"Offset":1,`)
	s.requireExit(1, "group mail has no dead letter orders/0@7", "dead show mail orders/0@7")

	s.requireExit(2, "Name them, or give -all", "dead drop mail")
	s.requireExit(2, "Name them, or give -all", "dead drop mail orders/0@0 -all")
	s.requireExit(2, "delete 1 dead letters of group mail for good? Add -yes", "dead drop mail orders/0@0")
	require.Contains(t, s.mustRun("dead drop mail orders/0@0 -yes"), "dead letters deleted: 1")
	require.Contains(t, s.mustRun("dead send-back mail -all -yes"), "dead letters sent back: 1")
	require.Contains(t, s.mustRun("dead send-back mail -all -yes"), "has no dead letters")
	require.Contains(t, s.mustRun("consume mail.again -from start -until now"), "two")
}

// The group falls behind while it is watched for 5 s, so the exit code is 3.
func TestWatchRefreshesAndExitsWithLastProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		interruptCtx, interrupt := context.WithTimeout(t.Context(), 5*time.Second)
		defer interrupt()
		var out bytes.Buffer
		c := &invocation{console: console{out: &out, err: io.Discard, canClear: true}, interruptCtx: interruptCtx, timeout: time.Second, args: []string{"mail"}, client: client}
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
		require.Equal(t, 3, c.reportError(work(c)))
		pages := strings.Split(out.String(), "\x1b[H\x1b[2J")[1:]
		require.Len(t, pages, 3)
		require.NotContains(t, pages[0], "behind")
		require.Contains(t, pages[2], "group mail is 1 records behind in orders/0; the limit is 0")
		require.Contains(t, pages[2], "the oldest record to read in orders is 3s old")
		c.interruptCtx, c.args = t.Context(), []string{"mial"}
		c.resetTimeout()
		defer c.cancel()
		require.Equal(t, 1, c.reportError(work(c)), "an unknown group ends the watch")
	})
}

func TestProgressLineIsErasedBeforeOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal bytes.Buffer
		c := &invocation{console: console{out: &terminal, err: &terminal, progressInterval: time.Second}}
		c.startProgress()
		c.showProgress("read: %d", 1) // too early to be shown
		time.Sleep(time.Second)
		c.showProgress("read: %d", 2)
		c.showProgress("read: %d", 3)
		c.inform("found")
		c.inform("done")
		require.Equal(t, "\r\x1b[Kread: 2\r\x1b[Kfound\ndone\n", terminal.String())
	})
	c := &invocation{}
	c.startProgress() // no terminal, so nothing is shown
	c.showProgress("read")
}
