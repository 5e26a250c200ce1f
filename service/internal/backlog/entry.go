package backlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// An Owner identifies one assignment of a partition to a member.
type Owner = handlercommit.Owner

// An ID identifies a job in its wait log.
type ID struct {
	Owner  Owner        // the owner that stored the job
	Source samsa.Offset // the offset of the original record
}

// State is the part of a job that its attempts change.
type State struct {
	Attempts int   // failed attempts
	RetryAt  int64 // earliest time of the next attempt in Unix milliseconds; 0 before the first one
}

// A Payload is the first entry of a job.
type Payload struct {
	ID
	State
	TopicID [16]byte // the topic of the original record
	Due     int64    // when a scheduled job is due, in Unix milliseconds; 0 for an ordered job

	// Record is the original record. Its topic, partition and offset are stored only if it is a dead
	// letter from a requeue topic, because they are otherwise those of the source.
	Record   samsa.Record
	Requeued bool
	Returns  int // how often such a record had been requeued
}

// The key of an entry is its kind, followed by the ID as two big-endian numbers. State entries and
// tombstones have the offset of their payload in a header, so that a replay needs no map of IDs.
const (
	kindPayload  = 'p'
	kindState    = 's'
	keyBytes     = 17
	targetHeader = "at"
)

// ErrMalformed reports a record in a wait log that this release cannot have written.
var ErrMalformed = errors.New("not an entry of a wait log")

func (id ID) key(kind byte) []byte {
	key := append(make([]byte, 0, keyBytes), kind)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, uint64(id.Owner)), uint64(id.Source))
}

func (id ID) entryAbout(at samsa.Offset, kind byte, value []byte) samsa.Record {
	return samsa.Record{Key: id.key(kind), Value: value, Headers: []samsa.Header{{Key: targetHeader, Value: binary.AppendVarint(nil, int64(at))}}}
}

// StateEntry returns the entry that sets the state of the job whose payload is at the given offset.
func (id ID) StateEntry(at samsa.Offset, s State) samsa.Record {
	return id.entryAbout(at, kindState, s.appendTo(nil))
}

// AppendTombstones appends the entries that remove the job whose payload is at the given offset.
// The state goes first, so that a partial write cannot leave it behind.
func (id ID) AppendTombstones(entries []samsa.Record, at samsa.Offset, hasState bool) []samsa.Record {
	if hasState {
		entries = append(entries, id.entryAbout(at, kindState, nil))
	}
	return append(entries, id.entryAbout(at, kindPayload, nil))
}

func (s State) appendTo(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, int64(s.Attempts)), s.RetryAt)
}

// Entry returns the entry that stores p.
func (p *Payload) Entry() samsa.Record {
	rec := &p.Record
	b := append(make([]byte, 0, 64+len(rec.Key)+len(rec.Value)), p.TopicID[:]...)
	b = p.appendTo(b)
	for _, n := range [...]int64{p.Due, rec.Time.UnixMilli(), int64(rec.Epoch)} {
		b = binary.AppendVarint(b, n)
	}
	if p.Requeued {
		b = appendBytes(b, append([]byte{}, rec.Topic...))
		for _, n := range [...]int64{int64(rec.Partition), int64(rec.Offset), int64(p.Returns)} {
			b = binary.AppendVarint(b, n)
		}
	} else {
		b = appendBytes(b, nil)
	}
	b = appendBytes(appendBytes(b, rec.Key), rec.Value)
	for _, h := range rec.Headers {
		b = appendBytes(append(binary.AppendVarint(b, int64(len(h.Key))), h.Key...), h.Value)
	}
	return samsa.Record{Key: p.key(kindPayload), Value: b}
}

func appendBytes(b, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(b, -1)
	}
	return append(binary.AppendVarint(b, int64(len(field))), field...)
}

// ParsePayload is the inverse of [Payload.Entry]. The result shares memory with value.
func ParsePayload(key, value []byte) (Payload, error) {
	p, rest, err := parsePayloadWithoutHeaders(key, value)
	for err == nil && len(rest.buf) > 0 {
		p.Record.Headers = append(p.Record.Headers, samsa.Header{Key: string(rest.bytes()), Value: rest.bytes()})
		err = rest.err
	}
	return p, err
}

func parsePayloadWithoutHeaders(key, value []byte) (p Payload, rest reader, err error) {
	kind, id, err := parseKey(key)
	if err != nil || kind != kindPayload || len(value) < len(p.TopicID) {
		return p, rest, ErrMalformed
	}
	rest.buf = value[copy(p.TopicID[:], value):]
	p.ID, p.State, p.Due = id, rest.state(), rest.number(0, math.MaxInt64)
	p.Record = samsa.Record{
		Offset: id.Source, Time: time.UnixMilli(rest.number(math.MinInt64, math.MaxInt64)), Epoch: samsa.Epoch(rest.number(math.MinInt32, math.MaxInt32)),
	}
	if topic := rest.bytes(); topic != nil {
		p.Requeued, p.Record.Topic, p.Record.Partition = true, string(topic), samsa.PartitionID(rest.number(math.MinInt32, math.MaxInt32))
		p.Record.Offset, p.Returns = samsa.Offset(rest.number(math.MinInt64, math.MaxInt64)), int(rest.number(math.MinInt32, math.MaxInt32))
	}
	p.Record.Key, p.Record.Value = rest.bytes(), rest.bytes()
	return p, rest, rest.err
}

func parseKey(key []byte) (kind byte, id ID, err error) {
	if len(key) != keyBytes || key[0] != kindPayload && key[0] != kindState || key[9] >= 0x80 {
		return 0, ID{}, fmt.Errorf("%w: its key is %.32q", ErrMalformed, key)
	}
	return key[0], ID{Owner(binary.BigEndian.Uint64(key[1:])), samsa.Offset(binary.BigEndian.Uint64(key[9:]))}, nil
}

// parseTarget returns the offset of the payload to which a state entry or a tombstone refers.
func parseTarget(headers []samsa.Header) (samsa.Offset, error) {
	if len(headers) != 1 || headers[0].Key != targetHeader {
		return 0, ErrMalformed
	}
	r := reader{buf: headers[0].Value}
	return samsa.Offset(r.number(0, math.MaxInt64)), r.err
}

// A reader decodes a sequence of fields. After a malformed one, err is set and all results are zero.
type reader struct {
	buf []byte
	err error
}

func (r *reader) number(least, most int64) int64 {
	v, n := binary.Varint(r.buf)
	if n <= 0 || v < least || v > most {
		r.buf, r.err = nil, ErrMalformed
		return 0
	}
	r.buf = r.buf[n:]
	return v
}

func (r *reader) bytes() []byte {
	n := r.number(-1, math.MaxInt32)
	if n > int64(len(r.buf)) {
		r.buf, r.err = nil, ErrMalformed
	}
	if n < 0 || r.err != nil {
		return nil
	}
	field := r.buf[:n:n]
	r.buf = r.buf[n:]
	return field
}

func (r *reader) state() State {
	return State{Attempts: int(r.number(0, math.MaxInt32)), RetryAt: r.number(0, math.MaxInt64)}
}
