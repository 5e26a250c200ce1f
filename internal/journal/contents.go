package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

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

// Contents is an index of the journal that a process has left in a directory. It is safe for
// concurrent use, and holds no open files.
type Contents struct {
	fsys vfs.FS
	dir  string

	id      uint64
	entries map[uint64][]entry // by member number, oldest first
	damage  *Damage            // any member may have lost committed entries
	torn    bool               // any member may have had an entry in a torn last frame
}

// Read indexes the journal in dir. A missing or damaged journal is not an error here, but for each
// log that depends on it.
func Read(fsys vfs.FS, dir string) (*Contents, error) {
	// The journal of a running broker may change during a scan, which then seems to find damage.
	// Real damage is found twice.
	var previous *Damage
	for attempts := 5; ; attempts-- {
		c := &Contents{fsys: fsys, dir: dir, entries: make(map[uint64][]entry)}
		if err := c.read(); err != nil {
			return nil, fmt.Errorf("read the journal in %s: %w", dir, err)
		}
		if c.damage == nil || previous != nil && *previous == *c.damage || attempts == 1 {
			return c, nil
		}
		previous = c.damage
	}
}

// recordDamage records err and returns nil if it is a [*Damage]. It returns other errors unchanged.
func (c *Contents) recordDamage(err error) error {
	if d, ok := errors.AsType[*Damage](err); ok {
		c.damage = cmp.Or(c.damage, d)
		return nil
	}
	return err
}

func (c *Contents) read() error {
	s, err := readState(c.fsys, c.dir)
	if err != nil {
		if err := c.recordDamage(err); err != nil {
			return err
		}
		return c.salvage()
	}
	c.id = s.id
	scans := make([]generationScan, s.last-s.first+1)
	for i := range scans {
		if scans[i], err = c.scanGeneration(s.first + uint64(i)); err != nil {
			return err
		}
	}
	if scans[0].end < s.committed {
		c.recordInvalidFrame(s.first, scans[0].end)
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
	if committed := g.endMarkLater || newest == 0 && g.end <= s.committed; !committed {
		for i := g.lastFrame; i < len(g.entries); i++ {
			g.entries[i].mayBeTorn = true
		}
	}
	for _, g := range scans {
		c.addEntries(g.entries)
	}
	return nil
}

func (c *Contents) recordInvalidFrame(generation uint64, pos int64) {
	c.damage = cmp.Or(c.damage, &Damage{File: generationFileName(generation), At: pos, Reason: "a committed frame is missing or invalid"})
}

func (c *Contents) addEntries(entries []entry) {
	for _, e := range entries {
		c.entries[e.member] = append(c.entries[e.member], e)
	}
}

func (c *Contents) scanGeneration(generation uint64) (generationScan, error) {
	name := generationFileName(generation)
	f, err := c.fsys.Open(filepath.Join(c.dir, name))
	if err != nil {
		return generationScan{}, c.recordDamage(asDamage(err, name))
	}
	defer f.Close()
	g, err := (&scanner{file: f, id: c.id, generation: generation}).scan()
	if g.gapAt >= 0 {
		c.recordInvalidFrame(generation, g.gapAt)
	}
	return g, c.recordDamage(asDamage(err, name))
}

// salvage indexes the generations that the two files begin with, if the state file is lost.
func (c *Contents) salvage() error {
	for parity := range uint64(2) {
		f, err := c.fsys.Open(filepath.Join(c.dir, generationFileName(parity)))
		if err != nil {
			if err := c.recordDamage(asDamage(err, generationFileName(parity))); err != nil {
				return err
			}
			continue
		}
		b := make([]byte, headerSize)
		_, _ = f.ReadAt(b, 0) // after an error the header is invalid
		_ = f.Close()
		h, ok := parseHeader(b)
		if !ok || h.generation%2 != parity || c.id != 0 && c.id != h.id {
			continue
		}
		c.id = h.id
		g, err := c.scanGeneration(h.generation)
		if err != nil {
			return err
		}
		c.addEntries(g.entries)
	}
	return nil
}

// Exists reports whether a directory with the given names has any of a journal's files.
func Exists(names []string) bool {
	return slices.ContainsFunc(fileNames, func(name string) bool { return slices.Contains(names, name) })
}

const damagedSuffix = ".damaged"

// Remove durably removes the journal, after every log has been replayed. If keep is set, the files
// are renamed instead, as evidence. Nothing reads them again.
func (c *Contents) Remove(keep bool) error {
	for i := 0; keep && i < len(fileNames); i++ {
		path := filepath.Join(c.dir, fileNames[i])
		if err := ignoreNotExist(c.fsys.Rename(path, path+damagedSuffix)); err != nil {
			return err
		}
	}
	return removeFiles(c.fsys, c.dir)
}
