package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
)

// Aborted transactions file format, version 1
//
// The file "aborted" lists aborted transactions in the order of their markers. It is separate from
// the producer snapshots so that their size does not grow with the number of aborts, and exists only
// after a log's first abort. It begins with a small file (see [WriteFile]) with this payload:
//
//	count     uint64  number of earlier aborts, which have been dropped
//	crc       uint32  CRC-32C of their entries
//	complete  int64   the file is valid only for a log that starts at or above this offset
//
// Entries follow:
//
//	producer  int64
//	first     int64   offset of the transaction's first batch
//	marker    int64   offset of its marker
//
// New entries are written in place before a producer snapshot, and are synced if that is. To drop
// entries, the file is replaced atomically.
//
// The file means nothing on its own, and may end in stale or torn entries. A producer snapshot
// has the count and the checksum of all aborts below its offset, and is used only if the file
// reproduces them. Otherwise recovery replays the batches from an older snapshot, or from the start
// of the log. So a missing or corrupt file costs time, but never reveals an aborted record.
//
// Changing any of this requires a new version and a new file in testdata/golden.
const (
	abortedFileName    = "aborted"
	abortedFileMagic   = 0x53414254 // "SABT"
	abortedFileVersion = 1

	abortPositionSize     = 20 // count, crc and complete
	abortedFileHeaderSize = smallFileHeaderSize + abortPositionSize
)

func encodeAbortPosition(b []byte, p abortPosition, completeFrom Offset) []byte {
	b = binary.BigEndian.AppendUint64(b, p.count)
	b = binary.BigEndian.AppendUint32(b, p.crc)
	return binary.BigEndian.AppendUint64(b, uint64(completeFrom))
}

func decodeAbortPosition(b []byte) (p abortPosition, completeFrom Offset) {
	return abortPosition{binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[8:])}, Offset(binary.BigEndian.Uint64(b[12:]))
}

// encodeFile returns the whole file.
func (a *abortList) encodeFile() []byte {
	header := encodeSmallFile(abortedFileMagic, abortedFileVersion, encodeAbortPosition(nil, a.base, a.completeFrom))
	return encodeAborted(header, a.entries)
}

// An abortedFile is the contents of the file. The zero value stands for a missing or corrupt one.
type abortedFile struct {
	base         abortPosition
	completeFrom Offset
	entries      []byte // encoded, and not validated
}

// readAbortedFile reads the file of the log in dir. It fails only for I/O errors and [ErrNewer].
func readAbortedFile(fsys FS, dir string) (f abortedFile, err error) {
	b, err := readFilePrefix(fsys, filepath.Join(dir, abortedFileName), math.MaxInt)
	if err == nil {
		f, err = decodeAbortedFile(b)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCorrupt) {
		return abortedFile{}, nil
	}
	return f, err
}

func decodeAbortedFile(b []byte) (f abortedFile, err error) {
	n := min(len(b), abortedFileHeaderSize)
	header, err := decodeSmallFile(b[:n], abortedFileName, abortedFileMagic, abortedFileVersion)
	if err != nil {
		return f, err
	}
	if len(header) != abortPositionSize {
		return f, &CorruptError{File: abortedFileName, Offset: -1, Reason: "length"}
	}
	f.base, f.completeFrom = decodeAbortPosition(header)
	f.entries = b[n:]
	return f, nil
}

// entriesUpTo returns the encoded entries that lead to the position end, or false if the file does
// not have them.
func (f abortedFile) entriesUpTo(end abortPosition) ([]byte, bool) {
	if end.count < f.base.count || end.count-f.base.count > uint64(len(f.entries)/abortedEntrySize) {
		return nil, false
	}
	entries := f.entries[:(end.count-f.base.count)*abortedEntrySize]
	return entries, f.base.advance(entries) == end
}

// restore fills a, which comes from a snapshot and has no entries. It returns false if the file
// does not match the snapshot.
func (f abortedFile) restore(a *abortList) bool {
	if a.end.count == 0 {
		return true
	}
	entries, ok := f.entriesUpTo(a.end)
	if !ok {
		return false
	}
	n := len(entries) / abortedEntrySize
	*a = abortList{
		base: f.base, end: f.base, completeFrom: max(a.completeFrom, f.completeFrom),
		entries: make([]abortedTransaction, 0, n), saved: n,
	}
	for i := range n {
		a.add(decodeAbortedTransaction(entries[i*abortedEntrySize:]))
	}
	return true
}

// saveAborted brings the file up to date, and makes it durable if sync is true. The maintenance
// lock must be held.
func (l *Log) saveAborted(sync bool) error {
	t := l.producers
	t.mu.Lock()
	s := t.transactions
	var a abortList
	if s != nil {
		a = s.aborted
	}
	t.mu.Unlock()
	if a.end.count == 0 || a.saved > 0 && a.saved == len(a.entries) && !sync {
		return nil
	}
	path := filepath.Join(l.dir, abortedFileName)
	err := fs.ErrNotExist
	if a.saved > 0 {
		err = a.appendToFile(l.fsys, path, sync)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = replaceFile(l.fsys, path, a.encodeFile())
	}
	if err != nil {
		return l.failOnSyncError(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s.aborted.saved = len(a.entries)
	return nil
}

// appendToFile writes the entries that are not saved yet.
func (a *abortList) appendToFile(fsys FS, path string, sync bool) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	if a.saved < len(a.entries) {
		_, err = f.WriteAt(encodeAborted(nil, a.entries[a.saved:]), abortedFileHeaderSize+int64(a.saved)*abortedEntrySize)
	}
	if err == nil && sync {
		err = syncFile(f)
	}
	return errors.Join(err, f.Close())
}

// forgetAborted drops the aborted transactions whose batches are gone: those below the start of the
// log, and those below compacted, up to which a compaction pass has just completed. The maintenance
// lock must be held.
func (l *Log) forgetAborted(compacted Offset) error {
	t := l.producers
	t.mu.Lock()
	t.resolvedBelow = max(t.resolvedBelow, compacted)
	dropped := t.transactions != nil && t.transactions.aborted.dropBelow(max(t.resolvedBelow, l.Start()), l.Start())
	t.mu.Unlock()
	if !dropped {
		return nil
	}
	if err := l.saveAborted(false); errors.Is(err, ErrFailed) {
		return err
	}
	return nil // after any other error the old file is still valid
}
