package sqloffsets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// checkCommits fails if the group has made progress without the database, as a plain handler or
// consumer does, so that the loop would repeat its work. It cannot adopt the commits by itself,
// because it does not know whether that work has reached the database.
func (o *Offsets) checkCommits(ctx context.Context, partitions []samsa.StoredPartition, rows map[rowKey]samsa.Offset) error {
	commits := callback.Commits(ctx)
	if len(commits) != len(partitions) { // the caller is not the consumer
		return nil
	}
	var errs []error
	for i, p := range partitions {
		o.passed.Delete(p)
		next, stored := rows[rowKeyOf(p)]
		o.withoutEpoch.Delete(p)
		if !stored && commits[i].WithoutEpoch > 0 {
			o.withoutEpoch.Store(p, commits[i].WithoutEpoch)
		}
		if deploy.IsRetired(commits[i].Metadata) {
			return fmt.Errorf("sqloffsets: process %q has taken over the progress in %v, so the stored offsets would repeat its records; "+
				"first deploy a plain handler with that name, which takes the progress back, or reset the group to discard it", o.group, p)
		}
		if !isAhead(commits[i], next) {
			continue
		}
		h, err := o.findHandler(ctx)
		if err != nil {
			return fmt.Errorf("sqloffsets: read the progress of a SQL handler: %w", err)
		}
		switch {
		case h.ledger != nil: // only the records themselves show whether the ledger lacks any
			o.passed.Store(p, passedOffset{samsa.Offset(commits[i].Offset), callback.Logger(ctx)})
		case !stored:
			errs = append(errs, o.missingOffsetError(p, commits[i]))
		default:
			errs = append(errs, o.staleOffsetError(p, next, commits[i]))
		}
	}
	return errors.Join(errs...)
}

// checkFirstOffset fails if a new row would repeat the records before a commit that may be a reset.
// Only the first offset shows whether that commit is at the start of the partition.
func (o *Offsets) checkFirstOffset(p samsa.StoredPartition, first samsa.Offset) error {
	value, _ := o.withoutEpoch.LoadAndDelete(p)
	if committed, _ := value.(int64); samsa.Offset(committed) > first {
		return o.missingOffsetError(p, callback.Commit{Offset: committed})
	}
	return nil
}

// A passedOffset is the commit that the loop has found in a group with a SQL handler's ledger.
type passedOffset struct {
	offset samsa.Offset
	logger *slog.Logger
}

func (o *Offsets) passedIn(p samsa.StoredPartition) passedOffset {
	value, _ := o.passed.Load(p)
	passed, _ := value.(passedOffset)
	return passed
}

// handlerStart returns the offset at which a SQL handler has begun in a partition, or 0. The group has
// finished the earlier records without the ledger, so a loop without a row must not repeat them.
func (o *Offsets) handlerStart(ctx context.Context, p samsa.StoredPartition) (samsa.Offset, error) {
	passed := o.passedIn(p).offset
	if passed == 0 {
		return 0, nil
	}
	h, err := o.findHandler(ctx)
	if err != nil || h.ledger == nil {
		return 0, err
	}
	start, err := h.ledger.Start(ctx, p)
	return min(start, passed), err
}

// warnOfPassedRecords logs each partition's first record that the loop applies although a handler has
// passed it. The ledger does not say whether that is a dead letter or a repeat.
func (o *Offsets) warnOfPassedRecords(unapplied []samsa.Record) {
	for i := range unapplied {
		p := unapplied[i].StoredPartition()
		if passed := o.passedIn(p); unapplied[i].Offset < passed.offset {
			o.passed.Delete(p)
			passed.logger.Warn("loop processes records that its group has passed without a SQL transaction",
				"topic", p.Topic, "partition", p.Partition, "first_offset", unapplied[i].Offset, "committed", passed.offset,
				"remedy", "none for dead letters or a restored database; if a plain handler has handled them, "+
					"or they were skipped on purpose, stop the group, undo their effects, and raise the offset in samsa_offsets")
		}
	}
}

// isAhead reports whether a member without ExternalOffsets may have processed a record from next on.
func isAhead(c callback.Commit, next samsa.Offset) bool {
	if handlercommit.HasReadAhead(c.Metadata) { // it may have finished later ones
		return samsa.Offset(c.Offset) >= next
	}
	return (c.Metadata == "" || handlercommit.HasPrefix(c.Metadata)) && samsa.Offset(c.Offset) > next
}

func (o *Offsets) staleOffsetError(p samsa.StoredPartition, next samsa.Offset, c callback.Commit) error {
	update := fmt.Sprintf("UPDATE samsa_offsets SET next = %d WHERE grp = %s AND topic_id = %s AND part = %d",
		c.Offset, quoteSQL(o.group), quoteSQL(p.TopicID), p.Partition)
	return fmt.Errorf("sqloffsets: the stored offset of %v is %d, but a handler or consumer without "+
		"ExternalOffsets has committed %d; to keep its progress, %s; to continue at the stored offset, "+
		"stop the group, and run `samsa group reset %s %[1]v -to %[2]d`", p, next, c.Offset, keepRemedy(c, "run `"+update+"`"), o.group)
}

func (o *Offsets) missingOffsetError(p samsa.StoredPartition, c callback.Commit) error {
	insert := fmt.Sprintf("INSERT INTO samsa_offsets (grp, topic, topic_id, part, next) VALUES (%s, %s, %s, %d, %d)",
		quoteSQL(o.group), quoteSQL(p.Topic), quoteSQL(p.TopicID), p.Partition, c.Offset)
	return fmt.Errorf("sqloffsets: %v has no stored offset, but its group has committed %d without "+
		"ExternalOffsets; to keep that progress, %s; to apply all records again, "+
		"stop the group, run `samsa group reset %s %[1]v -to start`, and use StartEarliest", p, c.Offset, keepRemedy(c, "run `"+insert+"`, or pass it to Offsets.Begin"), o.group)
}

// keepRemedy says how to keep the progress of a commit, given the way to store its offset.
func keepRemedy(c callback.Commit, store string) string {
	if handlercommit.HasReadAhead(c.Metadata) {
		return "first let that handler finish its records, and stop it"
	}
	return store
}

func quoteSQL(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
