package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Record format
//
// The records share __consumer_offsets with those of package group, and continue their kinds.
//
//	key    int16   kind: 13 state, 14 participants
//	       int32   slot; 0 for kind 13
//	       bytes   transactional ID, up to the end of the key
//
//	value  int16   version, 1
//	       the fields as encode writes them, see package wire
//
// A record without a value is a tombstone. Each Join that adds participants writes only those, to
// the next slot, so the bytes written grow with the number of participants and not with its square.
// Every transaction begins at slot 0. A slot with an older serial is obsolete.
const (
	recordKindState        = 13
	recordKindParticipants = 14
	recordVersion          = 1
	keyHeaderSize          = 6
)

// ErrRecord is wrapped by the errors for records that cannot be decoded.
var ErrRecord = errors.New("unreadable record of a transaction")

// state is the durable state of a transactional ID, apart from the participants.
type state struct {
	producer  Identity // zero if the ID does not exist
	owner     partition.UUID
	home      Home
	client    string
	timeoutMs int32
	usedMs    int64 // time of the last change

	// previous is the owner's identity before the last bump, or zero if the owner is new.
	// previousVerdict is that of the transaction that the bump ended, or Aborted if there was none.
	previous        Identity
	previousVerdict Verdict

	// The latest transaction.
	serial    int64
	phase     Phase
	writer    Identity
	verdict   Verdict
	startedMs int64
}

// A slot holds the participants that one Join has added.
type slot struct {
	serial       int64
	participants []Participant
}

func (s *state) encode() []byte {
	w := wire.NewWriter(make([]byte, 0, 160))
	w.Int16(recordVersion)
	w.Write(s.producer, layOutIdentity)
	w.ID(s.owner)
	w.Write(s.home, LayOutHome)
	w.String(s.client)
	w.Int32(s.timeoutMs)
	w.Int64(s.usedMs)
	w.Write(s.previous, layOutIdentity)
	w.Uint8(uint8(s.previousVerdict))
	w.Int64(s.serial)
	w.Uint8(uint8(s.phase))
	w.Write(s.writer, layOutIdentity)
	w.Uint8(uint8(s.verdict))
	w.Int64(s.startedMs)
	return w.Bytes()
}

func readState(r *wire.Reader) state {
	return state{
		producer: r.Read(layOutIdentity), owner: r.ID(), home: r.Read(LayOutHome), client: r.String(maxNameBytes), timeoutMs: r.Int32(), usedMs: r.Int64(),
		previous: r.Read(layOutIdentity), previousVerdict: Verdict(r.Uint8()),
		serial: r.Int64(), phase: Phase(r.Uint8()), writer: r.Read(layOutIdentity), verdict: Verdict(r.Uint8()), startedMs: r.Int64(),
	}
}

func (s *slot) encode() []byte {
	w := wire.NewWriter(make([]byte, 0, 64))
	w.Int16(recordVersion)
	w.Int64(s.serial)
	w.Write(s.participants, layOutParticipants)
	return w.Bytes()
}

func encodeKey(kind uint16, slot int32, name string) []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, keyHeaderSize+len(name)), kind)
	return append(binary.BigEndian.AppendUint32(b, uint32(slot)), name...)
}

// NameOfRecord returns the transactional ID of a record's key, and false if it is not a record of a
// [Coordinator].
func NameOfRecord(key []byte) (string, bool) {
	if len(key) <= keyHeaderSize {
		return "", false
	}
	if kind := binary.BigEndian.Uint16(key); kind != recordKindState && kind != recordKindParticipants {
		return "", false
	}
	return string(key[keyHeaderSize:]), true
}

// Load applies a stored record for which [NameOfRecord] returns the coordinator's name. It must be
// called before the Loaded input. The error matches [ErrRecord].
func (c *Coordinator) Load(rec log.Record) error {
	kind, index := binary.BigEndian.Uint16(rec.Key), int32(binary.BigEndian.Uint32(rec.Key[2:]))
	if rec.Value == nil {
		if kind == recordKindState {
			c.state = state{}
		} else {
			delete(c.loadedSlots, index)
		}
		return nil
	}
	r := wire.NewReader(rec.Value)
	if v := r.Int16(); r.Err() == nil && v != recordVersion {
		return fmt.Errorf("%w: kind %d has version %d, and this release reads version %d", ErrRecord, kind, v, recordVersion)
	}
	if kind == recordKindState {
		c.state = readState(r)
	} else {
		if c.loadedSlots == nil {
			c.loadedSlots = make(map[int32]slot)
		}
		c.loadedSlots[index] = slot{serial: r.Int64(), participants: r.Read(layOutParticipants)}
	}
	if err := r.Done(); err != nil {
		return fmt.Errorf("%w: kind %d: %w", ErrRecord, kind, err)
	}
	if c.phase > Decided || c.verdict > Aborted || index < 0 || index > maxListLength {
		return fmt.Errorf("%w: kind %d has an invalid field", ErrRecord, kind)
	}
	return nil
}
