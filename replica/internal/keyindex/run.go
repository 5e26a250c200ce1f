package keyindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// Run file format
//
// A run is named BASE-END.keys, after the offsets that it covers. It consists of blocks of 512 bytes, all big-endian.
// The last four bytes of a block are the CRC-32C of the run's ID, the block's number and its other bytes. The first
// block is the header, whose checksum uses the ID 0:
//
//	magic       uint32    "SKEY"
//	version     int16     1, or 2 for a history
//	id          int64     random
//	salt        16 bytes
//	base        int64
//	entries     int64
//	live keys   int64     in this run and all earlier ones together
//	homes       int64     number of home blocks
//	blocks      int64     number of blocks after the header
//	checkpoint            start, end, high int64, epoch int32, removed below int64, last entry, its timestamp int64
//
// Each other block has a uint32 count, and up to 21 entries of a 16-byte hash and a location. All entries are sorted
// by hash and location. The range of hashes is divided evenly among the home blocks. An entry is in its home block or,
// if that is full, in the next one with space. So a search usually reads one block, and needs nothing in memory.
const (
	runSuffix         = ".keys"
	runMagic          = 0x534B4559
	runVersion        = 1
	historyRunVersion = 2

	blockSize       = 512
	checksumPos     = blockSize - 4
	countSize       = 4
	entriesPerBlock = (checksumPos - countSize) / entrySize
	entriesPerHome  = 16 // on average; one block in eleven then overflows

	// sequentialBlocks is the size of the reads and writes that pass over a whole run.
	sequentialBlocks = 64
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// A run describes an immutable file of the index. It maps the keys of the records from base to its checkpoint.
type run struct {
	id   int64
	salt salt
	base log.Offset
	checkpoint

	entries, liveKeys int64
	homes, blocks     int64
}

func (r *run) name() string { return fmt.Sprintf("%020d-%020d%s", r.base, r.end, runSuffix) }

func hasName(runs []*run, name string) bool {
	return slices.ContainsFunc(runs, func(r *run) bool { return r.name() == name })
}

// home returns the number of the first block that may have h.
func (r *run) home(h hash) int64 {
	n, _ := bits.Mul64(h.high, uint64(r.homes))
	return 1 + int64(n)
}

func homesFor(entries int64) int64 { return 1 + entries/entriesPerHome }

func blockChecksum(id, number int64, block []byte) uint32 {
	return crc32.Update(uint32(id)^uint32(id>>32)^uint32(number), crcTable, block[:checksumPos])
}

func sealBlock(id, number int64, block []byte) {
	binary.BigEndian.PutUint32(block[checksumPos:], blockChecksum(id, number, block))
}

func isIntact(id, number int64, block []byte) bool {
	return binary.BigEndian.Uint32(block[checksumPos:]) == blockChecksum(id, number, block)
}

func (r *run) encodeHeader() []byte {
	w := wire.NewWriter(make([]byte, 0, blockSize))
	w.Int32(runMagic)
	if r.history {
		w.Int16(historyRunVersion)
	} else {
		w.Int16(runVersion)
	}
	w.Int64(r.id)
	w.ID(r.salt)
	for _, n := range []int64{int64(r.base), r.entries, r.liveKeys, r.homes, r.blocks, int64(r.start), int64(r.end), int64(r.high)} {
		w.Int64(n)
	}
	w.Int32(int32(r.epoch))
	for _, n := range []int64{int64(r.removedBelow), int64(r.last.hash.high), int64(r.last.hash.low), int64(r.last.location), r.lastTimestamp} {
		w.Int64(n)
	}
	block := w.Bytes()[:blockSize]
	sealBlock(0, 0, block)
	return block
}

var errInvalidHeader = errors.New("invalid header")

// decodeHeader parses the first block of a file of the given size.
func decodeHeader(block []byte, fileSize int64) (*run, error) {
	d := wire.NewReader(block)
	if !isIntact(0, 0, block) || d.Int32() != runMagic {
		return nil, errInvalidHeader
	}
	version := d.Int16()
	if version != runVersion && version != historyRunVersion {
		return nil, errInvalidHeader
	}
	offset := func() log.Offset { return log.Offset(d.Int64()) }
	r := &run{id: d.Int64(), salt: d.ID(), base: offset(), entries: d.Int64(), liveKeys: d.Int64(), homes: d.Int64(), blocks: d.Int64()}
	r.checkpoint = checkpoint{
		history: version == historyRunVersion,
		start:   offset(), end: offset(), high: offset(), epoch: log.Epoch(d.Int32()), removedBelow: offset(),
		last:          entry{hash{uint64(d.Int64()), uint64(d.Int64())}, location(d.Int64())},
		lastTimestamp: d.Int64(),
	}
	validBlocks := 0 < r.homes && r.homes <= r.blocks && r.blocks == fileSize/blockSize-1
	if !validBlocks || r.entries < 0 || r.entries > r.blocks*entriesPerBlock || r.base >= r.end {
		return nil, errInvalidHeader
	}
	return r, nil
}

// readHeader returns the description of the run in a file.
func readHeader(fsys log.FS, path string) (*run, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	block := make([]byte, blockSize)
	if err := readFull(f, block, 0); err != nil {
		return nil, err
	}
	return decodeHeader(block, size)
}

func readFull(f log.File, b []byte, pos int64) error {
	switch n, err := f.ReadAt(b, pos); {
	case n == len(b):
		return nil
	case err == nil, errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}
