package backupstatus

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
)

// A broker that has received reports keeps its table in this file, in the format of log.WriteFile:
//
//	backup-status   version 1: the number of entries as a uvarint, and for each, from the least to
//	                the most recently reported: the archive's name; forgotten and complete, a byte
//	                each; reportedAt, currentAt and failedAt in Unix milliseconds, maxAge in
//	                nanoseconds and the point, each an int64; and the last error. A string is a
//	                uvarint length and bytes.
//
// The file may lag, be missing or be damaged.
const (
	statusFile  = "backup-status"
	fileMagic   = 0x5342414B // "SBAK"
	fileVersion = 1

	minEntrySize = 1 + 2 + 5*8 + 1
)

func (t *table) encode() []byte {
	w := wire.NewWriter(nil)
	w.Count(len(*t))
	for _, e := range *t {
		w.String(e.archive)
		w.Bool(e.forgotten)
		w.Bool(e.complete)
		w.Int64(e.reportedAt.UnixMilli())
		w.Int64(e.currentAt.UnixMilli())
		w.Int64(e.failedAt.UnixMilli())
		w.Int64(int64(e.maxAge))
		w.Int64(int64(e.point))
		w.String(e.failure)
	}
	return w.Bytes()
}

// decodeTable reads a file's payload. It lowers times after now, which would otherwise take
// precedence over all reports until a clock that was set back had caught up.
func decodeTable(payload []byte, now time.Time) (table, error) {
	r := wire.NewReader(payload)
	readTime := func() time.Time { return time.UnixMilli(min(r.Int64(), now.UnixMilli())) }
	t := wire.List(r, int(classes)*maxEntriesPerClass, minEntrySize, func() entry {
		return entry{
			archive: r.String(protocol.MaxArchiveName), forgotten: r.Bool(), complete: r.Bool(),
			reportedAt: readTime(), currentAt: readTime(), failedAt: readTime(),
			maxAge: time.Duration(r.Int64()), point: uint64(r.Int64()), failure: r.String(protocol.MaxBackupError),
		}
	})
	if err := r.Done(); err != nil {
		return nil, err
	}
	return t, nil
}
