package backupcmd

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestOnceReportsDeletionsOnlyOnATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Memory()
		dir := t.TempDir()
		var client *samsa.Client
		program := Program{
			Name: "other",
			Store: func(cli.Flags) func(string) (backup.Store, error) {
				return func(string) (backup.Store, error) { return store, nil }
			},
			Source: func(cli.Flags) func(context.Context) (*samsa.Client, error) {
				return func(context.Context) (*samsa.Client, error) { return client, nil }
			},
		}
		for i, call := range []struct {
			terminal bool
			want     string
		}{
			{true, `^$`},
			{true, `^$`},
			{false, `^$`},
			{true, `^.* msg="deleted expired points and data" archive=memory keep=1m0s points=1 data_bytes=0 oldest_point="3 of .*"\n$`},
		} {
			broker, err := samsa.Open(t.Context(), samsa.Config{Dir: dir}) // each call closes its client
			require.NoError(t, err)
			client = broker.Client()
			require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: fmt.Sprint("topic-", i)}))
			var out, errOut strings.Builder
			con := cli.Console{Out: &out, Err: &errOut, CanClearScreen: call.terminal}
			code := program.Run(t.Context(), flag.NewFlagSet("", flag.ContinueOnError), strings.Fields("once nightly -keep 1m"), con)
			require.NoError(t, broker.Close())
			require.Zero(t, code, errOut.String())
			require.Regexp(t, `^memory is up to date: .*\n$`, out.String())
			require.Regexp(t, call.want, errOut.String())
			time.Sleep(2 * time.Minute)
		}
	})
}
