package journal

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/vfs"
)

// A Result says what a log may have lost, apart from the entries that were restored.
type Result struct {
	End    int64   // the log must reach this offset
	Torn   bool    // an entry may be lost that was probably not committed
	Damage *Damage // committed entries may be lost
}

// Replay writes a member's intact entries to the segments of the closed log in dir, except for those
// that end at or below the offset synced. Unless sync is set, the caller must sync the segments before
// it clears the membership.
func (f FS) Replay(dir string, m Membership, synced int64, sync bool) (Result, error) {
	return f.restore(dir, m, synced, func(_ string, segment vfs.File, p patch, last bool) error {
		if _, err := segment.WriteAt(p.data, p.pos); err != nil || !last || !sync {
			return err
		}
		return syncFile(segment)
	})
}

// A patch is data that belongs at a position in a segment.
type patch struct {
	pos  int64
	data []byte
}

// maxPatchSize is the size up to which adjacent entries are merged into one patch.
const maxPatchSize = 1 << 20

// An applyFunc receives the patches of a segment in order. It must not keep their data. The last
// one may be empty.
type applyFunc func(path string, segment vfs.File, p patch, last bool) error

// restore passes the data of a member's intact entries above the offset synced to apply.
func (f FS) restore(dir string, m Membership, synced int64, apply applyFunc) (Result, error) {
	c, err := f.contentsFor(dir, m.Journal)
	if err != nil {
		return Result{}, err
	}
	r := entryReader{contents: c, Torn: c.torn, Damage: c.damage}
	defer r.close()
	entries := slices.DeleteFunc(slices.Clone(c.entries[m.Number]), func(e entry) bool { return e.End <= synced })
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].Segment == entries[0].Segment {
			n++
		}
		if err := r.restoreSegment(dir, entries[:n], apply); err != nil {
			return Result{}, err
		}
		entries = entries[n:]
	}
	return r.Result, nil
}

// An entryReader reads the data of entries, and records which are lost.
type entryReader struct {
	contents *contents
	files    [2]vfs.File
	Result
}

func (r *entryReader) close() {
	for _, f := range r.files {
		if f != nil {
			_ = f.Close()
		}
	}
}

// restoreSegment reads the entries of one segment, and passes their data to apply.
func (r *entryReader) restoreSegment(dir string, entries []entry, apply applyFunc) error {
	name := segmentFileName(entries[0].Segment)
	path := filepath.Join(dir, name)
	segment, err := r.contents.fsys.Open(path)
	if d, ok := errors.AsType[*Damage](asDamage(err, name)); ok {
		r.Damage = cmp.Or(r.Damage, d)
		for _, e := range entries {
			r.End = max(r.End, e.End)
		}
		return nil
	}
	if err != nil {
		return err
	}
	defer segment.Close()
	var p patch
	for _, e := range entries {
		if len(p.data) > 0 && (e.Pos != p.pos+int64(len(p.data)) || len(p.data) >= maxPatchSize) {
			if err := apply(path, segment, p, false); err != nil {
				return err
			}
			p.data = p.data[:0]
		}
		n := len(p.data)
		grown := slices.Grow(p.data, e.Size)[:n+e.Size]
		intact, err := r.readJournal(e, grown[n:])
		if !intact && err == nil {
			intact, err = readIntact(segment, e.Pos, grown[n:], e.crc) // the segment often has the data too
		}
		switch {
		case err != nil:
			return err
		case intact:
			p, r.End = patch{e.Pos - int64(n), grown}, max(r.End, e.End)
		case e.mayBeTorn:
			r.Torn = true
		default:
			r.Damage = cmp.Or(r.Damage, &Damage{File: generationFileName(r.contents.id, e.generation), At: e.dataPos, Reason: "a committed entry is corrupt"})
		}
	}
	return apply(path, segment, p, true)
}

// readJournal reads the data of e into b, and reports whether it is intact.
func (r *entryReader) readJournal(e entry, b []byte) (intact bool, err error) {
	f := &r.files[e.generation%2]
	if *f == nil {
		if *f, err = r.contents.fsys.Open(filepath.Join(r.contents.dir, generationFileName(r.contents.id, e.generation))); err != nil {
			*f = nil
			return false, ignoreLostData(err)
		}
	}
	return readIntact(*f, e.dataPos, b, e.crc)
}

func readIntact(f vfs.File, pos int64, b []byte, crc uint32) (intact bool, err error) {
	n, err := f.ReadAt(b, pos)
	if n == len(b) {
		return checksum(b) == crc, nil
	}
	return false, ignoreLostData(err)
}

// ignoreLostData returns nil if err means that the data does not exist or cannot be read any more.
func ignoreLostData(err error) error {
	if errors.Is(err, io.EOF) || vfs.Unreadable(err) {
		return nil
	}
	return ignoreNotExist(err)
}
