package log

import (
	"errors"
	"fmt"
	"path/filepath"
)

// truncatedSuffix is that of the files that [Log.SaveTail] writes.
const truncatedSuffix = ".truncated"

// SaveTail durably copies the batch that holds from, and all later ones, into a file in the log's
// directory, and returns its path. Call it before a [Log.Truncate] or [Log.Reset] that removes
// records which someone may want back. It must not overlap those calls, or an append.
//
// The file is named "<from>-<end>-<last epoch>.truncated" and has the format of a segment. The log
// never reads or removes it. If a batch is damaged, the file ends before it.
func (l *Log) SaveTail(from Offset) (string, error) {
	if l.view {
		return "", ErrReadOnly
	}
	path := filepath.Join(l.dir, fmt.Sprintf("%020d-%020d-%d%s", from, l.End(), l.LastEpoch(), truncatedSuffix))
	temp := filepath.Join(l.dir, "tail"+tempSuffix)
	f, err := l.fsys.Create(temp)
	if err != nil {
		return "", err
	}
	if err = errors.Join(l.copyTail(f, from), f.Close()); err == nil {
		err = l.fsys.Rename(temp, path)
	}
	if err != nil {
		return "", errors.Join(err, l.fsys.Remove(temp))
	}
	return path, SyncDir(l.fsys, l.dir)
}

func (l *Log) copyTail(f File, from Offset) error {
	buf := make([]byte, scanStep)
	for pos := int64(0); ; {
		data, err := l.ReadInto(buf, max(from, l.Start()), l.End())
		if errors.Is(err, ErrCorrupt) || err == nil && len(data) == 0 {
			return syncFile(f)
		}
		if err == nil {
			err = l.cfg.Space.take(len(data))
		}
		if err == nil {
			_, err = f.WriteAt(data, pos)
		}
		pos += int64(len(data))
		for err == nil && len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err == nil {
				from = b.Next()
			}
		}
		if err != nil {
			return err
		}
	}
}
