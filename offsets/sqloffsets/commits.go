package sqloffsets

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/callback"
	"github.com/samsalog/samsa/internal/deploy"
)

// checkCommits fails if the group has made progress without the database, as a plain handler does,
// so that the stored offsets would repeat its work. It cannot adopt the commits by itself, because
// it does not know whether that work has reached the database.
func (o *Offsets) checkCommits(ctx context.Context, partitions []samsa.StoredPartition, rows map[rowKey]samsa.Offset) error {
	commits := callback.Commits(ctx)
	if len(commits) != len(partitions) { // the caller is not the consumer
		return nil
	}
	var errs []error
	for i, p := range partitions {
		next, stored := rows[rowKeyOf(p)]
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
		case h.ledger != nil: // its last records may be dead letters, so only warn
			end, err := h.ledger.End(ctx, o.db, p)
			if err != nil {
				return fmt.Errorf("sqloffsets: read the progress of a SQL handler: %w", err)
			}
			next = max(next, end)
		case stored && !commits[i].MayBeExternal:
			errs = append(errs, o.staleOffsetError(p, next, commits[i]))
			continue
		}
		if samsa.Offset(commits[i].Offset) > next {
			callback.Logger(ctx).Warn("committed offset ignored; the database does not have that progress",
				"topic", p.Topic, "partition", p.Partition, "committed", commits[i].Offset,
				"remedy", "if a plain handler or consumer has written to this database, "+
					"stop the group, and check for repeated or missing records")
		}
	}
	return errors.Join(errs...)
}

// isAhead reports whether a member without ExternalOffsets may have processed a record from next on.
func isAhead(c callback.Commit, next samsa.Offset) bool {
	if hasOpenRecords(c) { // it may have finished later ones
		return samsa.Offset(c.Offset) >= next
	}
	return (c.Metadata == "" || isFromHandler(c)) && samsa.Offset(c.Offset) > next
}

// isFromHandler recognizes the metadata of package service/handle/window, which is in a higher layer.
func isFromHandler(c callback.Commit) bool {
	return strings.HasPrefix(c.Metadata, "h1") || strings.HasPrefix(c.Metadata, "h2")
}

// hasOpenRecords reports whether a handler has read beyond its committed offset. That distance is
// the first uvarint of its metadata.
func hasOpenRecords(c callback.Commit) bool {
	if !isFromHandler(c) {
		return false
	}
	numbers, _ := base64.RawStdEncoding.DecodeString(c.Metadata[len("h1"):])
	return len(numbers) > 0 && numbers[0] != 0
}

func (o *Offsets) staleOffsetError(p samsa.StoredPartition, next samsa.Offset, c callback.Commit) error {
	skip := fmt.Sprintf("run `UPDATE samsa_offsets SET next = %d WHERE grp = '%s' AND topic_id = '%s' AND part = %d`",
		c.Offset, strings.ReplaceAll(o.group, "'", "''"), p.TopicID, p.Partition)
	if hasOpenRecords(c) {
		skip = "first let that handler finish its records, and stop it"
	}
	return fmt.Errorf("sqloffsets: the stored offset of %v is %d, but a handler or consumer without "+
		"ExternalOffsets has committed %d; to keep its progress, %s; to continue at the stored offset, "+
		"stop the group, and run `samsa group reset %s %[1]v -to %[2]d`", p, next, c.Offset, skip, o.group)
}
