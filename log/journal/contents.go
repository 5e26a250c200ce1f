package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log/vfs"
)

// A Damage says why committed entries may be missing. It matches [vfs.ErrCorrupt].
type Damage struct {
	File   string // base name of one of the journal's files, or of a segment
	At     int64
	Reason string
}

func (d *Damage) Error() string { return fmt.Sprintf("%s at byte %d: %s", d.File, d.At, d.Reason) }

// Is makes errors.Is(d, vfs.ErrCorrupt) true.
func (d *Damage) Is(target error) bool { return target == vfs.ErrCorrupt }

// asDamage converts an error that means that the named file is lost. It returns others unchanged.
func asDamage(err error, file string) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &Damage{File: file, Reason: "missing"}
	case vfs.Unreadable(err):
		return &Damage{File: file, Reason: err.Error()}
	}
	return err
}

// contents is an index of the journal that a process has left in a directory. It is immutable, and
// holds no open files.
type contents struct {
	fsys vfs.FS
	dir  string
	id   uint64

	entries map[uint64][]entry // by member number; oldest first, unless the state file is lost
	damage  *Damage            // any member may have lost committed entries
	torn    bool               // any member may have had an entry in a torn last frame
}

// readContents indexes a journal. A missing or damaged one is not an error here, but for each log
// that depends on it.
func readContents(fsys vfs.FS, dir string, id uint64) (*contents, error) {
	// The journal of a running broker may change during a scan, which then seems to find damage.
	// Real damage is found twice.
	var previous *Damage
	for attempts := 5; ; attempts-- {
		c := &contents{fsys: fsys, dir: dir, id: id, entries: make(map[uint64][]entry)}
		if err := c.read(); err != nil {
			return nil, fmt.Errorf("read %s: %w", filepath.Join(dir, stateFileName(id)), err)
		}
		if c.damage == nil || previous != nil && *previous == *c.damage || attempts == 1 {
			return c, nil
		}
		previous = c.damage
	}
}

// recordDamage records err and returns nil if it is a [*Damage]. It returns other errors unchanged.
func (c *contents) recordDamage(err error) error {
	if d, ok := errors.AsType[*Damage](err); ok {
		c.damage = cmp.Or(c.damage, d)
		return nil
	}
	return err
}

func (c *contents) recordInvalidFrame(generation uint64, pos int64) {
	c.damage = cmp.Or(c.damage, &Damage{File: generationFileName(c.id, generation), At: pos, Reason: "a committed frame is missing or invalid"})
}

func (c *contents) read() error {
	s, err := readState(c.fsys, c.dir, c.id)
	if err != nil {
		if err := c.recordDamage(err); err != nil {
			return err
		}
		return c.salvage()
	}
	scans := make([]generationScan, s.last-s.first+1)
	for i := range scans {
		if scans[i], err = c.scanGeneration(s.first + uint64(i)); err != nil {
			return err
		}
		if scans[i].end < s.committed[i] {
			c.recordInvalidFrame(s.first+uint64(i), scans[i].end)
		}
	}
	// The next generation is listed, and is empty, before commits move to it.
	newest := len(scans) - 1
	if g := scans[newest]; newest > 0 && g.end == 0 && g.hasEndMark {
		newest--
	} else if newest > 0 && !scans[0].hasEndMark {
		c.recordInvalidFrame(s.first, scans[0].end)
	}
	g := scans[newest]
	c.torn = !g.hasEndMark
	if committed := g.nextFrameBegun || g.end <= s.committed[newest]; !committed {
		for i := g.lastFrame; i < len(g.entries); i++ {
			g.entries[i].mayBeTorn = true
		}
	}
	c.addEntries(scans)
	return nil
}

func (c *contents) addEntries(scans []generationScan) {
	for _, g := range scans {
		for _, e := range g.entries {
			c.entries[e.member] = append(c.entries[e.member], e)
		}
	}
}

func (c *contents) scanGeneration(generation uint64) (generationScan, error) {
	name := generationFileName(c.id, generation)
	f, err := c.fsys.Open(filepath.Join(c.dir, name))
	if err != nil {
		return generationScan{}, c.recordDamage(asDamage(err, name))
	}
	defer f.Close()
	g, err := (&scanner{file: f, id: c.id, generation: generation}).scan()
	if size, err := f.Size(); err == nil && size < headerSize { // an end mark is synced before the generation is listed
		c.recordInvalidFrame(generation, 0)
	}
	if g.gapAt >= 0 {
		c.recordInvalidFrame(generation, g.gapAt)
	}
	return g, c.recordDamage(asDamage(err, name))
}

// salvage indexes the generations that the two files begin with, if the state file is lost.
func (c *contents) salvage() error {
	scans := make([]generationScan, 2)
	for parity := range uint64(2) {
		f, err := c.fsys.Open(filepath.Join(c.dir, generationFileName(c.id, parity)))
		if err != nil {
			if err := ignoreLostData(err); err != nil {
				return err
			}
			continue
		}
		b := make([]byte, headerSize)
		_, err = f.ReadAt(b, 0)
		_ = f.Close()
		if err := ignoreLostData(err); err != nil { // a lost header is invalid
			return err
		}
		if h, ok := parseHeader(b); ok && h.generation%2 == parity {
			if scans[parity], err = c.scanGeneration(h.generation); err != nil {
				return err
			}
		}
	}
	c.addEntries(scans)
	return nil
}
