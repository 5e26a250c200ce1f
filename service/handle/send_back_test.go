package handle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// rejectOrders sends orders with the values "0", "1" and so on, and returns their dead letters.
func (f *fixture) rejectOrders(n int) []handle.Letter {
	var recs []samsa.Record
	for i := range n {
		recs = append(recs, samsa.Record{Topic: "orders", Value: fmt.Append(nil, i)})
	}
	f.produce(recs...)
	f.runHandlersBriefly(handle.Config{Group: "mail", Topics: []string{"orders"}, Workers: 1}, rejectingHandler)
	letters := f.deadLetters()
	require.Len(f, letters, n)
	return letters
}

// requeuedValues returns the committed records of "mail.again".
func (f *fixture) requeuedValues() (values []string) {
	for rec, err := range f.client.Topic("mail.again").Partition(0).Range(f.Context(), 0, -1) {
		require.NoError(f, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func (f *fixture) sendBackLetters(letters ...handle.Letter) error {
	return handle.SendBack(f.Context(), f.client, "mail", letters...)
}

func (f *fixture) dialAnother() *samsa.Client {
	client, err := f.cluster.Dial(f.Context())
	require.NoError(f, err)
	return client
}

// atEachMoment calls test with timeouts that end a SendBack in each of its round trips, until one is
// long enough.
func atEachMoment(t *testing.T, test func(f *fixture, letters []handle.Letter, timeout time.Duration) (finished bool)) {
	finished := false
	for timeout := 3 * time.Millisecond; !finished && !t.Failed(); timeout += 10 * time.Millisecond {
		withFixture(t, func(f *fixture) {
			letters := f.rejectOrders(2)
			f.cluster.Delay(0, 1, 10*time.Millisecond)
			finished = test(f, letters, timeout)
		})
	}
}

func TestInterruptedSendBackCanBeRepeatedAtOnce(t *testing.T) {
	sample.Heavy(t)
	for _, readUncommitted := range []bool{false, true} {
		atEachMoment(t, func(f *fixture, letters []handle.Letter, timeout time.Duration) bool {
			cfg := mailGroupConfig("orders")
			cfg.Consumer.ReadUncommitted = readUncommitted
			f.startHandlers(cfg, f.recordingHandler(""))
			time.Sleep(5 * time.Second)

			ctx, cancel := context.WithTimeout(f.Context(), timeout)
			defer cancel()
			began := time.Now()
			err := handle.SendBack(ctx, f.client, "mail", letters...)
			require.NoError(f, handle.SendBack(f.Context(), f.dialAnother(), "mail", letters...))
			require.Empty(f, f.deadLetters())
			require.Less(f, time.Since(began), 2*time.Second, "interrupted after %v", timeout)
			f.cluster.WaitIdle(f.T)
			f.requireHandled("0", "1")
			return err == nil
		})
	}
}

func TestSendBackCanBeRepeatedAfterCallerIsKilled(t *testing.T) {
	sample.Heavy(t)
	atEachMoment(t, func(f *fixture, letters []handle.Letter, timeout time.Duration) bool {
		caller := f.dialAnother()
		result := make(chan error, 1)
		go func() { result <- handle.SendBack(f.Context(), caller, "mail", letters...) }()
		time.Sleep(timeout)
		finished := len(result) > 0
		f.cluster.Cut(0, 1) // so that it can neither abort nor release
		_ = caller.Close()
		<-result
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		require.NoError(f, handle.SendBack(f.Context(), f.cluster.Broker(1).Client(), "mail", letters...))
		require.Less(f, time.Since(began), 31*time.Second)
		f.cluster.Heal()
		require.Equal(f, []string{"0", "1"}, f.requeuedValues(), "killed after %v", timeout)
		return finished
	})
}

func TestSendBackRetriesAbortButNotUnknownOutcome(t *testing.T) {
	for outcome, want := range map[samsatest.Outcome]struct {
		err      error
		requeued int
	}{
		samsatest.Rejected:     {nil, 1},
		samsatest.RequestLost:  {samsa.ErrOutcomeUnknown, 0},
		samsatest.ResponseLost: {samsa.ErrOutcomeUnknown, 1},
	} {
		withFixture(t, func(f *fixture) {
			letters := f.rejectOrders(1)
			f.cluster.FailNextTransaction(f.T, outcome)
			require.ErrorIs(f, f.sendBackLetters(letters...), want.err)
			require.Len(f, f.requeuedValues(), want.requeued)
			require.Len(f, f.deadLetters(), 1-want.requeued)
			require.NoError(f, f.sendBackLetters(letters...))
			require.Len(f, f.requeuedValues(), 1)
		})
	}
}

func TestSimultaneousSendBacksRequeueOnce(t *testing.T) {
	for _, transactions := range []bool{true, false} {
		withFixture(t, func(f *fixture) {
			letters := f.rejectOrders(4)
			if !transactions {
				f.deniedOperations.Store(string(samsa.OpTransact), true)
			}
			f.cluster.Delay(0, 1, 5*time.Millisecond)
			other := f.dialAnother()
			reversed := slices.Clone(letters)
			slices.Reverse(reversed)
			began := time.Now()
			var callers sync.WaitGroup
			for _, client := range []*samsa.Client{f.client, other} {
				for _, selected := range [][]handle.Letter{letters[:2], letters[1:], letters, reversed} {
					callers.Go(func() { assert.NoError(f, handle.SendBack(f.Context(), client, "mail", selected...)) })
				}
			}
			callers.Go(func() {
				if _, err := jobs.RunNow(f.Context(), other, "mail", letters[0].ID()); !errors.Is(err, jobs.ErrUnknownJob) {
					assert.NoError(f, err)
				}
			})
			callers.Wait()
			require.Less(f, time.Since(began), 2*time.Second)
			require.ElementsMatch(f, []string{"0", "1", "2", "3"}, f.requeuedValues())
			require.Empty(f, f.deadLetters())
		})
	}
}

func TestSendBackSkipsOnlyLettersThatWereSentBack(t *testing.T) {
	withFixture(t, func(f *fixture) {
		letters := f.rejectOrders(2)
		sent, dropped := letters[0], letters[1]
		edited := sent
		edited.Record.Value = []byte("edited")
		madeUp := handle.Letter{Record: samsa.Record{Topic: "orders", Offset: 99, Value: []byte("made up")}}

		require.NoError(f, f.sendBackLetters(sent, sent))
		require.NoError(f, handle.Drop(f.Context(), f.client, "mail", sent, dropped))
		require.NoError(f, f.sendBackLetters(sent, dropped, madeUp))
		require.NoError(f, f.sendBackLetters(sent, dropped, madeUp))
		require.NoError(f, f.sendBackLetters(edited))
		require.Equal(f, []string{"0", "1", "made up", "made up", "edited"}, f.requeuedValues())
	})
}

func TestSendBackRequeuesLetterThatWasStoredAgain(t *testing.T) {
	withFixture(t, func(f *fixture) {
		first := f.rejectOrders(1)
		require.NoError(f, f.sendBackLetters(first...))
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest))
		f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
		require.Equal(f, first[0].ID(), f.deadLetters()[0].ID())
		f.requeueDeadLetters()
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled("0", "0")
	})
}

func TestSendBackWithMissingPermissions(t *testing.T) {
	for denied, want := range map[string]error{
		string(samsa.OpTransact): nil,
		"read mail.dead":         nil,
		"write mail.dead":        samsa.ErrDenied,
		"write mail.again":       samsa.ErrDenied,
	} {
		withFixture(t, func(f *fixture) {
			letters := f.rejectOrders(3)
			require.NoError(f, f.sendBackLetters(letters[0])) // leaves the client an initialized transactional ID
			time.Sleep(time.Second)
			f.deniedOperations.Store(denied, true)
			timeless := letters[2]
			timeless.Time = time.Time{} // takes no claim
			require.ErrorIs(f, f.sendBackLetters(letters[1]), want, denied)
			require.ErrorIs(f, f.sendBackLetters(timeless), want, denied)
			f.deniedOperations.Clear()
			if want == nil {
				require.Equal(f, []string{"0", "1", "2"}, f.requeuedValues(), denied)
				require.Empty(f, f.deadLetters(), denied)
			} else {
				require.Equal(f, []string{"0"}, f.requeuedValues(), denied)
				require.Equal(f, letters[1:], f.deadLetters(), denied)
			}
		})
	}
}

func TestSendBackBoundsItsTransactions(t *testing.T) {
	for _, c := range []struct{ letters, bytes, transactions int }{
		{500, 1, 1}, {501, 1, 2}, {2, 500 << 10, 1}, {2, 512 << 10, 2}, {2, 3 << 20, 2},
	} {
		withFixture(t, func(f *fixture) {
			letters := slices.Repeat(f.rejectOrders(1), c.letters)
			for i := range letters {
				letters[i].Record.Offset = samsa.Offset(i)
				letters[i].Record.Value = make([]byte, c.bytes)
			}
			require.NoError(f, f.sendBackLetters(letters...))
			require.Len(f, f.requeuedValues(), c.letters)
			info, err := f.client.Topic("mail.again").Partition(0).Info(f.Context())
			require.NoError(f, err)
			require.EqualValues(f, c.letters+c.transactions, info.End, "each transaction adds a marker: %+v", c)
		})
	}
}

func TestSendBackGivesLargeLetterMoreTime(t *testing.T) {
	withFixture(t, func(f *fixture) {
		letter := f.rejectOrders(1)[0]
		letter.Record.Value = make([]byte, 3<<20)
		f.cluster.Bandwidth(0, 1, 2<<20) // 12 s
		require.NoError(f, f.sendBackLetters(letter))
	})
}

func TestHandlerPassesAbortedSendBack(t *testing.T) {
	for _, readUncommitted := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			letters := f.rejectOrders(2)
			cfg := mailGroupConfig("orders")
			cfg.Consumer.ReadUncommitted = readUncommitted
			f.startHandlers(cfg, f.recordingHandler(""))
			require.NoError(f, f.sendBackLetters(letters[0]))
			f.cluster.WaitIdle(f.T)
			f.cluster.FailNextTransaction(f.T, samsatest.RequestLost)
			require.Error(f, f.sendBackLetters(letters[1]))
			f.cluster.WaitIdle(f.T)
			f.requireHandled("0")

			time.Sleep(5 * time.Minute)
			group, err := f.client.Group("mail").Info(f.Context())
			require.NoError(f, err)
			for _, p := range group.Partitions {
				require.Zero(f, p.Lag, p.Topic)
			}
			info, err := f.client.Topic("mail.again").Partition(0).Info(f.Context())
			require.NoError(f, err)
			require.Equal(f, info.End, info.Start, "the markers are trimmed too")
		})
	}
}
