package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestTopicAlterSaysHowManyUnhandledRecordsItDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, cli := startVirtualCluster(t, 1)
		cli.mustRun("topic create orders")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		ignore := func(context.Context, samsa.Record) error { return nil }
		require.NoError(t, handle.Run(ctx, cluster.Client(), handle.Config{Group: "mail", Topics: []string{"orders"}}, ignore))
		cluster.Seed(t, "orders", samsatest.Record{Value: "a"}, samsatest.Record{Value: "b"})
		time.Sleep(2 * time.Minute)

		const warning = `this deletes up to 2 records that group "mail" has not handled`
		cli.requireExit(2, "samsa: change topic orders to -retention 1h0m0s? Add -yes", "topic alter orders -retention 1h")
		cli.requireExit(2, warning+"; change topic orders to -retention 1m0s? Add -yes", "topic alter orders -retention 1m")
		cli.requireExit(0, "warning: "+warning, "topic alter orders -retention 1m -yes")
	})
}

func TestTopicShowAndAlterTellADefaultFromTheSameValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cli := startVirtualCluster(t, 1)
		cli.mustRun("topic create a -compact-and-delete -retention default")
		defaults := cli.onTerminal().mustRun("topic show a")
		require.NotContains(t, defaults, " -retention")
		require.Regexp(t, `(?s)\nretention +7d \(default\)\n.*tombstone-retention +1d \(default\)\n`, defaults)

		cli.requireExit(0, "warning: topic a has the default limit", "topic create a -retention 7d")
		cli.mustRun("topic alter a -yes -retention 7d -retention-bytes 1GB -tombstone-retention 1d")
		chosen := cli.onTerminal().mustRun("topic show a")
		require.Contains(t, chosen, " -retention 168h0m0s")
		require.NotContains(t, chosen, "d (default)")
		require.Contains(t, chosen, "murmur2 (default)")

		cli.requireExit(2, "-retention default? Add -yes", "topic alter a -retention default")
		cli.requireExit(2, "give a positive value", "topic alter a -retention -2ns")
		cli.mustRun("topic alter a -yes -retention default -retention-bytes default -tombstone-retention default")
		require.Equal(t, defaults, cli.onTerminal().mustRun("topic show a"))
	})
}
