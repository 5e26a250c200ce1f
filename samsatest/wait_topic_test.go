package samsatest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestHelpersKeepRecordsInWaitTopic(t *testing.T) {
	sample.SkipInPlainRun(t)
	const week = 7 * 24 * time.Hour
	for name, act := range map[string]func(t *testing.T, c *samsatest.Cluster, stop func()){
		"RunCleanup": func(t *testing.T, c *samsatest.Cluster, stop func()) {
			c.RunCleanup(t, "in", week)
			stop()
		},
		"Redeliver": func(t *testing.T, c *samsatest.Cluster, stop func()) {
			require.Contains(t, failureOf(t, func(t testing.TB) { c.Redeliver(t, "g", "in") }), "in/0@0 will be retried")
			stop()
			c.Redeliver(t, "g", "in")
		},
		"both": func(t *testing.T, c *samsatest.Cluster, stop func()) {
			stop()
			c.RunCleanup(t, "in", week)
			c.Redeliver(t, "g", "in")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, got := samsatest.Setup(t, "in"), new(received)
				var recovered atomic.Bool
				fn := func(ctx context.Context, rec samsa.Record) error {
					if !recovered.Load() {
						return handle.Later(time.Minute, errors.New("down"))
					}
					return got.add(ctx, rec)
				}
				c.Seed(t, "in", samsatest.Record{Key: "k", Value: "retried"}, samsatest.Record{Key: "k", Value: "queued"})
				_, err := producerOf(t, c.Client(), samsa.ProducerConfig{}).Send(t.Context(),
					samsa.Record{Topic: "in", Value: []byte("scheduled"), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(70 * time.Second))}})
				require.NoError(t, err)
				stop := goRead(t, c, runHandler, "g", "in", fn)
				time.Sleep(time.Second)

				act(t, c, stop)
				recovered.Store(true)
				goRead(t, c, runHandler, "g", "in", fn)
				time.Sleep(70 * time.Second)
				c.WaitIdle(t)
				require.Equal(t, []string{"retried", "queued", "scheduled"}, got.all())
			})
		})
	}
}
