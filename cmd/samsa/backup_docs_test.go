package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

var (
	documentedBackupCommand = regexp.MustCompile(`(?m)^ *samsa ((?:backup|skip)\b[^#\n]*)`)
	shellWord               = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
)

// Each command runs by itself, in the situation that its flags imply, and must have its effect.
func TestDocumentedBackupCommandsWork(t *testing.T) {
	sample.SkipInPlainRun(t)
	var lines []string
	for _, page := range []string{"run/backup.md", "reference/command.md"} {
		text, err := os.ReadFile(filepath.Join("../../docs", page))
		require.NoError(t, err)
		found := documentedBackupCommand.FindAllStringSubmatch(string(text), -1)
		require.GreaterOrEqual(t, len(found), 7, page)
		for _, m := range found {
			lines = append(lines, strings.TrimSpace(m[1]))
		}
	}
	slices.Sort(lines)

	// The fake clock starts in the year 2000, so these points are older than any time in the docs.
	template, orders := t.TempDir(), strings.Split("abcdefghijkl", "")
	synctest.Test(t, func(t *testing.T) {
		withBroker(t, samsa.Config{Dir: filepath.Join(template, "broker")}, func(client *samsa.Client) {
			require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 1, Retention: -1}))
			for _, order := range orders {
				sendOrders(t, client, order)
				_, err := backup.Once(t.Context(), client, backup.Dir(filepath.Join(template, "archive")), backup.Config{})
				require.NoError(t, err)
			}
		})
	})
	for _, line := range slices.Compact(lines) {
		t.Run(line, func(t *testing.T) {
			t.Chdir(t.TempDir())
			c := documentedCommand{t: t, template: template, orders: orders}
			for _, word := range shellWord.FindAllString(line, -1) {
				c.args = append(c.args, strings.Trim(word, `'"`))
			}
			c.check()
		})
	}
}

// A documentedCommand is a line of the docs. Its template has the directories "broker" and "archive",
// which both hold orders.
type documentedCommand struct {
	t        *testing.T
	template string
	orders   []string
	args     []string
}

func (c documentedCommand) check() {
	t := c.t
	if c.args[0] == "skip" {
		c.withCluster(true, nil, func(client *samsa.Client) { require.Greater(t, sendOrders(t, client, "new"), samsa.Offset(1000)) })
		return
	}
	archive := c.args[2]
	c.copy("archive", archive)
	switch c.args[1] {
	case "list", "verify":
		require.Contains(t, c.run(t.Context(), ""), "12 ")
	case "once", "run":
		c.withCluster(true, func(client *samsa.Client) { sendOrders(t, client, "new") }, func(*samsa.Client) {
			require.Equal(t, append(slices.Clone(c.orders), "new"), archivedOrders(t, archive))
		})
	case "forget":
		c.withCluster(true, func(client *samsa.Client) {
			_, err := backup.Once(t.Context(), client, backup.Dir(archive), backup.Config{})
			require.NoError(t, err)
		}, func(client *samsa.Client) {
			status, err := client.BrokerStatus(t.Context(), 1)
			require.NoError(t, err)
			require.True(t, slices.ContainsFunc(status.Backups, func(b samsa.BackupStatus) bool { return b.Forgotten }))
		})
	case "restore":
		c.checkRestore(archive)
	default:
		t.Fatal("this test does not know the command")
	}
}

func (c documentedCommand) checkRestore(archive string) {
	t, topic := c.t, "orders"
	if c.flag("-dir") != "" && c.flag("-topics") == "" {
		require.Regexp(t, " -adopt", strings.Join(c.args, " "), "the command must also work in a script")
	}
	intoOwnCluster := slices.Contains(c.args, "-new-ids")
	var prepare func(*samsa.Client)
	if rename := c.flag("-rename"); rename != "" {
		topic = strings.TrimPrefix(rename, "orders=")
	} else if intoOwnCluster {
		prepare = func(client *samsa.Client) { require.NoError(t, client.DeleteTopic(t.Context(), topic)) }
	}
	c.withCluster(intoOwnCluster, prepare, func(client *samsa.Client) {
		require.Equal(t, c.orders, readValues(t, client, topic))
		_, err := backup.Recover(t.Context(), client, backup.Dir(archive))
		if intoOwnCluster || slices.Contains(c.args, "-adopt") {
			require.NoError(t, err, "the service starts")
		} else {
			require.ErrorIs(t, err, backup.ErrForeign, "the archive keeps its owner")
		}
	})
}

// withCluster runs the command between prepare, which may be nil, and verify. The broker is the template's
// if own is set, and otherwise new. With -dir, it is stopped during the command.
func (c documentedCommand) withCluster(own bool, prepare, verify func(*samsa.Client)) {
	var cfg samsa.Config
	if cfg.Dir = c.flag("-dir"); cfg.Dir != "" {
		if own {
			c.copy("broker", cfg.Dir)
		}
		if prepare != nil {
			withBroker(c.t, cfg, prepare)
		}
		c.run(c.t.Context(), "")
		withBroker(c.t, cfg, verify)
		return
	}
	if own {
		cfg.Dir = "running"
		c.copy("broker", cfg.Dir)
	}
	broker, addr := startBroker(c.t, cfg, tcp.Config{})
	if prepare != nil {
		prepare(broker.Client())
	}
	ctx, interrupt := context.WithCancel(c.t.Context())
	defer interrupt()
	if slices.Contains(c.args, "run") {
		go func() {
			defer interrupt()
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if status, _ := broker.Client().BrokerStatus(ctx, 1); slices.ContainsFunc(status.Backups, func(b samsa.BackupStatus) bool { return b.MaxAge > 0 }) {
					return
				}
			}
		}()
	}
	c.run(ctx, addr)
	verify(broker.Client())
}

// run runs the command as a person would who agrees to each question. addr replaces any documented one.
func (c documentedCommand) run(ctx context.Context, addr string) (output string) {
	clearServeVariables(c.t)
	args := c.args
	if addr != "" {
		args = slices.Concat(args, []string{"-addr", addr})
	}
	var out strings.Builder
	require.Zero(c.t, run(ctx, args, cli.Console{In: strings.NewReader("y\n"), Interactive: true, Out: &out, Err: c.t.Output()}))
	return out.String()
}

// flag returns the word after a flag, or "".
func (c documentedCommand) flag(name string) string {
	if i := slices.Index(c.args, name); i >= 0 {
		return c.args[i+1]
	}
	return ""
}

func (c documentedCommand) copy(from, to string) {
	require.True(c.t, filepath.IsLocal(to), "use a relative path in the docs, so that this test can run the command")
	require.NoError(c.t, os.CopyFS(to, os.DirFS(filepath.Join(c.template, from))))
}
