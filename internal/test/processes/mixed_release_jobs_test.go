package processes

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/jobs"
)

// A worker of the previous release takes over retrying jobs, and one is canceled while both releases are members.
func (p releaseBinaries) testJobControl(t *testing.T) {
	const perKey = 200 // enough to need the wait topic
	g := newMixedGroup(t, startMixedReleaseCluster(t, 1, []string{p.new}), "jobs", false)
	g.send(perKey)
	g.release(0)
	stop := g.startMember(func(ctx context.Context, cfg handle.Config) error {
		return handle.Run(ctx, g.client, cfg, func(context.Context, samsa.Record) error { return handle.Later(time.Second, errors.New("no mailbox")) })
	})
	g.awaitCommits("stored retries", func(c window.Commit) bool { return c.Checkpoint != nil && c.Checkpoint.Retrying > heldKeysPerPartition })
	stop()
	require.Equal(t, "postponed for 1s: no mailbox", g.awaitRetry("0").Error)

	stopOld := g.startWorker(p.old)
	g.release(perKey - 1)
	g.awaitReleased()
	g.await("the free keys", func() bool { return g.hasFinished("free", 0) })
	last := g.awaitRetry(strconv.Itoa(perKey - 1))
	stopNew := g.startWorker(p.new)
	g.await("both members", func() bool { return len(g.info().Members) == 2 })
	_, err := jobs.Cancel(t.Context(), g.client, g.name, last.Ref) // an attempt may be running
	require.NoError(t, err)
	stopOld()
	stopNew()
	g.sent[string(last.Record.Key)]--

	g.release(1)
	stopOld = g.startWorker(p.old) // a rollback does not revive the job
	g.awaitCommits("all records", func(c window.Commit) bool { return c.Offset == (heldKeysPerPartition+1)*perKey })
	stopOld()
	require.Zero(t, g.requireAllInOrder())
}

// startMember runs handlers of this release in the test's process.
func (g *mixedGroup) startMember(run func(context.Context, handle.Config) error) (stop func()) {
	cfg := handle.Config{
		Group: g.name, Topics: []string{g.name}, Logger: slog.New(slog.DiscardHandler), Consumer: samsa.ConsumerConfig{CommitInterval: 50 * time.Millisecond},
	}
	ctx, cancel := context.WithCancel(g.Context())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, cfg) }()
	return func() {
		cancel()
		require.NoError(g, <-ended)
	}
}

// awaitRetry returns a retrying job of a held key that has the given value.
func (g *mixedGroup) awaitRetry(value string) (job jobs.Job) {
	g.await("a retry of record "+value, func() bool {
		page, err := jobs.List(g.Context(), g.client, g.name, jobs.Query{State: jobs.Retrying})
		require.NoError(g, err)
		return slices.ContainsFunc(page.Jobs, func(j jobs.Job) bool {
			job = j
			return strings.HasPrefix(string(j.Record.Key), "held") && string(j.Record.Value) == value
		})
	})
	return job
}
