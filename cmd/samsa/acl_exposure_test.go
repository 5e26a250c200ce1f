package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/handle"
)

func TestACLCommandsAndPageWarnOfDefeatedDenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, v := startVirtualCluster(t, 1)
		v.mustRun("topic create shop.cards")
		v.withInput("4111\n").mustRun("produce shop.cards")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, handle.Run(ctx, v.client, handle.Config{Group: "shop.pay", Topics: []string{"shop.cards"}},
			func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("rejected")) }))
		v.requireExit(0, "", "acl add-super-user ANONYMOUS")
		v.mustRun("acl enforce on -yes")
		v.mustRun("acl allow ann read topic shop.**")
		client, err := cluster.DialAs(t.Context(), "ann")
		require.NoError(t, err)
		ann := virtualCLI{t: t, client: client}

		const warning = `"User:ann" is denied topic shop.cards, but may read its records among the dead letters or retries of group shop.pay`
		v.requireExit(0, warning, "acl deny ann read topic shop.cards -yes")
		v.requireExit(0, warning, "acl enforce on -yes")
		v.requireExit(0, warning, "acl list ann")
		v.mustRun("acl list bob")
		code, out, stderr := v.run("acl list -json")
		require.Zero(t, code)
		require.NotContains(t, out, "shop.pay")
		require.Equal(t, 1, strings.Count(stderr, "\n"), stderr)
		command := printedCommand(t, stderr)
		require.Contains(t, command, topics.WaitTopic("shop.pay", "shop.cards"))
		require.Contains(t, overviewOf(v.client), warning)
		require.Contains(t, overviewOf(v.client), "samsa "+command+"<")
		require.NotContains(t, overviewOf(client), warning, "a client that may not read the ACLs")
		require.Contains(t, ann.requireExit(0, "", "dead list shop.pay -json"), "shop.cards")

		v.mustRun(command + " -yes")
		ann.requireExit(1, `lacks the permission Read on topic "shop.pay.dead"`, "dead list shop.pay")
		v.mustRun("acl list")
		require.NotContains(t, overviewOf(v.client), warning)
		v.requireExit(0, warning, "acl remove ann read topic shop.pay.again -deny -yes")
	})
}
