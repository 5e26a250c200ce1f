package journal

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/vfs"
)

// Replay replays the log in dir from the journal in its parent directory; see [Contents.Replay].
func Replay(fsys vfs.FS, dir string) error {
	if names, err := fsys.ReadDir(dir); !Involves(names) {
		return err
	}
	c, err := readParent(fsys, dir)
	if err != nil {
		return err
	}
	return c.Replay(dir)
}

// Replay writes the entries of the log in dir to its segments, syncs them, and removes its marker.
// It does nothing if the log has no marker. The log must not be open.
//
// If committed entries may be missing, Replay writes the others, leaves the marker and returns a
// [*Damage].
func (c *Contents) Replay(dir string) error {
	names, err := c.fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	if slices.Contains(names, removedMarkerName) || slices.Contains(names, LossMarkerFile) { // a marker's rename may be unsynced
		if err := finishMarkerRemoval(c.fsys, dir); err != nil {
			return err
		}
	}
	m, found := findMarker(names)
	if !found {
		return nil
	}
	v, err := c.restore(dir, m, func(_ string, segment vfs.File, p patch) error {
		_, err := segment.WriteAt(p.data, p.pos)
		return err
	}, syncFile)
	switch {
	case err != nil:
		return err
	case v.damage != nil:
		return v.damage
	case v.torn:
		return m.replaceWithLossMarker(c.fsys, dir)
	}
	return m.remove(c.fsys, dir)
}

// Abandon gives up the entries that [Replay] could not restore to the log in dir, which then reports
// a loss of records.
func Abandon(fsys vfs.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if m, found := findMarker(names); found {
		return m.replaceWithLossMarker(fsys, dir)
	}
	return err
}

// A verdict says what a log may have lost.
type verdict struct {
	damage *Damage // committed entries
	torn   bool    // an entry that was probably not committed
}

// A patch is data that belongs at a position in a segment.
type patch struct {
	pos  int64
	data []byte
}

// maxPatchSize is the size up to which adjacent entries are merged into one patch.
const maxPatchSize = 1 << 20

// restore calls apply with the data of every intact entry of a log, and finish after the last call
// for each segment. apply must not keep the data.
func (c *Contents) restore(dir string, m marker, apply func(path string, segment vfs.File, p patch) error, finish func(vfs.File) error) (verdict, error) {
	if m.id != c.id {
		return verdict{damage: cmp.Or(c.damage, &Damage{File: stateFileName, Reason: "the log's journal is missing"})}, nil
	}
	r := entryReader{contents: c, verdict: verdict{c.damage, c.torn}}
	defer r.close()
	for entries := c.entries[m.member]; len(entries) > 0; {
		n := 1
		for n < len(entries) && entries[n].Segment == entries[0].Segment {
			n++
		}
		name := segmentFileName(entries[0].Segment)
		path := filepath.Join(dir, name)
		segment, err := c.fsys.Open(path)
		if err == nil {
			if err = r.readPatches(segment, entries[:n], func(p patch) error { return apply(path, segment, p) }); err == nil {
				err = finish(segment)
			}
			err = errors.Join(err, segment.Close())
		} else if d, ok := errors.AsType[*Damage](asDamage(err, name)); ok {
			r.damage, err = cmp.Or(r.damage, d), nil
		}
		if err != nil {
			return r.verdict, err
		}
		entries = entries[n:]
	}
	return r.verdict, nil
}

// An entryReader reads the data of entries, and records which are lost.
type entryReader struct {
	contents *Contents
	files    [2]vfs.File
	verdict
}

func (r *entryReader) close() {
	for _, f := range r.files {
		if f != nil {
			_ = f.Close()
		}
	}
}

// readPatches reads the entries of one segment, and passes their data to apply.
func (r *entryReader) readPatches(segment vfs.File, entries []entry, apply func(patch) error) error {
	var p patch
	for _, e := range entries {
		if len(p.data) > 0 && (e.Pos != p.pos+int64(len(p.data)) || len(p.data) >= maxPatchSize) {
			if err := apply(p); err != nil {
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
			p = patch{e.Pos - int64(n), grown}
		case e.mayBeTorn:
			r.torn = true
		default:
			r.damage = cmp.Or(r.damage, &Damage{File: generationFileName(e.generation), At: e.dataPos, Reason: "a committed entry is corrupt"})
		}
	}
	if len(p.data) == 0 {
		return nil
	}
	return apply(p)
}

// readJournal reads the data of e into b, and reports whether it is intact.
func (r *entryReader) readJournal(e entry, b []byte) (intact bool, err error) {
	f := &r.files[e.generation%2]
	if *f == nil {
		if *f, err = r.contents.fsys.Open(filepath.Join(r.contents.dir, generationFileName(e.generation))); err != nil {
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
