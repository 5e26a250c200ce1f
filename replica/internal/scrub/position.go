package scrub

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// While a pass is unfinished, a broker keeps its [Position] in this file, in the format of log.WriteFile:
//
//	scrub   version 1: the topic's ID of 16 bytes, the partition int32, and the offset int64
//
// Earlier releases ignore it. A file that lags, is missing or is damaged only changes where a pass begins.
const (
	FileName    = "scrub"
	FileMagic   = 0x53534352 // "SSCR"
	FileVersion = 1
)

// A Position is the next record that a pass verifies. The zero value precedes all partitions.
type Position struct {
	Partition partition.ID
	Offset    log.Offset
}

// Encode returns the payload of the file.
func (p Position) Encode() []byte {
	w := wire.NewWriter(nil)
	p.Partition.Layout(w.Codec())
	w.Int64(int64(p.Offset))
	return w.Bytes()
}

// DecodePosition is the inverse of Encode. It returns the zero Position for any other input.
func DecodePosition(payload []byte) Position {
	r := wire.NewReader(payload)
	p := Position{Partition: r.Read((*partition.ID).Layout), Offset: log.Offset(r.Int64())}
	if r.Done() != nil {
		return Position{}
	}
	return p
}
