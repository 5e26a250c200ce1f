package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
)

func (p Program) restoreCommand() Command {
	return Command{
		Name: "restore", Summary: "restore topics and groups into a cluster, or into an empty data directory",
		Details: `The default is the newest complete point. No topic is overwritten, and all data is checked before anything changes. Stop
the application first. After an interrupt, repeat the command to continue. With -dir, give -adopt so that the restored
broker takes the archive over, or -adopt=false to only try a restore. With -topics or -rename, the latter is the default.

-dir is created if necessary. To restore another point after an interrupt, move that directory aside. -at 08:00 means
its last occurrence, and "yesterday 17:30" works too. -new-ids prints the SQL that moves the rows of sqloffsets, or
copies them for a renamed topic.`,
		Examples: []string{
			"backups -dir data -adopt", "backups -dir drill -at 2h -adopt=false", "backups -addr a:7070 -point 12 -adopt",
			"backups -topics orders -rename orders=orders-old -new-ids",
		},
		DefineFlags: func(f cli.Flags) Action {
			r := &restore{openStore: p.defineStoreFlags(f), cluster: p.defineClusterOrDirFlags(f)}
			r.defineFlags(f)
			return r.run
		},
	}
}

// A restore is one run of the command restore.
type restore struct {
	openStore  func(archive string) (backup.Store, error)
	cluster    *target
	cfg        backup.RestoreConfig
	adoptGiven bool // the command line has -adopt or -adopt=false
}

func (r *restore) defineFlags(f cli.Flags) {
	r.cluster.defineCreateFlags(f)
	f.Func("point", "`number` of the point to restore", func(text string) (err error) {
		r.cfg.Point, err = parsePointNumber(text)
		return err
	})
	f.Func("at", "restore the newest complete point up to this `time`: how long ago, such as 2h, or 08:00, or 2026-01-31 08:00", func(text string) (err error) {
		r.cfg.At, err = parsePastTime(text, time.Now())
		return err
	})
	defineTopicsFlag(f, "restore", &r.cfg.Topics)
	r.cfg.Rename = make(map[string]string)
	f.Func("rename", "new names for topics, as a `list` such as orders=orders-old", func(text string) error { return addRenames(r.cfg.Rename, text) })
	f.Func("gap", "`number` of offsets to leave out, so that those of lost records are not used again; none if nothing was lost (default 1000000000)", func(text string) (err error) {
		r.cfg.Gap, err = parseGap(text)
		return err
	})
	f.BoolVar(&r.cfg.NewIDs, "new-ids", false, "give a topic a new ID if this cluster has used its ID before")
	f.BoolVar(&r.cfg.Partial, "partial", false, "accept the loss of records: use a partial point, and skip damaged objects")
	f.BoolFunc("adopt", "let this cluster take the archive over, which stops any other cluster's backup to it (a whole restore with -dir asks, and without a terminal needs -adopt or -adopt=false)", func(text string) (err error) {
		r.adoptGiven = true
		if r.cfg.Adopt, err = strconv.ParseBool(text); err != nil {
			return errors.New("give true or false")
		}
		return nil
	})
}

func (r *restore) run(ctx context.Context, con *cli.Console, archive string) error {
	if r.cfg.Point != 0 && !r.cfg.At.IsZero() {
		return cli.UsageError("-point and -at both choose the point; give one of them")
	}
	if err := r.cluster.validate(archive); err != nil {
		return err
	}
	store, err := r.openStore(archive)
	if err != nil {
		return err
	}
	// Before a mistyped name costs a question and a directory.
	if err := requirePoints(ctx, store); ctx.Err() != nil {
		return errInterrupted
	} else if err != nil {
		return err
	}
	if r.cluster.dir != "" && !r.adoptGiven && len(r.cfg.Topics)+len(r.cfg.Rename) == 0 {
		if err := r.confirmAdoption(ctx, con, store); err != nil {
			return err
		}
		r.cfg.Adopt = true
	}
	m := &monitor{con: con}
	r.cfg.Progress = m.progress
	var report backup.Report
	err = r.cluster.withClient(ctx, con, func(client *samsa.Client) error {
		return m.watch(ctx, r.cluster.timeout, "repeat the command to continue the restore", func(ctx context.Context) (err error) {
			report, err = backup.Restore(ctx, client, store, r.cfg)
			return err
		})
	})
	if errors.Is(err, samsa.ErrTopicExists) && r.cluster.dir != "" {
		return fmt.Errorf("%w\nto start over with the archive's topics and their IDs, move %s aside and repeat the command", err, r.cluster.dir)
	} else if err != nil {
		return err
	}
	return r.printReport(con, report)
}

