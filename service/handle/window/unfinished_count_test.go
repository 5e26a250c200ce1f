package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/topics/unfinished"
	"github.com/samsalog/samsa/service/internal/backlog"
)

func TestLowerLayersCountUnfinishedRecordsOfCommit(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	open := []unfinishedRecord{{offset: 700}}
	retries := []unfinishedRecord{{700, 2, time.Time{}}, {701, 0, now.Add(time.Minute)}, {offset: 890}}
	checkpoint := func(waiting, scheduled int) *backlog.Checkpoint {
		summary := backlog.Summary{Waiting: waiting, WaitingSince: 11, LastRetryAt: 12, Scheduled: scheduled, NextDue: 13}
		return &backlog.Checkpoint{Log: 1, Owner: 2, Replayed: 3, StoredBefore: 890, RationFullAt: 4, Summary: summary}
	}
	for name, tt := range map[string]struct {
		state commitState
		want  int
	}{
		"no metadata":             {commitState{}, 0},
		"only takeovers":          {commitState{uncleanTakeovers: 2}, 0},
		"empty wait log":          {commitState{checkpoint: checkpoint(0, 0)}, 0},
		"open before finished":    {commitState{unfinishedRecords: open}, 1},
		"retries and open":        {commitState{unfinishedRecords: retries}, 3},
		"intent of a dead letter": {commitState{unfinishedRecords: open, letterIntents: letterIntents{{Offset: 700}}}, 1},
		"listed jobs and open":    {commitState{unfinishedRecords: retries, checkpoint: checkpoint(2, 0)}, 3},
		"omitted jobs":            {commitState{checkpoint: checkpoint(5000, 0), omitsJobs: true}, 5000},
		"scheduled jobs":          {commitState{checkpoint: checkpoint(0, 7)}, 7},
	} {
		tt.state.nextOffset = 900
		tt.state.committedAt = now
		require.Equal(t, tt.want, unfinished.Count(700, tt.state.encode(700)), name)
	}
	for _, foreign := range []string{"h", "h1", "h1AAAAAAAA!!", "h3AAAAAAAA", "h1\r\n"} {
		require.Zero(t, unfinished.Count(700, foreign), foreign)
	}
}
