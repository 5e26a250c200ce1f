package journal_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

// This file encodes journals from the documented format, so that tests can choose every byte.

const stateMagic = 0x534A524E

// member is the membership of the log in logDir(0).
var member = journal.Membership{Journal: journalID, Number: 1}

func segmentFile(base int64) string { return fmt.Sprintf("%s/%020d.log", logDir(0), base) }

// An entry has one record per byte of data.
type entry struct {
	member       uint64
	segment, pos int64
	data         string
	corrupt      bool // the data does not match its checksum
	sizeError    int  // added to the size in the row
}

func intactAt(pos int64, data string) entry { return entry{member: 1, pos: pos, data: data} }
func corruptAt(pos int64, data string) entry {
	return entry{member: 1, pos: pos, data: data, corrupt: true}
}

func (e entry) inSegment(base int64) entry {
	e.segment = base
	return e
}

func encode(fields ...any) []byte {
	var b bytes.Buffer
	for _, field := range fields {
		if err := binary.Write(&b, binary.BigEndian, field); err != nil {
			panic(err)
		}
	}
	return b.Bytes()
}

func crc(parts ...[]byte) uint32 {
	return crc32.Checksum(slices.Concat(parts...), crc32.MakeTable(crc32.Castagnoli))
}

// A generation is the contents of a generation's file. Its methods return extended copies.
type generation struct {
	magic           uint32
	journal, number uint64
	data            []byte
}

func gen(number uint64) generation {
	return generation{magic: 0x534A4652, journal: journalID, number: number}
}

func (g generation) frame(entries ...entry) generation {
	var table, data []byte
	for _, e := range entries {
		end := e.segment + e.pos + int64(len(e.data))
		table = append(table, encode(e.member, e.segment, e.pos, end, uint32(len(e.data)+e.sizeError), crc([]byte(e.data)))...)
		data = append(data, e.data...)
		if e.corrupt {
			data[len(data)-1]++
		}
	}
	header := encode(g.magic, g.journal, g.number, uint32(len(entries)), uint32(len(data)))
	g.data = slices.Concat(g.data, header, encode(crc(encode(int64(len(g.data))), header, table)), table, data)
	return g
}

func (g generation) endMark() generation { return g.frame() }

// tornHeader appends a header that lacks its checksum and its table of five rows.
func (g generation) tornHeader() generation {
	g.data = slices.Concat(g.data, encode(g.magic, g.journal, g.number, [3]uint32{5, 5, 0}))
	return g
}

func (g generation) zeros(n int) generation {
	g.data = slices.Concat(g.data, make([]byte, n))
	return g
}

// cut removes the last n bytes.
func (g generation) cut(n int) generation {
	g.data = g.data[:len(g.data)-n]
	return g
}

// storedJournal returns a disk with a journal, and a log with the empty segments 0 and 100. If s is
// zero, there is no state file.
func storedJournal(t *testing.T, s state, generations ...generation) *logtest.Disk {
	fsys := log.NewMemFS()
	require.NoError(t, fsys.MkdirAll(logDir(0)))
	writeFile(t, fsys, segmentFile(0), nil)
	writeFile(t, fsys, segmentFile(100), nil)
	if s != (state{}) {
		require.NoError(t, log.WriteFile(fsys, stateFile, stateMagic, 1, encode(s)))
	}
	for _, g := range generations {
		writeFile(t, fsys, fmt.Sprint(stateFile, ".", g.number%2), g.data)
	}
	return logtest.NewDisk(fsys)
}