// confirmAdoption asks whether the restored broker takes the archive over. A script must say so itself,
// because a drill that adopted the archive would stop the backup of the real broker.
func (r *restore) confirmAdoption(ctx context.Context, con *cli.Console, store backup.Store) error {
	effect := fmt.Sprintf("%s takes over %s, and any other broker's backup to it stops", r.cluster.dir, store)
	if !con.Interactive {
		return cli.UsageError("without a terminal, give -adopt or -adopt=false\n-adopt replaces a lost broker: " + effect +
			"\n-adopt=false only tries the restore, and leaves the archive unchanged")
	}
	return con.Ask(ctx, effect+". To only try a restore, give -adopt=false. Go on")
}

// requirePoints returns an error if the archive is empty or cannot be reached.
func requirePoints(ctx context.Context, store backup.Store) error {
	for _, err := range backup.Points(ctx, store) {
		if errors.Is(err, backup.ErrDamaged) {
			return nil
		}
		return Explain(err)
	}
	return emptyArchiveError(store)
}

// reportJSON is the JSON output of restore.
type reportJSON struct {
	backup.Report
	SQL []string `json:",omitempty"` // the statements for the table of package sqloffsets
}

func (r *restore) printReport(con *cli.Console, report backup.Report) error {
	out := reportJSON{report, offsetsStatements(report.Topics)}
	err := con.PrintJSONOrTable(out, func(row func(...any)) {
		row("TOPIC", "RECORDS", "SIZE", "NOTE")
		for _, t := range report.Topics {
			row(t.Name, t.Records, textfmt.Size(t.Bytes), describeChanges(t))
		}
		row()
		row(fmt.Sprintf("Restored %s and %s from %s.", textfmt.Plural(len(report.Topics), "topic"), textfmt.Plural(len(report.Groups), "group"), describePoint(report.Point)))
		if report.ACLs {
			row("The ACLs, the super users and their enforcement are those of the archive.")
		}
		if r.cfg.Adopt {
			row("This cluster now owns the archive, and its backup continues there.")
		} else if len(out.SQL) == 0 {
			row("The archive is unchanged. Unless this cluster owns it, back up to another one.")
		}
		if len(out.SQL) > 0 {
			row("If consumers keep their offsets with sqloffsets, run this in their database before they start. Otherwise they process each record again.")
			row()
			for _, statement := range out.SQL {
				row(statement)
			}
			if slices.ContainsFunc(report.Topics, func(t backup.RestoredTopic) bool { return t.ID != t.ArchivedID && t.Name == t.ArchivedName }) {
				row()
				row("If handlers use sqlservice, also run each UPDATE on the tables samsa_applied and samsa_applied_outbox.")
			}
		}
	})
	if report.Point.Partial {
		con.Warn("point %d is partial, so it may lack records that the cluster had at its time", report.Point.Number)
	}
	for _, lost := range report.Lost {
		con.Warn("%s/%d has lost the offsets from %d up to %d", lost.Topic, lost.Partition, lost.From, lost.To)
	}
	return err
}

func describeChanges(t backup.RestoredTopic) string {
	var changes []string
	if t.Name != t.ArchivedName {
		changes = append(changes, "was "+t.ArchivedName)
	}
	if t.ID != t.ArchivedID {
		changes = append(changes, "new ID")
	}
	if len(changes) == 0 {
		return "-"
	}
	return strings.Join(changes, ", ")
}

// offsetsStatements omits the topics that Samsa creates, whose offsets are never in a database.
func offsetsStatements(restored []backup.RestoredTopic) (statements []string) {
	names := make(map[string]bool)
	for _, t := range restored {
		names[t.ArchivedName] = true
	}
	for _, t := range restored {
		_, role := topics.Classify(samsa.TopicConfig{Name: t.ArchivedName}, func(name string) bool { return names[name] })
		if t.ID != t.ArchivedID && role == topics.Application {
			statements = append(statements, offsetsStatement(t))
		}
	}
	return statements
}

// offsetsStatement returns the SQL that gives a topic with a new ID the rows of its old one. The rows of a
// renamed topic are copied, because the original may still be in use. Names and IDs need no escaping.
func offsetsStatement(t backup.RestoredTopic) string {
	if t.Name == t.ArchivedName {
		return fmt.Sprintf("UPDATE samsa_offsets SET topic_id = '%s' WHERE topic_id = '%s';", t.ID, t.ArchivedID)
	}
	return fmt.Sprintf("INSERT INTO samsa_offsets (grp, topic, topic_id, part, next) SELECT grp, '%s', '%s', part, next FROM samsa_offsets WHERE topic_id = '%s';",
		t.Name, t.ID, t.ArchivedID)
}
