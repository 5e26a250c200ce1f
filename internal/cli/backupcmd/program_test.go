package backupcmd

import (
	"context"
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
)

func TestListSaysThatItChecksNoDataExceptToScripts(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer broker.Close()
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	store := storetest.Memory()
	_, err = backup.Once(t.Context(), broker.Client(), store, backup.Config{})
	require.NoError(t, err)
	program := Program{Name: "other", Store: func(cli.Flags) func(string) (backup.Store, error) {
		return func(string) (backup.Store, error) { return store, nil }
	}}
	run := func(line string, terminal bool) string {
		var out strings.Builder
		con := cli.Console{Out: &out, Err: &out, CanClearScreen: terminal}
		require.Zero(t, program.Run(t.Context(), flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(line), con), out.String())
		return out.String()
	}
	require.Contains(t, run("list -h", false), "does not check their data: use verify")
	require.Regexp(t, `\nthe points' data was not checked; other .*verify nightly names`, run("list nightly", true))
	require.Regexp(t, `^POINT .*\n1 .* complete .*\n$`, run("list nightly", false))
	require.Regexp(t, `^\{.*\}\n$`, run("list nightly -json", true))
}

func TestProgramUsesItsOwnStoreAndSource(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer broker.Close()
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	root := t.TempDir()
	program := Program{
		Name: "other",
		Store: func(f cli.Flags) func(string) (backup.Store, error) {
			var bucket string
			f.StringVar(&bucket, "bucket", "", "")
			return func(archive string) (backup.Store, error) {
				return backup.Dir(filepath.Join(root, bucket+archive)), nil
			}
		},
		Source: func(cli.Flags) func(context.Context) (*samsa.Client, error) {
			return func(context.Context) (*samsa.Client, error) { return broker.Client(), nil }
		},
	}
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"backup once b -bucket a", 0, "ab is up to date: point"},
		{"list -json ab", 0, `"Topics":1`},
		{"verify x", 1, "has no points"},
		{"", 0, "verify ARCHIVE"},
		{"help backup once", 0, "-bucket"},
		{"list -h", 0, "usage: other list ARCHIVE"},
		{"list", 2, "usage: other list ARCHIVE [flags]; other list -help"},
		{"once ab -dir data", 2, "not defined: -dir"},
		{"restore ab", 2, `"restore" is no command; other help`},
	} {
		var out strings.Builder
		code := program.Run(t.Context(), flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(c.line), cli.Console{Out: &out, Err: &out})
		require.Equal(t, c.code, code, "%s: %s", c.line, &out)
		require.Contains(t, out.String(), c.want, c.line)
	}
}
