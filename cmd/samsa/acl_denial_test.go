package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func TestDenialNeedsEnforcementAndCoversDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, v := startVirtualCluster(t, 1)
		v.mustRun("topic create shop.cards")
		v.withInput("4111\n").mustRun("produce shop.cards")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, handle.Run(ctx, v.client, handle.Config{Group: "shop.pay", Topics: []string{"shop.cards"}},
			func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("rejected")) }))
		v.requireExit(1, "run `samsa acl enforce on`", "acl deny ann read topic shop.cards -yes")
		v.requireExit(0, "", "acl add-super-user ANONYMOUS")
		v.mustRun("acl enforce on -yes")
		v.mustRun("acl allow ann read topic shop.**")
		client, err := cluster.DialAs(t.Context(), "ann")
		require.NoError(t, err)
		ann := virtualCLI{t: t, client: client}

		require.Contains(t, ann.requireExit(0, "", "dead list shop.pay -json"), "shop.cards")
		v.mustRun("acl deny ann read topic shop.cards -yes")
		ann.requireExit(1, `lacks the permission Read on topic "shop.pay.dead": the topic holds copies`, "dead list shop.pay")
		v.mustRun("acl allow ann read topic shop.pay.dead")
		require.Contains(t, ann.requireExit(0, "", "dead list shop.pay -json"), "shop.cards")
	})
}
