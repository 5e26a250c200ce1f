package upgrade

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// Until its cluster has reached the newest level, a broker keeps its [Progress] in this file, in the format
// of log.WriteFile:
//
//	upgrade   version 1: the level int32, the start count int64, and the running time in
//	          nanoseconds, int64
//
// A file that lags, is missing or is damaged only delays the level.
const (
	FileName    = "upgrade"
	FileMagic   = 0x53555047 // "SUPG"
	FileVersion = 1
)

// Progress is how long a broker has run with support for a metadata level. It counts running time, so
// that neither a wrong clock nor a long stop ends the time for a rollback.
type Progress struct {
	Level      int32
	StartCount uint64 // of the directory, when the progress was saved
	Age        time.Duration
}

// Resume returns the progress of a new process, given the saved one. Every release counts its starts, so
// a gap means that another release may have run in between, and the time begins again.
func (p Progress) Resume(level int32, startCount uint64) Progress {
	if p.Level != level || p.StartCount+1 != startCount {
		p.Age = 0
	}
	return Progress{level, startCount, p.Age}
}

// Encode returns the payload of the file.
func (p Progress) Encode() []byte {
	w := wire.NewWriter(nil)
	w.Int32(p.Level)
	w.Int64(int64(p.StartCount))
	w.Int64(int64(p.Age))
	return w.Bytes()
}

// DecodeProgress is the inverse of Encode. It returns the zero Progress for any other input.
func DecodeProgress(payload []byte) Progress {
	r := wire.NewReader(payload)
	p := Progress{r.Int32(), uint64(r.Int64()), time.Duration(r.Int64())}
	if r.Done() != nil {
		return Progress{}
	}
	return p
}
