package scheduler

import (
	"context"
	"encoding/binary"
	"hash/fnv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// The functions in this file find the next command in a log whose offsets have changed their meaning.

// fingerprintOf identifies a command in any copy of its log. Its key is random.
func fingerprintOf(rec *log.Record) int64 {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(rec.Timestamp)))
	_, _ = h.Write(rec.Key)
	return int64(h.Sum64())
}

func isTakeoverMark(rec *log.Record) bool { return rec.Value == nil && string(rec.Key) == takeoverKey }

func (o *owner) commandReader() *logread.Reader {
	return &logread.Reader{Router: o.router, Topic: o.commands, ID: partition.ID{Topic: o.ids.commands}}
}

// adoptCommandLog moves the cursor to a command topic that is new, restored or copied. It continues after
// the last applied command if the log has that, because the group's commit may have expired or be older
// than the table.
func (o *owner) adoptCommandLog(ctx context.Context, committed samsa.Offset) error {
	_, info, err := o.router.LeaderInfo(ctx, o.commands, 0)
	if err != nil {
		return err
	}
	o.cursor = jobtable.Cursor{Topic: o.ids.commands, Next: max(committed, 0), Epoch: info.Epoch, Last: o.cursor.Last}
	if o.cursor.Last == 0 {
		return nil
	}
	end, err := o.markEnd(ctx, o.commands)
	if err != nil {
		return err
	}
	reader := o.commandReader()
	return reader.Scan(ctx, info.Start, end, func(rec *log.Record) {
		if o.cursor.Epoch = max(o.cursor.Epoch, reader.Epoch); fingerprintOf(rec) == o.cursor.Last {
			o.cursor.Next = rec.Offset + 1
		}
	})
}

// rewindIfTruncated moves the cursor back if the log has lost applied commands, as in an unclean election.
// New commands may have their offsets by now, but have a later leader epoch.
func (o *owner) rewindIfTruncated(ctx context.Context, info partition.InfoResponse) (err error) {
	end := o.cursor.Next
	if info.End < end {
		if end, err = o.markEnd(ctx, o.commands); err != nil {
			return err
		}
	} else if info.Epoch <= o.cursor.Epoch {
		return nil
	}
	end = min(end, o.cursor.Next)
	reader, next, last := o.commandReader(), end, int64(0)
	err = reader.Scan(ctx, info.Start, end, func(rec *log.Record) {
		switch fingerprint := fingerprintOf(rec); {
		case fingerprint == o.cursor.Last: // the log is whole up to here, whatever its epochs are
			next, last = end, fingerprint
		case isTakeoverMark(rec):
		case reader.Epoch > o.cursor.Epoch:
			next = min(next, rec.Offset)
		default:
			last = fingerprint
		}
	})
	if err != nil {
		return err
	}
	if next < o.cursor.Next {
		o.logger.Error("job commands lost", "from", next, "to", o.cursor.Next)
		o.cursor.Next, o.cursor.Last, o.mustCommit, o.trimmer = next, last, true, trimmer{}
		o.barrier, o.expiry = nil, nil
	}
	o.cursor.Epoch = max(o.cursor.Epoch, info.Epoch)
	return nil
}
