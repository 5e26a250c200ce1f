package journal

import (
	"slices"

	"github.com/samsalog/samsa/log/vfs"
)

// maxPreallocatedWrite is the largest write for which writing zeros ahead costs less than it saves.
const maxPreallocatedWrite = 16 << 10

var zeroBlock [128 << 10]byte

// An Entry holds the batches that a log has appended since its last flush.
type Entry struct {
	Extent
	// Data holds the extent's bytes. It is nil if the log has not kept a copy, as before it has joined
	// and stored its membership, and then nothing is committed.
	Data []byte
	// Unsynced is how many bytes before the extent are durable only in the journal.
	Unsynced int64
}

type pendingEntry struct {
	member *Member
	row    row
	data   []byte
}

// A frame is the set of entries that share one write and one fsync.
type frame struct {
	entries []pendingEntry
	header  header
}

func (f *frame) hasSpaceForEntry() bool {
	return f.header.frameSize()+rowSize+MaxEntrySize <= maxFrameSize
}

func (f *frame) add(m *Member, e Entry) {
	f.entries = append(f.entries, pendingEntry{m, row{m.number, e.Extent, checksum(e.Data)}, e.Data})
	f.header.entries++
	f.header.dataSize += int64(len(e.Data))
}

func (f *frame) reset() {
	clear(f.entries)
	*f = frame{entries: f.entries[:0]}
}

// commit makes a frame durable. Its results are those of [Member.Commit].
func (j *Journal) commit(f *frame) (committed bool, err error) {
	j.writing.lock()
	defer j.writing.unlock()
	if err := j.failure(); err != nil {
		return false, err
	}
	committed, err = j.writeFrame(f)
	if vfs.Transient(err) {
		return false, nil
	}
	return committed, j.fail(err)
}

// writeFrame appends a frame to the current generation and syncs it. It returns false if
// the journal cannot take the frame now. The writing lock must be held.
func (j *Journal) writeFrame(g *frame) (committed bool, err error) {
	f, size := &j.files[j.generation%2], g.header.frameSize()
	if f.File == nil || j.tornGeneration != 0 {
		return false, nil
	}
	if fits, err := j.makeSpace(f, size+headerSize); !fits {
		if j.end > 0 {
			j.cannotGrow = true
			j.requestMaintenance()
		}
		return false, err
	}
	j.encodeFrame(g)
	if err := j.syncs.time(func() error { return writeAndSync(f, j.encoded, j.end) }); err != nil {
		j.tornGeneration = j.generation
		j.requestMaintenance()
		return false, err
	}
	for _, e := range g.entries {
		if m := e.member; m.generation != j.generation {
			m.generation = j.generation
			j.unsynced = append(j.unsynced, m)
		}
	}
	if j.end += size; j.end >= j.cfg.GenerationBytes {
		j.requestMaintenance()
	}
	return true, nil
}

// encodeFrame puts a frame and an end mark into j.encoded.
func (j *Journal) encodeFrame(g *frame) {
	h := g.header
	h.id, h.generation = j.cfg.ID, j.generation
	size := h.frameSize()
	j.encoded = slices.Grow(j.encoded[:0], int(size)+headerSize)[:size+headerSize]
	rest := j.encoded[h.tableEnd():]
	for i, e := range g.entries {
		e.row.put(j.encoded[headerSize+i*rowSize:])
		rest = rest[copy(rest, e.data):]
	}
	h.put(j.encoded, j.end)
	header{id: h.id, generation: h.generation}.put(rest, j.end+size)
}

// makeSpace reports whether f may hold a write of n bytes at the end of the generation. If a small
// write extends the file, it adds zeros, so that the next commits overwrite allocated blocks.
func (j *Journal) makeSpace(f *generationFile, n int64) (fits bool, err error) {
	end := j.end + n
	if end <= f.size {
		return true, nil
	}
	if end > 2*j.cfg.GenerationBytes || !j.cfg.CanGrow() {
		return false, nil
	}
	if n <= maxPreallocatedWrite {
		zeros := zeroBlock[:min(end, int64(len(zeroBlock)))]
		if _, err := f.WriteAt(zeros, end); err != nil {
			return false, err
		}
		end += int64(len(zeros))
	}
	f.size = end
	return true, nil
}
