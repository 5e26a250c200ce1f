package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// One order crashes the process on every attempt, while slower handlers for another topic and
// another group would be running. With Attempts set to 1, a single wrongly counted crash would
// produce a dead letter.
func TestCrashCountsOnlyAgainstCrashingRecord(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "poison")
		f.send("refunds", "healthy")
		crashes := 0
		for crashed := true; crashed; {
			require.Less(f, crashes, 10)
			crash, dead := make(chan struct{}), make(chan struct{})
			fn := func(_ context.Context, rec samsa.Record) error {
				time.Sleep(100 * time.Millisecond)
				if rec.Topic == "orders" {
					close(crash)
					<-dead
				}
				time.Sleep(200 * time.Millisecond)
				return nil
			}
			stopMail := f.start(handle.Config{Group: "mail", Topics: []string{"orders", "refunds"}, Attempts: 1}, fn)
			stopTax := f.start(handle.Config{Group: "tax", Topics: []string{"refunds"}, Attempts: 1}, fn)
			select {
			case <-crash:
				crashes++
				require.NoError(f, f.cluster.Kill(1))
				close(dead)
				_, _ = stopMail(), stopTax()
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
			case <-time.After(2 * time.Minute):
				crashed = false
			}
		}
		require.Equal(f, 3+1, crashes)
		f.requireLogged(1, "became a dead letter")
		f.requireLogged(1, "group=mail topic=orders partition=0 offset=0 attempts=1 reason=crash")
	})
}
