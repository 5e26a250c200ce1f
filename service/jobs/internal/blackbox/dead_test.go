package blackbox

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

func TestOneOfConcurrentChangesOfDeadLetterIsInTime(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a dead", "b dead", "c dead", "d dead", "e dead")
		f.start()()
		var sentBack, dropped atomic.Int64
		var callers sync.WaitGroup
		call := func(change func(context.Context, *samsa.Client, string, string) (bool, error), ref string, wins *atomic.Int64) {
			if inTime, err := change(f.Context(), f.client, "mail", ref); !errors.Is(err, jobs.ErrUnknownJob) && assert.NoError(f, err) && inTime {
				wins.Add(1)
			}
		}
		began := time.Now()
		for _, j := range f.list(jobs.Query{}) {
			for range 3 {
				callers.Go(func() { call(jobs.RunNow, j.Ref, &sentBack) })
				callers.Go(func() { call(jobs.Cancel, j.Ref, &dropped) })
			}
		}
		callers.Wait()
		require.EqualValues(f, 5, sentBack.Load()+dropped.Load())
		require.Len(f, f.records(topics.RequeueTopic("mail")), int(sentBack.Load()))
		require.Less(f, time.Since(began), 2*time.Second)
		require.Zero(f, f.count())
	})
}

func TestDeadLetterCanBeChangedAfterFailedRunNow(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a dead1", "b dead2")
		f.start()()
		f.denied.Store("write "+topics.RequeueTopic("mail"), true)
		letters := f.list(jobs.Query{})
		for _, j := range letters {
			_, err := jobs.RunNow(f.Context(), f.client, "mail", j.Ref)
			require.ErrorIs(f, err, samsa.ErrDenied)
		}
		f.denied.Clear()
		require.Equal(f, letters, f.list(jobs.Query{}))
		began := time.Now()
		require.True(f, f.runNow(letters[0].Ref))
		require.False(f, f.cancel(letters[1].Ref), "the failed call may have sent it back")
		require.Less(f, time.Since(began), time.Second, "the failed calls have released their claims")
		require.Zero(f, f.count())
	})
}

func TestCancelDuringDeadLetterWriteLeavesNoLetter(t *testing.T) {
	withFixture(t, func(f *fixture) {
		canceled := make(chan struct{})
		f.config.Logger = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Value.String() == "record became a dead letter" { // the last step of the write
				<-canceled
			}
			return a
		}}))
		f.send("a dead", "a next")
		f.start()
		require.False(f, f.cancel(f.list(jobs.Query{State: jobs.Running})[0].Ref))
		close(canceled)
		settle()
		require.Equal(f, []string{"dead", "next"}, f.takeCalls())
		require.Zero(f, f.count())
	})
}
