package service

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

func TestHandlersLogTheOutageBehindATimeout(t *testing.T) {
	sample.Heavy(t)
	for cause, settings := range map[string]samsa.TopicConfig{
		"has no leader":                      {Partitions: 3, Replicas: 1},
		"fewer replicas in sync than MinISR": {Partitions: 1, Replicas: 3, MinISR: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3})
			f := openFixture(t, Config{Client: c.Client()})
			ledger := JSON("ledger", func(key string) string { return key }).With(settings)
			f.Sends(ledger)
			HandleState(f.App, "books", inbox, scriptCounts, func(ctx context.Context, key string, count *int) error {
				*count++
				_, _, err := scriptCounts.Get(ctx, f.App, key) // waits for the output of the previous call
				for i := 0; i < 12 && err == nil; i++ {        // reaches all partitions
					err = ledger.Send(ctx, f.App, strconv.Itoa(i))
				}
				return err
			})
			stop := f.goRun()
			defer stop()
			time.Sleep(15 * time.Second)
			require.NoError(t, c.Kill(3))
			time.Sleep(15 * time.Second)
			samsatest.SeedKeyed(t, c, inbox, "ann", "ann")
			time.Sleep(2 * time.Minute)

			require.Regexp(t, "handlers are paused.*ledger/", f.logged())
			require.Regexp(t, "handler failed.*ledger/", f.logged())
			for line := range strings.Lines(f.logged()) {
				if strings.Contains(line, `error="samsa: context deadline exceeded`) {
					require.Contains(t, line, cause)
				}
			}
		})
	}
}
