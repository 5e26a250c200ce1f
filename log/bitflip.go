package log

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"

	"github.com/samsalog/samsa/log/batchheader"
)

// maxCorrectableBytes bounds the risk of a false correction. CRC-32C has a Hamming distance of 4 at this
// size, so each flipped bit changes it differently, and two never look like one. But random damage to n bytes
// looks like one flipped bit with a probability of 8n/2^32, which is 1 in 2,048 at the limit.
const maxCorrectableBytes = 256 << 10

// A BitFlip is the location of a bit that [CorrectBitFlips] has restored.
type BitFlip struct {
	Path string
	At   int64 // byte position in the file
	Bit  int   // 0 is the least significant
}

// CorrectBitFlips restores the small files (see [WriteFile]) and flushed batches in dir that are one bit
// away from valid ones, and have at most 256 KiB. Of the segments, it reads only those whose file names selected
// accepts. It never changes a batch's base offset or epoch. It returns the corrections that it has made durable,
// even with an error.
//
// Wider damage can pass for a flipped bit, with a probability of 1 in 500,000 per KiB, so prefer an intact
// replica. The log may be open, but must not be truncated or compacted meanwhile. If a sync fails, the error
// matches [ErrFailed].
func CorrectBitFlips(fsys FS, dir string, selected func(segment string) bool) ([]BitFlip, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, ignoreNotExist(err)
	}
	c := bitCorrector{fsys: fsys, dir: dir}
	var segments []Offset
	for _, name := range names {
		if base, ok := parseSegmentFileName(name); !ok {
			if err := c.correctSmallFile(filepath.Join(dir, name)); err != nil {
				return c.flips, err
			}
		} else if selected(name) {
			segments = append(segments, base)
		}
	}
	for _, base := range segments { // last, because batches are validated against the epoch checkpoint
		if err := c.correctSegment(base); err != nil {
			return c.flips, err
		}
	}
	return c.flips, nil
}

type bitCorrector struct {
	logInspection
	flips []BitFlip
}

// correctSmallFile ignores directories, unreadable files and other formats.
func (c *bitCorrector) correctSmallFile(path string) error {
	b, _ := readWholeFile(c.fsys, path, maxCorrectableBytes)
	syndrome := func() uint32 { return binary.BigEndian.Uint32(b[smallFileCRCPos:]) ^ smallFileChecksum(b) }
	valid := func() bool {
		return int(binary.BigEndian.Uint32(b[smallFileLengthPos:])) == len(b)-smallFileHeaderSize && syndrome() == 0
	}
	if len(b) < smallFileHeaderSize || valid() {
		return nil
	}
	if bit, ok := flipUntilValid(b, smallFileHeaderSize, locateBitFlip(syndrome(), len(b)), valid); ok {
		return c.store(BitFlip{path, int64(bit / 8), bit % 8}, b[bit/8])
	}
	return nil
}

// correctSegment stops at the first batch that it cannot correct, and at the flushed end, above which an
// invalid batch is most likely a torn write.
func (c *bitCorrector) correctSegment(base Offset) error {
	if err := c.readMetadata(); err != nil {
		return err
	}
	path := segmentPath(c.dir, base)
	file, err := c.fsys.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	for w := newBatchWalker(file, size, base, c.epochs); w.filePos+BatchOverhead <= size && w.nextOffset < c.checkpoint.flushedEnd; {
		if _, err := w.nextBatch(); err == nil {
			continue
		} else if !isInvalidData(err) {
			return err
		}
		data, err := w.readBytesAt(w.filePos, min(size-w.filePos, maxCorrectableBytes))
		if err != nil {
			return err
		}
		bit, ok := correctBatch(data, w.nextOffset, c.epochs) // in the buffer of w, which can then continue
		if !ok {
			break
		}
		if err := c.store(BitFlip{path, w.filePos + int64(bit/8), bit % 8}, data[bit/8]); err != nil {
			return err
		}
	}
	return nil
}

// store writes a corrected byte in place, so a crash leaves the file either corrected or unchanged.
func (c *bitCorrector) store(flip BitFlip, corrected byte) error {
	f, err := c.fsys.Open(flip.Path)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte{corrected}, flip.At); err == nil {
		err = syncFile(f)
	}
	if err == nil {
		c.flips = append(c.flips, flip)
	}
	return errors.Join(err, f.Close())
}

// correctBatch flips the bit that makes data begin with a valid batch at the offset first. The records must
// decode too, which exposes false corrections unless the damage lies within one record.
func correctBatch(data []byte, first Offset, epochs epochCache) (bit int, ok bool) {
	// No checksum covers these fields, so a flip in them looks the same as a misdirected or lost write.
	if Batch(data).checkOffsetAndEpoch(first, epochs) != nil {
		return 0, false
	}
	suspect := -1
	if b, _, err := SplitBatch(data); err == nil {
		suspect = locateBitFlip(batchheader.StoredChecksum(b)^checksum(b[batchheader.AttributesPos:]), len(b))
	}
	return flipUntilValid(data, batchheader.AttributesPos, suspect, func() bool {
		b, _, err := SplitBatch(data)
		if err != nil || b.Check() != nil {
			return false
		}
		for _, err := range b.Records() {
			if err != nil {
				return false
			}
		}
		return true
	})
}

// flipUntilValid tries each bit of the header, where the checksum cannot locate a flip, and then the bit
// suspect, unless that is negative. If none makes b valid, b is unchanged.
func flipUntilValid(b []byte, headerSize, suspect int, valid func() bool) (bit int, ok bool) {
	try := func(bit int) bool {
		if b[bit/8] ^= 1 << (bit % 8); valid() {
			return true
		}
		b[bit/8] ^= 1 << (bit % 8)
		return false
	}
	for bit := range 8 * headerSize {
		if try(bit) {
			return bit, true
		}
	}
	return suspect, suspect >= 0 && try(suspect)
}

// locateBitFlip returns the bit of an n-byte message whose flip changes the CRC-32C by syndrome, or -1. A CRC
// is linear, so that change depends only on the bit's distance from the end.
func locateBitFlip(syndrome uint32, n int) int {
	change := uint32(1)
	for bit := 8*n - 1; bit >= 0; bit-- {
		if change = change>>1 ^ (change&1)*crc32.Castagnoli; change == syndrome {
			return bit
		}
	}
	return -1
}
