package backupcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
)

// DefineSkipFlags registers the flags of samsa skip, and returns the function that runs it. That function
// makes its change only if confirm returns nil.
func DefineSkipFlags(f cli.Flags) func(ctx context.Context, con *cli.Console, confirm func(format string, args ...any) error) error {
	cluster := Program{}.defineClusterOrDirFlags(f)
	gap := backup.DefaultGap
	f.Func("gap", "`number` of offsets to skip; more than any partition has received since the copy was made (default 1000000000)", func(text string) (err error) {
		if gap, err = parseGap(text); err != nil || gap == backup.NoGap {
			return errors.New("give a number of offsets above 0, such as 1000000")
		}
		return nil
	})
	return func(ctx context.Context, con *cli.Console, confirm func(string, ...any) error) error {
		if err := cluster.validate(""); err != nil {
			return err
		}
		return cluster.withClient(ctx, con, func(client *samsa.Client) error {
			listCtx, cancel := context.WithTimeout(ctx, cluster.timeout)
			defer cancel()
			names, err := client.Topics(listCtx)
			if err != nil {
				return err
			}
			result := struct {
				Topics []string
				Gap    samsa.Offset
			}{names, gap}
			if len(result.Topics) == 0 {
				return errors.New("the cluster has no topics, so there is nothing to skip; check -dir or -addr")
			}
			change := fmt.Sprintf("%d offsets in every partition of %s", gap, textfmt.Plural(len(result.Topics), "topic"))
			if err := confirm("if you have an archive, restore it instead, because it may have newer records. Skip %s for good", change); err != nil {
				return err
			}
			m := &monitor{con: con}
			err = m.watch(ctx, cluster.timeout, "repeat the command before the application starts", func(ctx context.Context) error { return backup.Skip(ctx, client, gap) })
			if err != nil {
				return err
			}
			return con.PrintResult(result, "skipped %s", change)
		})
	}
}
