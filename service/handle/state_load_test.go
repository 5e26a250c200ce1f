package handle_test

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStateReportsALoadThatWaitsForATransaction(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		stop := f.startTotals()
		f.produce(keyed("a", "1"))
		f.requireState(map[string]int{"a": 1})
		stop()

		f.holdTransactionOpen(80 * time.Second)
		f.startTotals()
		f.produce(keyed("a", "2"))
		synctest.Sleep(55 * time.Second)
		f.requireLogged(1, "load partition 0: it is large, unavailable, on a full disk, or has an open transaction")

		time.Sleep(time.Minute)
		f.requireState(map[string]int{"a": 3})
	})
}
