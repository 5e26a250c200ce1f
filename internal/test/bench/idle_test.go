//go:build unix

package bench

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

var measureIdle = flag.Bool("idle", false, "measure the cost of idle virtual time")

// TestIdleVirtualTime reports the CPU time of an idle year in a synctest bubble, which only a test can
// create. A handler has one record that is scheduled for the 30th day.
//
// A backup costs the most, because it prunes hourly for a week after each change, which includes
// expiry and its own pruning.
//
//	go test ./internal/test/bench -run IdleVirtualTime -v -idle
func TestIdleVirtualTime(t *testing.T) {
	if !*measureIdle {
		t.Skip("-idle is not set")
	}
	const day = 24 * time.Hour
	for _, brokers := range []int{1, 3} {
		for _, addition := range []string{"handler", "table", "backup"} {
			t.Run(fmt.Sprintf("%dbrokers/%s", brokers, addition), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{
						{Name: "reminders", Retention: 60 * day}, {Name: "prices", Compact: true},
					}})
					handled := make(chan struct{}, 2)
					c.Go(t, func(ctx context.Context) error {
						return handle.Run(ctx, c.Client(), handle.Config{Group: "mail", Topics: []string{"reminders"}},
							func(context.Context, samsa.Record) error { handled <- struct{}{}; return nil })
					})
					due := samsa.NotBefore(time.Now().Add(30 * day))
					c.Seed(t, "reminders", samsatest.Record{Headers: map[string]string{due.Key: string(due.Value)}})
					switch addition {
					case "table":
						table, err := samsa.JSON[int]("prices").OpenTable(t.Context(), c.Client())
						require.NoError(t, err)
						defer table.Close()
					case "backup":
						c.Go(t, func(ctx context.Context) error {
							return backup.Run(ctx, c.Client(), storetest.Memory(), backup.Config{})
						})
					}
					before := cpuTime()
					time.Sleep(365 * day)
					t.Logf("%.2f CPU seconds per virtual year", (cpuTime() - before).Seconds())
					require.Len(t, handled, 1)
				})
			})
		}
	}
}
