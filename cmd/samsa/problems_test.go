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

func TestTerminalBeginsWithFailingHandlerAndScriptOutputStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, v := startVirtualCluster(t, 1)
		v.mustRun("topic create orders")
		v.withInput("a\nb\nc\n").mustRun("produce orders")
		for group, err := range map[string]error{"audit": handle.Permanent(errors.New("no such order")), "crm": errors.New("the token has expired")} {
			cluster.Go(t, func(ctx context.Context) error {
				return handle.Run(ctx, v.client, handle.Config{Group: group, Topics: []string{"orders"}}, func(context.Context, samsa.Record) error { return err })
			})
		}
		terminal := v.onTerminal()
		time.Sleep(20 * time.Second)
		require.Regexp(t, `^GROUP .*\naudit +stable  .*\ncrm +stable, retrying `, terminal.mustRun("group list"))
		require.Regexp(t, `^BROKER `, terminal.mustRun("status"))

		time.Sleep(2 * time.Minute)
		const banner = `^FAILING +A handler of group crm has failed on every record for 2m\.\n.*the token has expired.*\n.*fix its cause\.\n`
		require.Regexp(t, banner+`WARNING +Group audit has 3 dead letters.*\n.*\n\nBROKER `, terminal.mustRun("status"))
		require.Regexp(t, banner+`\nGROUP .*\ncrm +stable, failing .*\naudit +stable  `, terminal.mustRun("group list"))
		require.Regexp(t, banner+`\nPARTITION (?s:.*)\nstable, failing, members: 1`, terminal.mustRun("group show crm"))
		require.Regexp(t, `^PARTITION `, terminal.mustRun("group show audit"))

		code, out, stderr := v.run("status")
		require.Zero(t, code)
		require.Regexp(t, `^BROKER .*\n1 .*\n$`, out)
		require.Regexp(t, `^samsa: warning: Group audit .*\nsamsa: advice: The handlers of group crm are retrying records\. Attempt`, stderr)
		_, out, _ = terminal.run("status -json")
		require.Regexp(t, `"Problems":\[\{"Kind":"dead_letters".*\{"Kind":"failing_handler","Severity":"advice"`, out)
		require.Equal(t, "audit\ncrm\n", v.mustRun("group list"))
		require.Regexp(t, `^PARTITION (?s:.*)\nstable, members: 1`, v.mustRun("group show crm"))
		require.Contains(t, terminal.mustRun("group show crm -json"), `"Status":"stable"`)
	})
}
