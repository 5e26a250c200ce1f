package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func postponingHandler(context.Context, samsa.Record) error { return handle.Later(time.Hour, nil) }

func TestUnfinishedRecordsDeletedByRetentionAreReportedOnce(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.forbidWaitTopics()
		f.send("orders", "a")
		f.send("orders", "b")
		cfg := mailGroupConfig("orders")
		cfg.Stats = new(handle.Stats)
		f.runHandlersBriefly(cfg, postponingHandler)
		stop := f.startHandlers(cfg, postponingHandler)
		time.Sleep(time.Minute)
		f.requireLogged(2, `level=WARN msg="wait topic not usable`) // once for each Run
		f.requireLogged(2, "level=")
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.Context(), -1)
		require.NoError(f, err)
		time.Sleep(time.Minute)
		require.NoError(f, stop())
		f.requireLogged(1, `level=WARN msg="retention overtook open records`)
		f.requireLogged(0, "level=ERROR")
		for range 2 {
			f.runHandlersBriefly(cfg, noopHandler)
			f.requireLogged(1, `level=ERROR msg="open records expired" topic=orders partition=0 records=2 offsets="[0 1]"`)
		}
		require.EqualValues(f, 2, cfg.Stats.Topics()[1].Expired)
	})
}

func TestUnfinishedRecordsOfDeletedTopicAreReported(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		f.send("refunds", "b")
		f.startHandlers(mailGroupConfig("orders", "refunds"), postponingHandler)
		time.Sleep(time.Second)
		f.recreateTopic("orders")
		f.send("orders", "c")
		require.NoError(f, f.client.DeleteTopic(f.Context(), "refunds"))
		time.Sleep(time.Minute)
		f.requireLogged(1, `expired" topic=orders partition=0 records=1`)
		f.requireLogged(1, `discarded" topic=orders partition=0 records=1`)
		f.requireLogged(1, `expired" topic=refunds partition=0 records=1`)
	})
}
