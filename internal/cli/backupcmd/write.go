package backupcmd

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
)

func (p Program) runCommand() Command {
	return Command{
		Name: "run", Summary: "back up continuously, until an interrupt",
		Details: `An interrupt or SIGTERM makes a last point. Transient errors are logged and retried. Any number of processes may back
up one cluster to the same archive. -keep is stored in the archive, for later writers that have none.`,
		Examples: []string{"backups", "backups -interval 1m -keep 30d -topics orders,payments.*"},
		DefineFlags: func(f cli.Flags) Action {
			openStore, cluster, cfg := p.defineStoreFlags(f), p.defineClusterFlags(f), defineWriterFlags(f)
			DefineIntervalFlag(f, "interval", &cfg.Interval)
			return func(ctx context.Context, con *cli.Console, archive string) error {
				store, err := openStore(archive)
				if err = cmp.Or(err, checkOutsideBrokers(archive)); err != nil {
					return err
				}
				m := &monitor{con: con}
				cfg.Logger = m.logger(slog.LevelInfo)
				cfg.Progress = func(p backup.Progress) {
					if p.Bytes >= 64<<20 { // the points of a backup that has caught up are not worth a line
						m.progress(p)
					}
				}
				return cluster.withClient(ctx, con, func(client *samsa.Client) error {
					warnOfUnknownTopics(con, client, cfg)
					return Explain(backup.Run(ctx, client, store, *cfg))
				})
			}
		},
	}
}

func (p Program) onceCommand() Command {
	return Command{
		Name: "once", Summary: "bring the archive up to date, and exit",
		Details:  `It copies only what the archive lacks, and deletes the points that have expired. Its -keep applies to this call only.`,
		Examples: []string{"backups", "backups -dir data"},
		DefineFlags: func(f cli.Flags) Action {
			openStore, cluster, cfg := p.defineStoreFlags(f), p.defineClusterOrDirFlags(f), defineWriterFlags(f)
			return func(ctx context.Context, con *cli.Console, archive string) error {
				store, err := openStore(archive)
				if err = cmp.Or(err, cluster.validate(archive), checkOutsideBrokers(archive)); err != nil {
					return err
				}
				m := &monitor{con: con}
				level := slog.LevelWarn
				if con.CanClearScreen { // a person sees the deletions, and a scheduled job stays quiet
					level = slog.LevelInfo
				}
				cfg.Logger, cfg.Progress = m.logger(level), m.progress
				var point backup.Point
				err = cluster.withClient(ctx, con, func(client *samsa.Client) error {
					warnOfUnknownTopics(con, client, cfg)
					return m.watch(ctx, cluster.timeout, "repeat the command to continue the backup", func(ctx context.Context) (err error) {
						point, err = backup.Once(ctx, client, store, *cfg)
						return err
					})
				})
				if err != nil {
					return err
				}
				return printNewestPoint(con, store, point)
			}
		},
	}
}

func printNewestPoint(con *cli.Console, store backup.Store, point backup.Point) error {
	if point.Number == 0 {
		return con.PrintResult(point, "the cluster has nothing to back up")
	}
	return con.PrintResult(point, "%s is up to date: %s, with %s, %s and %s", store, describePoint(point),
		textfmt.Plural(point.Topics, "topic"), textfmt.Plural(point.Groups, "group"), textfmt.Size(point.Bytes))
}

func defineWriterFlags(f cli.Flags) *backup.Config {
	cfg := new(backup.Config)
	DefineKeepFlag(f, "keep", &cfg.Keep)
	defineTopicsFlag(f, "back up", &cfg.Topics)
	return cfg
}

// DefineIntervalFlag registers a flag for backup.Config.Interval.
func DefineIntervalFlag(f cli.Flags, name string, interval *time.Duration) {
	f.Func(name, "`time` between points, which is about the most that a lost disk loses (default 10s)", func(text string) error {
		return setDuration(interval, text, time.Millisecond)
	})
}

// DefineKeepFlag registers a flag for backup.Config.Keep.
func DefineKeepFlag(f cli.Flags, name string, keep *time.Duration) {
	f.Func(name, "`time` for which old points stay in the archive, or forever (default 7d, or the archive's if longer)", func(text string) error {
		if word := strings.ToLower(strings.TrimSpace(text)); word == "forever" || word == "-1" {
			*keep = -1
			return nil
		}
		return setDuration(keep, text, time.Second)
	})
}
