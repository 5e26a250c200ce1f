package group

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
)

// Group record format
//
// A partition of __consumer_offsets holds commits and group state. Package offsets defines the
// format of commits. The keys are the same as Kafka's. The values differ, because they hold more
// fields. Integers are big-endian.
//
//	key    int16   kind: 3 group epoch, 4 topics, 5 member, 6 assignment epoch,
//	               7 member's target assignment, 8 member's current assignment,
//	               9 group, 10 member's options, 11 classic group, 12 classic member,
//	               15 a producer's transaction, 16 share group, 17 share member,
//	               18 patterns and start time; 13 and 14 belong to package txn
//	       string  group: int16 length and that many bytes
//	       string  member, in the same format; kinds 5, 7, 8, 10, 12 and 17 only
//	       int64   producer ID; kind 15 only
//
//	value  int16   version: 2 for kind 5, otherwise 1
//	       the fields, in the encoding of package wire; record_layouts.go has all but 15 and 18
//
// A record without a value is a tombstone. Version 1 of kind 5 has no Home field.
//
// The decoder skips records of unknown kinds, because a later release may add kinds. It rejects a
// known kind with a newer version or with trailing bytes. Any change to the format needs a new
// value version.
const (
	recordKindGroupEpoch        = 3
	recordKindTopics            = 4
	recordKindMember            = 5
	recordKindTargetEpoch       = 6
	recordKindTargetAssignment  = 7
	recordKindCurrentAssignment = 8
	recordKindGroup             = 9
	recordKindMemberOptions     = 10
	recordKindClassicGroup      = 11
	recordKindClassicMember     = 12
	recordKindTransaction       = 15
	recordKindShareGroup        = 16
	recordKindShareMember       = 17
	recordKindSubscriptionSpec  = 18
	recordKindBarrier           = 0x7ffe // no content; once it is committed, so are all earlier records

	recordValueVersion  = 1
	memberRecordVersion = 2 // version of recordKindMember; version 2 added Home
)

// ErrRecord is wrapped by the errors for group records that cannot be decoded.
var ErrRecord = errors.New("unreadable record of a consumer group")

// EncodeRecord encodes the key and value of one of the group's records.
func EncodeRecord(group string, rec Record) (key, value []byte) {
	switch rec := rec.(type) {
	case CommitRecord:
		return encodeCommit(group, rec)
	case transactionRecord:
		return encodeTransactionRecord(group, rec)
	case stateRecord:
		return encodeStateRecord(group, rec)
	}
	return nil, nil
}

// encodeBatch encodes a group's records for appending to a store.
func encodeBatch(group string, records []Record, timestamp int64) []log.Record {
	batch := make([]log.Record, 0, len(records))
	for _, rec := range records {
		key, value := EncodeRecord(group, rec)
		batch = append(batch, log.Record{Timestamp: timestamp, Key: key, Value: value})
	}
	return batch
}

// decodeRecord decodes a record of any group. For a record kind that this release does not know, it
// returns a nil record and no error.
func decodeRecord(key, value []byte) (group string, rec Record, err error) {
	if len(key) < 2 {
		return "", nil, fmt.Errorf("%w: key of %d bytes", ErrRecord, len(key))
	}
	kind := int16(binary.BigEndian.Uint16(key))
	switch {
	case kind == offsets.KeyVersion:
		return decodeCommit(key, value)
	case kind == recordKindTransaction:
		return decodeTransactionRecord(key[2:], value)
	case kind >= recordKindGroupEpoch && kind <= recordKindClassicMember, kind >= recordKindShareGroup && kind <= recordKindSubscriptionSpec:
		return decodeStateRecord(kind, key[2:], value)
	}
	return "", nil, nil
}

func encodeStateRecord(group string, rec stateRecord) (key, value []byte) {
	e := rec.envelope()
	key = encodeKey(e.kind, group, e.member)
	if e.tombstone {
		return key, nil
	}
	w := wire.NewWriter(nil)
	w.Int16(newestValueVersion(e.kind))
	rec.encodeFields(w)
	return key, w.Bytes()
}

func decodeStateRecord(kind int16, key, value []byte) (string, Record, error) {
	group, member, err := decodeKey(kind, key)
	if err != nil {
		return "", nil, err
	}
	if value == nil {
		return group, tombstoneRecord(kind, member), nil
	}
	r := wire.NewReader(value)
	version, err := readValueVersion(r, kind)
	if err != nil {
		return "", nil, err
	}
	rec := decodeFields(r, kind, version, member)
	if err := r.Done(); err != nil {
		return "", nil, fmt.Errorf("%w: kind %d: %w", ErrRecord, kind, err)
	}
	return group, rec, nil
}

