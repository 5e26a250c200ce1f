package keyindex

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// A runWriter writes a run to a temporary file.
type runWriter struct {
	fsys log.FS
	path string
	file log.File
	run  *run

	buf   []byte // the unwritten blocks; the last one is block run.blocks, and is being filled
	count int    // of the entries in that block
}

// createRun starts the file for r, which gets at most maxEntries. The caller must call [runWriter.release].
func (x *Index) createRun(tempName string, r *run, maxEntries int64) (*runWriter, error) {
	var id [8]byte
	rand.Read(id[:])
	r.id = int64(binary.BigEndian.Uint64(id[:]))
	r.homes = homesFor(maxEntries)
	if err := x.cfg.CheckSpace(r.homes * blockSize); err != nil {
		return nil, err
	}
	if err := x.cfg.FS.MkdirAll(x.dir); err != nil {
		return nil, err
	}
	w := &runWriter{fsys: x.cfg.FS, path: filepath.Join(x.dir, tempName), run: r}
	w.buf = make([]byte, 0, min(r.homes, sequentialBlocks)*blockSize)
	var err error
	if w.file, err = w.fsys.Create(w.path); err != nil {
		return nil, err
	}
	w.startBlock()
	return w, nil
}

// add appends an entry, which must be greater than all earlier ones.
func (w *runWriter) add(e entry) error {
	for w.count == entriesPerBlock || w.run.blocks < w.run.home(e.hash) {
		if err := w.nextBlock(); err != nil {
			return err
		}
	}
	e.put(w.buf[len(w.buf)-blockSize+countSize+w.count*entrySize:])
	w.count++
	w.run.entries++
	return nil
}

func (w *runWriter) startBlock() {
	w.buf = append(w.buf, make([]byte, blockSize)...)
	w.run.blocks++
	w.count = 0
}

func (w *runWriter) endBlock() {
	block := w.buf[len(w.buf)-blockSize:]
	binary.BigEndian.PutUint32(block, uint32(w.count))
	sealBlock(w.run.id, w.run.blocks, block)
}

func (w *runWriter) nextBlock() error {
	w.endBlock()
	if len(w.buf) == cap(w.buf) {
		if err := w.writeBlocks(); err != nil {
			return err
		}
	}
	w.startBlock()
	return nil
}

func (w *runWriter) writeBlocks() error {
	_, err := w.file.WriteAt(w.buf, (w.run.blocks+1)*blockSize-int64(len(w.buf)))
	w.buf = w.buf[:0]
	return err
}

// finish completes and closes the file. It makes the file durable if sync is set.
func (w *runWriter) finish(sync bool) error {
	for w.run.blocks < w.run.homes {
		if err := w.nextBlock(); err != nil {
			return err
		}
	}
	w.endBlock()
	if err := w.writeBlocks(); err != nil {
		return err
	}
	if _, err := w.file.WriteAt(w.run.encodeHeader(), 0); err != nil {
		return err
	}
	var syncErr error
	if sync {
		syncErr = w.file.Sync()
	}
	if syncErr != nil && !log.NoRoom(syncErr) { // some file systems allocate only now, and the file is then given up
		syncErr = fmt.Errorf("%w: %w", log.ErrFailed, syncErr)
	}
	f := w.file
	w.file = nil
	return errors.Join(syncErr, f.Close())
}

// publish gives the finished file its name.
func (w *runWriter) publish() error {
	err := w.fsys.Rename(w.path, filepath.Join(filepath.Dir(w.path), w.run.name()))
	if err == nil {
		w.path = ""
	}
	return err
}

// release removes the file unless it was published. After a failure, forgetShortage or the next process does so.
func (w *runWriter) release() {
	if w.file != nil {
		_ = w.file.Close()
	}
	if w.path != "" {
		_ = w.fsys.Remove(w.path)
	}
}
