package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
)

// listedPoints is the number of points that list shows without -all, and maxListedDamage the number of
// damaged objects that verify shows without -json.
const (
	listedPoints    = 20
	maxListedDamage = 20
)

func (p Program) listCommand() Command {
	return Command{
		Name: "list", Summary: "list the newest points of an archive",
		Details: `It reads only the points' headers, and does not check their data: use verify for that. A point was complete when it was
made, or partial during a long copy or while a partition was offline. The exit code is 3 if a listed header is damaged.`,
		Examples: []string{"backups", "backups -all"},
		DefineFlags: func(f cli.Flags) Action {
			openStore := p.defineStoreFlags(f)
			var all bool
			f.BoolVar(&all, "all", false, fmt.Sprintf("list all points instead of the newest %d", listedPoints))
			return func(ctx context.Context, con *cli.Console, archive string) error {
				store, err := openStore(archive)
				if err != nil {
					return err
				}
				return p.list(ctx, con, store, archive, all)
			}
		},
	}
}

func (p Program) list(ctx context.Context, con *cli.Console, store backup.Store, archive string, all bool) error {
	var points []backup.Point
	var damage []string
	more := false
	for point, err := range backup.Points(ctx, store) {
		if more = !all && len(points) == listedPoints; more {
			break
		}
		switch {
		case errors.Is(err, backup.ErrDamaged):
			damage = append(damage, Explain(err).Error())
		case err != nil:
			return Explain(err)
		default:
			points = append(points, point)
		}
		con.ShowProgress("read %s", textfmt.Plural(len(points), "point"))
	}
	if len(points)+len(damage) == 0 {
		return emptyArchiveError(store)
	}
	err := cli.PrintList(con, points, []any{"POINT", "TIME", "AGE", "STATE", "TOPICS", "GROUPS", "RECORDS", "SIZE", "CLUSTER"}, func(p backup.Point) []any {
		state := "complete"
		if p.Partial {
			state = "partial"
		}
		return []any{p.Number, formatTime(p.Time), formatAge(p.Time), state, p.Topics, p.Groups, p.Records, textfmt.Size(p.Bytes), p.Cluster}
	})
	if more && con.CanClearScreen {
		con.PrintInfo("-all also lists the older points")
	}
	verifyHint := p.commandLine("verify", cli.QuoteForShell(archive)) + " names the newest point that can be restored"
	if con.CanClearScreen {
		con.PrintInfo("the points' data was not checked; %s", verifyHint)
	}
	if err == nil && len(damage) > 0 {
		damage = append(damage[:min(len(damage), maxListedDamage)], verifyHint)
		return cli.ProblemFoundError(strings.Join(damage, "\n"))
	}
	return err
}

func emptyArchiveError(store backup.Store) error {
	return fmt.Errorf("the archive %s has no points; check its name, and that its volume is mounted", store)
}

func (p Program) verifyCommand() Command {
	return Command{
		Name: "verify", Summary: "check an archive, and name the newest point that can be restored",
		Details: `It checks the points, and that all their data exists. -deep also reads that data. The exit code is 3 if the archive is
damaged, or has no complete point.`,
		Examples: []string{"backups", "backups -deep"},
		DefineFlags: func(f cli.Flags) Action {
			openStore := p.defineStoreFlags(f)
			var cfg backup.VerifyConfig
			f.BoolVar(&cfg.Deep, "deep", false, "read every byte, and check its checksum")
			return func(ctx context.Context, con *cli.Console, archive string) error {
				store, err := openStore(archive)
				if err != nil {
					return err
				}
				cfg.Progress = (&monitor{con: con}).progress
				result, err := backup.Verify(ctx, store, cfg)
				switch {
				case errors.Is(err, backup.ErrEmpty), err == nil && result.Points == 0:
					return emptyArchiveError(store)
				case ctx.Err() != nil:
					return errors.New("interrupted before the archive was checked")
				case err != nil && len(result.Damage) == 0 && !errors.Is(err, backup.ErrIncomplete):
					return Explain(err)
				}
				if err := printVerification(con, result, cfg.Deep); err != nil {
					return err
				}
				return p.verdict(ctx, store, archive, result)
			}
		},
	}
}

// verificationJSON is backup.Verification with the errors as text.
type verificationJSON struct {
	backup.Verification
	Damage []damageJSON
}

type damageJSON struct{ Object, Error string }

func printVerification(con *cli.Console, v backup.Verification, deep bool) error {
	out := verificationJSON{v, []damageJSON{}}
	for _, d := range v.Damage {
		out.Damage = append(out.Damage, damageJSON{d.Object, Explain(d.Err).Error()})
	}
	return con.PrintJSONOrTable(out, func(row func(...any)) {
		for _, d := range out.Damage[:min(len(out.Damage), maxListedDamage)] {
			row(d.Object + ": " + d.Error)
		}
		if n := len(out.Damage) - maxListedDamage; n > 0 {
			row(fmt.Sprintf("and %d more; -json lists all", n))
		}
		checked := fmt.Sprintf("checked %s with %s of data", textfmt.Plural(v.Points, "point"), textfmt.Size(v.Bytes))
		if !deep {
			checked += "; -deep also reads the data"
		}
		row(checked)
		if v.Usable.Number != 0 {
			row("the newest usable one is " + describePoint(v.Usable))
		}
	})
}

// verdict returns nil for a sound archive, and otherwise an error with the operator's choices.
func (p Program) verdict(ctx context.Context, store backup.Store, archive string, v backup.Verification) error {
	switch {
	case v.Usable.Number != 0 && len(v.Damage) == 0:
		return nil
	case isNewestUsable(v):
		return cli.ProblemFoundError(fmt.Sprintf("the damage affects only earlier points; the newest one, %d, is usable, so no restore is needed", v.Usable.Number))
	}
	if p.Source != nil {
		p.Name = "samsa" // this program cannot restore
	}
	restore := p.commandLine("restore", cli.QuoteForShell(archive))
	lines := []string{"no point is complete and intact"}
	if v.Usable.Number != 0 {
		lines = []string{
			"the newest point cannot be restored in full, which leaves two choices",
			fmt.Sprintf("%s -point %d  restores the newest usable point, which has %s", restore, v.Usable.Number, textfmt.Plural(int(v.Usable.Records), "record")),
		}
	}
	var partial strings.Builder
	partial.WriteString(restore + " -partial  restores all that is intact")
	for point, err := range backup.Points(ctx, store) { // v.Newest omits the points that follow a damaged one
		if err == nil {
			fmt.Fprintf(&partial, " of point %d, which had %s", point.Number, textfmt.Plural(int(point.Records), "record"))
		}
		if !errors.Is(err, backup.ErrDamaged) {
			break
		}
	}
	lines = append(lines, partial.String(), "to replace a lost cluster, add -adopt, and -dir for a single stopped broker")
	if len(v.Damage) > 0 {
		lines = slices.Insert(lines, 0, "if the cluster still has its data, do not restore: restart its backup, which replaces missing objects, and verify again")
	}
	return cli.ProblemFoundError(strings.Join(lines, "\n"))
}

// isNewestUsable reports whether no point, readable or not, follows the usable one.
func isNewestUsable(v backup.Verification) bool {
	return v.Usable.Number != 0 && v.Usable.Number == v.Newest.Number && !slices.ContainsFunc(v.Damage, func(d *backup.ArchiveError) bool {
		number, err := parsePointNumber(d.Object)
		return err == nil && number > v.Usable.Number
	})
}