func encodeCommit(group string, rec CommitRecord) (key, value []byte) {
	key = offsets.EncodeKey(offsets.Key{Group: group, Partition: rec.Partition})
	if rec.Commit == nil {
		return key, nil
	}
	return key, offsets.EncodeCommit(*rec.Commit)
}

func decodeCommit(key, value []byte) (string, Record, error) {
	k, err := offsets.DecodeKey(key)
	if err != nil {
		return "", nil, err
	}
	rec := CommitRecord{Partition: k.Partition}
	if value != nil {
		c, err := offsets.DecodeCommit(value)
		if err != nil {
			return "", nil, err
		}
		rec.Commit = &c
	}
	return k.Group, rec, nil
}

func encodeTransactionRecord(group string, rec transactionRecord) (key, value []byte) {
	key = binary.BigEndian.AppendUint64(encodeKey(recordKindTransaction, group, ""), uint64(rec.producer))
	if rec.gone {
		return key, nil
	}
	w := wire.NewWriter(nil)
	w.Int16(recordValueVersion)
	w.Int64(rec.serial)
	w.Bool(rec.open)
	w.Write(rec.commits, offsets.LayOutCommits)
	if rec.sequence != 0 {
		w.String(rec.member)
		w.Int64(rec.sequence)
	}
	return key, w.Bytes()
}

func decodeTransactionRecord(key, value []byte) (string, Record, error) {
	group, producer, ok := cutLengthPrefixedString(key)
	if !ok || len(producer) != 8 {
		return "", nil, fmt.Errorf("%w: key of kind %d", ErrRecord, recordKindTransaction)
	}
	rec := transactionRecord{producer: int64(binary.BigEndian.Uint64(producer)), gone: value == nil}
	if rec.gone {
		return group, rec, nil
	}
	r := wire.NewReader(value)
	if _, err := readValueVersion(r, recordKindTransaction); err != nil {
		return "", nil, err
	}
	rec.serial, rec.open, rec.commits = r.Int64(), r.Bool(), r.Read(offsets.LayOutCommits)
	if r.Left() > 0 {
		rec.member, rec.sequence = r.String(maxDecodedNameBytes), r.Int64()
	}
	if err := r.Done(); err != nil {
		return "", nil, fmt.Errorf("%w: kind %d: %w", ErrRecord, recordKindTransaction, err)
	}
	return group, rec, nil
}

// newestValueVersion returns the version in which this release writes a kind of record.
func newestValueVersion(kind int16) int16 {
	if kind == recordKindMember {
		return memberRecordVersion
	}
	return recordValueVersion
}

// readValueVersion rejects a version that this release cannot read. If the value is truncated, r
// reports that instead.
func readValueVersion(r *wire.Reader, kind int16) (int16, error) {
	v, newest := r.Int16(), newestValueVersion(kind)
	if r.Err() == nil && (v < 1 || v > newest) {
		return 0, fmt.Errorf("%w: kind %d has version %d, and this release reads versions up to %d", ErrRecord, kind, v, newest)
	}
	return v, nil
}

// barrierRecord returns a record without content, which decodeRecord skips.
func barrierRecord(timestamp int64) log.Record {
	return log.Record{Timestamp: timestamp, Key: encodeKey(recordKindBarrier, "", "")}
}

func isPerMemberRecordKind(kind int16) bool {
	return kind == recordKindMember || kind == recordKindTargetAssignment || kind == recordKindCurrentAssignment || kind == recordKindMemberOptions ||
		kind == recordKindClassicMember || kind == recordKindShareMember
}

func encodeKey(kind int16, group, member string) []byte {
	b := make([]byte, 0, 2+2+len(group)+2+len(member))
	b = binary.BigEndian.AppendUint16(b, uint16(kind))
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(group))), group...)
	if isPerMemberRecordKind(kind) {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(member))), member...)
	}
	return b
}

func decodeKey(kind int16, b []byte) (group, member string, err error) {
	group, b, ok := cutLengthPrefixedString(b)
	if ok && isPerMemberRecordKind(kind) {
		member, b, ok = cutLengthPrefixedString(b)
	}
	if !ok || len(b) > 0 {
		return "", "", fmt.Errorf("%w: key of kind %d", ErrRecord, kind)
	}
	return group, member, nil
}

func cutLengthPrefixedString(b []byte) (s string, rest []byte, ok bool) {
	if len(b) < 2 {
		return "", nil, false
	}
	n := int(binary.BigEndian.Uint16(b))
	if b = b[2:]; n > len(b) {
		return "", nil, false
	}
	return string(b[:n]), b[n:], true
}
