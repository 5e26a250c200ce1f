package process

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/samsatest"
)

type partitionOffsets = map[samsa.TopicPartition]samsa.Offset

var ridesInbox = samsa.TopicPartition{Topic: topics.InboxTopic("rides")}

// setupInbox returns a cluster in which the process "rides" has an inbox of five records, and has
// also committed in another topic. Only the broker's own client may delete records.
func setupInbox(t *testing.T, committed samsa.Offset) *samsatest.Cluster {
	authorize := func(r samsa.Request) error {
		if r.Operation == samsa.OpDelete {
			return errors.New("no deletions")
		}
		return nil
	}
	c := samsatest.SetupConfig(t, samsatest.Config{
		Brokers: 1,
		Broker:  samsa.Config{Authorize: authorize},
		Topics:  []samsa.TopicConfig{{Name: ridesInbox.Topic, Partitions: 1}, {Name: "other"}},
	})
	c.Seed(t, ridesInbox.Topic, make([]samsatest.Record, 5)...)
	require.NoError(t, c.Client().Group("rides").Commit(t.Context(),
		samsa.Position{TopicPartition: ridesInbox, Offset: committed, Epoch: -1},
		samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "other"}, Offset: 1, Epoch: -1},
	))
	return c
}

func TestTrimmerDeletesOnlyBelowThePreviousAndTheCurrentCommit(t *testing.T) {
	for name, c := range map[string]struct{ previous, current, start samsa.Offset }{
		"the commit has advanced":   {previous: 2, current: 4, start: 2},
		"the commit has been reset": {previous: 4, current: 1, start: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := setupInbox(t, c.current).Broker(1).Client()
			trimmer := NewTrimmer(client, nil, "rides")
			commits, err := trimmer.step(t.Context(), nil, partitionOffsets{ridesInbox: c.previous})
			require.NoError(t, err, name)
			require.Equal(t, partitionOffsets{ridesInbox: c.current}, commits, name)
			start, _, err := client.Topic(ridesInbox.Topic).Partition(0).Bounds(t.Context())
			require.NoError(t, err, name)
			require.Equal(t, c.start, start, name)
		})
	}
}

func TestTrimmerRequestsNoEmptyDeletion(t *testing.T) {
	deleted := partitionOffsets{ridesInbox: 2}
	for name, c := range map[string]struct {
		previous, commits partitionOffsets
	}{
		"already deleted":    {previous: deleted, commits: partitionOffsets{ridesInbox: 4}},
		"no previous commit": {commits: partitionOffsets{ridesInbox: 4}},
		"reset to zero":      {previous: deleted, commits: partitionOffsets{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			trimmer := NewTrimmer(setupInbox(t, c.commits[ridesInbox]).Client(), nil, "rides")
			commits, err := trimmer.step(t.Context(), deleted, c.previous)
			require.NoError(t, err, name)
			require.Equal(t, c.commits, commits, name)
		})
	}
}

func TestTrimmerWarnsAfterFailingForOverAnHour(t *testing.T) {
	const firstFailure = trimDelay
	for lastFailure, warnings := range map[time.Duration]int{
		firstFailure + time.Hour:             0,
		firstFailure + time.Hour + trimDelay: 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			trimmer := NewTrimmer(setupInbox(t, 4).Client(), slog.New(slog.NewTextHandler(&logged, nil)), "rides")
			ctx, cancel := context.WithTimeout(t.Context(), lastFailure+trimDelay/2)
			defer cancel()
			trimmer.Run(ctx)
			require.Equal(t, warnings, strings.Count(logged.String(), "not deleted"), lastFailure)
		})
	}
}
