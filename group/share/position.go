package share

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa/log"
)

// A Position is the progress of a share group in one partition. It is stored as a commit, whose offset is that of the
// oldest unfinished record. The commit's metadata is
//
//	samsa.share.1;SETTINGS;OFFSET;STATES
//
// The group's settings are repeated there for backups, which keep only commits. STATES describes the records from
// OFFSET on, and is ignored unless that is the commit's offset. It has a symbol for each run of equal records,
// followed by the length of the run if that exceeds 1:
//
//	.       finished, or an offset without a record
//	a to j  to be delivered, after 0 to 9 failed deliveries
//	A to J  to become a dead letter, because delivery 1 to 10 was rejected
//	K to T  to become a dead letter, because delivery 1 to 10 was the last
type Position struct {
	records []record   // the unfinished ones, by offset
	end     log.Offset // no record from here on has been delivered
}

const (
	positionPrefix = "samsa.share.1;"
	finishedSymbol = '.'

	// maxStateBytes leaves enough of offsets.MaxMetadata for the other fields, and for a last run of finished records.
	maxStateBytes = 3900
)

// A record is an unfinished record. It is available if it has neither a lease nor a failure.
type record struct {
	offset  log.Offset
	lease   *lease
	earlier uint8 // failed deliveries, without one that has the lease or has caused the failure
	failure Failure

	// These serve rule S7, and are not stored.
	timeouts uint8  // expired leases
	setSize  uint16 // the records of its first delivery
}

// A Failure is the reason why a record becomes a dead letter.
type Failure uint8

// The zero Failure is none.
const (
	Rejected Failure = iota + 1
	OutOfDeliveries
)

// firstSymbols has the symbol of a record without earlier deliveries, by Failure.
const firstSymbols = "aAK"

func (r *record) available() bool { return r.lease == nil && r.failure == 0 }
func (r *record) symbol() byte    { return firstSymbols[r.failure] + r.earlier }

// IsPosition reports whether a commit's metadata is that of a share group.
func IsPosition(metadata string) bool { return strings.HasPrefix(metadata, positionPrefix) }

// ParsePosition decodes a commit. If the metadata has no valid states, all records from offset on are to be delivered.
func ParsePosition(offset log.Offset, metadata string) (Position, Settings) {
	fields := strings.Split(metadata, ";")
	if !IsPosition(metadata) || len(fields) != 4 {
		return Position{end: offset}, Settings{}
	}
	p, ok := parseStates(offset, fields[3])
	if !ok || fields[2] != strconv.FormatInt(int64(offset), 10) {
		p = Position{end: offset}
	}
	return p, parseSettings(fields[1])
}

func parseStates(start log.Offset, states string) (p Position, ok bool) {
	for p.end = start; states != ""; {
		symbol, rest := states[0], strings.TrimLeft(states[1:], "0123456789")
		n, err := strconv.ParseInt(cmp.Or(states[1:len(states)-len(rest)], "1"), 10, 64)
		if states = rest; err != nil || n > math.MaxInt64-int64(p.end) {
			return p, false
		}
		if symbol == finishedSymbol {
			p.end += log.Offset(n)
			continue
		}
		failure := strings.IndexFunc(firstSymbols, func(first rune) bool { return symbol-byte(first) < maxDeliveryLimit })
		if failure < 0 || n > int64(maxStateBytes-len(p.records)) {
			return p, false
		}
		for range n {
			p.records = append(p.records, record{offset: p.end, earlier: symbol - firstSymbols[failure], failure: Failure(failure)})
			p.end++
		}
	}
	return p, p.worstCaseBytes()-runBytes(p.finishedTail()) <= maxStateBytes
}

// metadata encodes the position without its leases.
func (p *Position) metadata(settings string) string {
	b := append(append(append(make([]byte, 0, 128), positionPrefix...), settings...), ';')
	b = append(strconv.AppendInt(b, int64(p.start()), 10), ';')
	for rest := p.records; len(rest) > 0; {
		first, n := rest[0], 1
		for n < len(rest) && rest[n].offset == first.offset+log.Offset(n) && rest[n].earlier == first.earlier && rest[n].failure == first.failure {
			n++
		}
		next := p.end
		if rest = rest[n:]; len(rest) > 0 {
			next = rest[0].offset
		}
		b = appendRun(appendRun(b, first.symbol(), log.Offset(n)), finishedSymbol, next-first.offset-log.Offset(n))
	}
	return string(b)
}

func appendRun(b []byte, symbol byte, n log.Offset) []byte {
	if n > 0 {
		b = append(b, symbol)
	}
	if n > 1 {
		b = strconv.AppendInt(b, int64(n), 10)
	}
	return b
}

func runBytes(n log.Offset) int {
	var buf [20]byte
	return len(appendRun(buf[:0], finishedSymbol, n))
}

// worstCaseBytes returns the size of the states if no two unfinished records form a run. No acknowledgement raises it.
func (p *Position) worstCaseBytes() int {
	size := len(p.records) + runBytes(p.finishedTail())
	for i := 1; i < len(p.records); i++ {
		if finished := p.records[i].offset - p.records[i-1].offset - 1; finished > 0 {
			size += runBytes(finished)
		}
	}
	return size
}

// finishedTail returns the number of offsets between the last unfinished record and the end.
func (p *Position) finishedTail() log.Offset {
	if len(p.records) == 0 {
		return 0
	}
	return p.end - p.records[len(p.records)-1].offset - 1
}

// start returns the offset below which all records are finished.
func (p *Position) start() log.Offset {
	if len(p.records) == 0 {
		return p.end
	}
	return p.records[0].offset
}

// index returns the index of the first unfinished record at or after an offset.
func (p *Position) index(offset log.Offset) int {
	i, _ := slices.BinarySearchFunc(p.records, offset, func(r record, o log.Offset) int { return cmp.Compare(r.offset, o) })
	return i
}

// End returns the offset from which no record has been delivered.
func (p *Position) End() log.Offset { return p.end }

// Unfinished returns the number of unfinished records from an offset up to [Position.End].
func (p *Position) Unfinished(from log.Offset) log.Offset {
	return log.Offset(len(p.records) - p.index(from))
}
