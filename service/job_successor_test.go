package service

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

func TestSuccessorOfAJobRunsOrIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		kind           string
		topic          Topic[string]
		option         SendOption
		delay          time.Duration // before the App runs
		runs, warnings int
	}{
		"own ID":              {"plain", inbox, nil, 0, 1, 1},
		"own ID in a process": {"process", inbox, nil, 0, 1, 1},
		"Replace":             {"plain", inbox, Replace(), 0, 2, 0},
		"another ID":          {"plain", inbox, ID("b"), 0, 2, 0},
		"another topic":       {"plain", outbox, nil, 0, 1, 0},
		"after the IDWindow":  {"plain", inbox, nil, 61 * time.Minute, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := openFixture(t, Config{Client: c.Client()})
				var runs atomic.Int32
				f.registerKind(tt.kind, func(ctx context.Context, key string, _ *int) error {
					if runs.Add(1) > 1 {
						return nil
					}
					return tt.topic.Send(ctx, f.App, key, ID("a"), After(time.Second), tt.option)
				})
				require.NoError(t, inbox.Send(t.Context(), f.App, "k", ID("a")))
				time.Sleep(tt.delay)
				c.Go(t, f.Run)
				c.Advance(t, time.Minute)
				require.EqualValues(t, tt.runs, runs.Load())
				require.Equal(t, tt.warnings, strings.Count(f.logged(), "successor of a job is dropped"))
			})
		})
	}
}
