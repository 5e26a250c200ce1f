package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/health"
)

func (p Program) forgetCommand() Command {
	return Command{
		Name: "forget", Summary: "stop reporting on an archive that is no longer written",
		Details: `The cluster reports a backup that has stopped as a problem. This command removes that status, and leaves the archive
as it is. Stop the archive's writers first, and give ARCHIVE as samsa status shows it.`,
		Examples: []string{"/mnt/old/backups"},
		DefineFlags: func(f cli.Flags) Action {
			cluster := p.defineClusterFlags(f)
			return func(ctx context.Context, con *cli.Console, archive string) error {
				return cluster.withClient(ctx, con, func(client *samsa.Client) error {
					ctx, cancel := context.WithTimeout(ctx, cluster.timeout)
					defer cancel()
					report := health.Check(ctx, health.Config{Client: client, Timeout: cluster.timeout / 2, SkipGroups: true})
					name, err := findArchive(report.Backups, archive)
					if err == nil {
						err = Explain(backup.Forget(ctx, client, name))
					}
					if err != nil {
						return err
					}
					return con.PrintResult(struct{ Archive string }{name}, "the cluster no longer reports on %s", name)
				})
			}
		},
	}
}

// findArchive returns the name under which the cluster knows an archive. That of a directory is its absolute path.
func findArchive(known []health.Backup, archive string) (string, error) {
	var names []string
	for _, b := range known {
		names = append(names, b.Archive)
	}
	for _, name := range []string{archive, strings.TrimSuffix(archive, "/"), backup.Dir(archive).String()} {
		if slices.Contains(names, name) {
			return name, nil
		}
	}
	if len(names) == 0 {
		return "", errors.New("no running broker reports on any archive")
	}
	return "", fmt.Errorf("the cluster reports on no archive of that name; it knows %s", strings.Join(names, ", "))
}
