package linearizability

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A leader is replaced while its confirmation is in flight. Its successor gets the commit marker of
// a transaction, which the deposed leader then aborts as an orphan (rule T9 of package txn). Random
// faults do not hit that window.
func TestHistoryDistrustsAnAbortOfADeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const confirmationDelay = 900 * time.Millisecond // a poll times out after a second
		s := newSite(t, voters, true)
		successor := s.client(1).Cluster().Controller
		deposed := s.otherThan(successor)
		client := s.client(deposed)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: eventTopic, KeyHistory: true}))
		owner := samsa.TransactorConfig{ID: "owner"}
		first := txtest.Begin(t, client, owner, eventRecord("ann", event{value: "first"}))
		second := txtest.Begin(t, client, samsa.TransactorConfig{}, eventRecord("ann", event{value: "second"}))
		require.NoError(t, second.Commit())
		s.transferAll(successor, successor)
		s.transfer(successor, deposed, isEventTopic)
		time.Sleep(5 * time.Second)

		delayResponses := func(d time.Duration) {
			for _, id := range allBrokers {
				s.network.Delay(addrOf(id), addrOf(deposed), d)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		recorder := newKeyRecorder()
		var running sync.WaitGroup
		defer running.Wait()
		delayResponses(confirmationDelay)
		running.Go(func() { assert.NoError(t, recorder.readHistory(ctx, client, "ann", -1)) })
		time.Sleep(100 * time.Millisecond)
		delayResponses(0)

		s.stuck.Store(int32(deposed))
		s.network.Lose(s.isLost)
		s.transfer(successor, successor, isEventTopic)
		require.NoError(t, first.Commit())
		transactor, err := client.NewTransactor(owner)
		require.NoError(t, err)
		running.Go(func() { // its new epoch joins at the deposed leader
			defer transactor.Close()
			err := transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(eventRecord("bob", event{})) })
			assert.NoError(t, err)
		})
		time.Sleep(2 * confirmationDelay)
		s.heal()
		running.Wait()
		require.Len(t, recorder.operations["ann"], 1)
		require.Equal(t, []event{{0, "first"}, {1, "second"}}, recorder.operations["ann"][0].events)
	})
}
