package keyindex

import (
	"encoding/binary"
	"fmt"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// A damageError means that a run cannot be used any more.
type damageError struct {
	run *run
	err error
}

func (e *damageError) Error() string { return fmt.Sprintf("%s: %v", e.run.name(), e.err) }

// classifyReadError treats every failure to read a run as damage, unless a retry can succeed. The log has the data.
func classifyReadError(r *run, err error) error {
	if log.Transient(err) {
		return err
	}
	return &damageError{r, err}
}

// A runReader reads the blocks of a run.
type runReader struct {
	run  *run
	file log.File

	buf      []byte // consecutive blocks; its capacity is the size of a read
	first    int64  // the number of the first block in buf
	verified int64  // the number of the block whose checksum was verified last, or 0

	unread  []byte // entries of the block that next is in
	current int64  // the number of that block
}

// openRun returns a reader that reads the given number of blocks at a time. The caller must close its file.
func (x *Index) openRun(r *run, blocksPerRead int64) (*runReader, error) {
	f, err := x.cfg.FS.Open(filepath.Join(x.dir, r.name()))
	if err != nil {
		return nil, classifyReadError(r, err)
	}
	return &runReader{run: r, file: f, buf: make([]byte, 0, min(blocksPerRead, r.blocks)*blockSize)}, nil
}

// block returns the entries of a block (rule K6). They are valid until the next call.
func (r *runReader) block(number int64) ([]byte, error) {
	if number < r.first || number >= r.first+int64(len(r.buf)/blockSize) {
		r.buf = r.buf[:min(int64(cap(r.buf)), (r.run.blocks+1-number)*blockSize)]
		r.first, r.verified = number, 0
		if err := readFull(r.file, r.buf, number*blockSize); err != nil {
			return nil, classifyReadError(r.run, err)
		}
	}
	block := r.buf[(number-r.first)*blockSize:][:blockSize]
	count := binary.BigEndian.Uint32(block)
	if count > entriesPerBlock || number != r.verified && !isIntact(r.run.id, number, block) {
		return nil, &damageError{r.run, fmt.Errorf("block %d is corrupt", number)}
	}
	r.verified = number
	return block[countSize:][:count*entrySize], nil
}

// find returns the location that the run has for h, or nowhere.
func (r *runReader) find(h hash) (location, error) {
	for number := r.run.home(h); number <= r.run.blocks; number++ {
		entries, err := r.block(number)
		if err != nil {
			return nowhere, err
		}
		for rest := entries; len(rest) > 0; rest = rest[entrySize:] {
			if binary.BigEndian.Uint64(rest) < h.high {
				continue
			}
			switch e := decodeEntry(rest); e.hash.compare(h) {
			case 0:
				return e.location, nil
			case 1:
				return nowhere, nil
			}
		}
		if len(entries) < entriesPerBlock*entrySize {
			break
		}
	}
	return nowhere, nil
}

// seek returns the number of the first block that may have target or a later entry of its hash. It bisects the full
// blocks from the home on, because one key of a history can fill any number of them.
func (r *runReader) seek(target entry) (int64, error) {
	low, high := r.run.home(target.hash), r.run.blocks
	for step := int64(1); low < high; step = min(2*step, r.run.blocks) {
		probe := low + min(step-1, (high-low)/2)
		entries, err := r.block(probe)
		if err != nil {
			return 0, err
		}
		if isFull(entries) && compareEntries(decodeEntry(entries[len(entries)-entrySize:]), target) < 0 {
			low = probe + 1
		} else {
			high = probe
		}
	}
	return low, nil
}

// isFull reports whether the entries of a block may continue in the next.
func isFull(entries []byte) bool { return len(entries) == entriesPerBlock*entrySize }

// appendLocations appends the locations of target's hash from target on, until dst has limit elements.
func (r *runReader) appendLocations(dst []location, target entry, limit int) ([]location, error) {
	number, err := r.seek(target)
	for more := true; more && err == nil && number <= r.run.blocks; number++ {
		var entries []byte
		entries, err = r.block(number)
		for rest := entries; len(rest) > 0; rest = rest[entrySize:] {
			e := decodeEntry(rest)
			if compareEntries(e, target) < 0 {
				continue
			}
			if e.hash != target.hash || len(dst) == limit {
				return dst, nil
			}
			dst = append(dst, e.location)
		}
		more = isFull(entries)
	}
	return dst, err
}

// next returns the run's entries in order, and then one whose location is nowhere.
func (r *runReader) next() (_ entry, err error) {
	for len(r.unread) == 0 {
		if r.current == r.run.blocks {
			return entry{}, nil
		}
		r.current++
		if r.unread, err = r.block(r.current); err != nil {
			return entry{}, err
		}
	}
	e := decodeEntry(r.unread)
	r.unread = r.unread[entrySize:]
	return e, nil
}

// searchRuns sets the locations that are nowhere from the newest run that has their hash. It is fastest if the
// entries are sorted.
func (x *Index) searchRuns(entries []entry) error {
	var open []*entry
	for i := range entries {
		if entries[i].location == nowhere {
			open = append(open, &entries[i])
		}
	}
	for i := len(x.runs) - 1; i >= 0 && len(open) > 0; i-- {
		var err error
		if open, err = x.searchRun(x.runs[i], open); err != nil {
			return err
		}
	}
	return nil
}

// searchRun sets the locations that r has, and returns the other entries.
func (x *Index) searchRun(r *run, entries []*entry) (notFound []*entry, err error) {
	blocksPerRead := int64(1)
	if int64(len(entries)) >= r.homes/2 { // most blocks are needed
		blocksPerRead = sequentialBlocks
	}
	reader, err := x.openRun(r, blocksPerRead)
	if err != nil {
		return nil, err
	}
	defer reader.file.Close()
	notFound = entries[:0]
	for _, e := range entries {
		if e.location, err = reader.find(e.hash); err != nil {
			return nil, err
		}
		if e.location == nowhere {
			notFound = append(notFound, e)
		}
	}
	return notFound, nil
}
