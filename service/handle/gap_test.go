package handle_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// unhandledRecords returns the lag of the group "mail" in all its topics.
func (f *fixture) unhandledRecords() (n int) {
	info, err := f.client.Group("mail").Info(f.Context())
	require.NoError(f, err)
	lags, err := handle.LagOf(f.Context(), f.client, info)
	require.NoError(f, err)
	for _, l := range lags {
		n += int(l.Records)
	}
	return n
}

// appendGaps pads all topics but Samsa's own, as a restore does.
func (f *fixture) appendGaps() { gaptest.Append(f, f.client, unexported.KnownTopics(f.client)...) }

func TestHandlersKeepUnfinishedRecordsOnBothSidesOfAGap(t *testing.T) {
	for name, useWaitTopic := range map[string]bool{"in the commit": false, "in the wait topic": true} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				failing := 200
				if !useWaitTopic {
					failing = 2
					f.forbidWaitTopics()
				}
				var want []string
				sendBatch := func(name string) {
					recs := []samsa.Record{keyed("good", name)}
					want = append(want, name)
					for i := range failing {
						value := fmt.Sprint("bad ", name, i)
						recs, want = append(recs, keyed(value, value)), append(want, value)
					}
					f.produce(recs...)
				}
				var healed atomic.Bool
				handler := func(ctx context.Context, rec samsa.Record) error {
					if string(rec.Key) != "good" && !healed.Load() {
						return errors.New("not yet")
					}
					return f.recordingHandler("")(ctx, rec)
				}
				cfg := mailGroupConfig("orders")
				cfg.Backoff = func(int) time.Duration { return 40 * time.Second }

				sendBatch("before")
				f.runHandlersBriefly(cfg, handler)
				require.Equal(t, useWaitTopic, len(unexported.KnownTopics(f.client)) == 5, "%v", unexported.KnownTopics(f.client))
				f.appendGaps()
				require.Equal(t, failing, f.unhandledRecords())
				sendBatch("after")
				require.Equal(t, 2*failing+1, f.unhandledRecords())
				f.runHandlersBriefly(cfg, handler)
				require.Equal(t, 2*failing, f.unhandledRecords())
				f.appendGaps()
				require.LessOrEqual(t, f.unhandledRecords(), 2*len(want), "between two gaps, a record may count again, but no gap does")

				healed.Store(true)
				f.startHandlers(cfg, handler)
				time.Sleep(time.Minute)
				f.requireHandled(want...)
				require.Zero(t, f.unhandledRecords())
				f.requireLogged(0, "level=ERROR")
			})
		})
	}
}

func TestDeadLettersAreListedAndRequeuedAcrossGaps(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for _, value := range []string{"old", "new"} {
			f.send("orders", value)
			f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
			f.appendGaps()
		}
		var newest []string
		for l, err := range handle.NewestLetters(f.Context(), f.client, "mail") {
			require.NoError(t, err)
			newest = append(newest, string(l.Record.Value))
		}
		require.Equal(t, []string{"new", "old"}, newest)

		f.requeueDeadLetters()
		f.appendGaps()
		require.Equal(t, 3, f.unhandledRecords(), "with the marker of the transaction")
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled("old", "new")
		require.Empty(t, f.deadLetters())
		require.Zero(t, f.unhandledRecords())
	})
}
