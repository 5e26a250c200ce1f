package group

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/classic"
	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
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
//	               15 a producer's transaction; 13 and 14 belong to package txn
//	       string  group: int16 length and that many bytes
//	       string  member, in the same format; kinds 5, 7, 8, 10 and 12 only
//	       int64   producer ID; kind 15 only
//
//	value  int16   version: 2 for kind 5, otherwise 1
//	       the fields as EncodeRecord writes them, see package wire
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
	recordKindBarrier           = 0x7ffe // no content; once it is committed, so are all earlier records

	recordValueVersion  = 1
	memberRecordVersion = 2 // version of recordKindMember; version 2 added Home
)

// ErrRecord is wrapped by the errors for group records that cannot be decoded.
var ErrRecord = errors.New("unreadable record of a consumer group")

// EncodeRecord encodes the key and value of one of the group's records.
func EncodeRecord(group string, rec Record) (key, value []byte) {
	w := wire.NewWriter(nil)
	switch rec := rec.(type) {
	case CommitRecord:
		key = offsets.EncodeKey(offsets.Key{Group: group, Partition: rec.Partition})
		if rec.Commit != nil {
			value = offsets.EncodeCommit(*rec.Commit)
		}
		return key, value
	case transactionRecord:
		return rec.encode(group)
	case EpochRecord:
		key = encodeKey(recordKindGroupEpoch, group, "")
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.Int32(int32(rec.Epoch))
		w.Int64(rec.Changed)
	case GroupRecord:
		key = encodeKey(recordKindGroup, group, "")
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.Int64(int64(rec.Began))
		w.Int64(rec.RetentionMs)
	case TopicsRecord:
		key = encodeKey(recordKindTopics, group, "")
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.Count(len(rec.Topics))
		for _, t := range rec.Topics {
			w.String(t.Name)
			w.ID(t.ID)
			w.Int32(int32(t.Partitions))
		}
	case MemberRecord:
		key = encodeKey(recordKindMember, group, rec.Member)
		if rec.Gone {
			return key, nil
		}
		w.Int16(memberRecordVersion)
		w.Int64(rec.Joined)
		encodeStrings(w, rec.Topics)
		w.Int32(rec.SessionMs)
		w.Int32(rec.RebalanceMs)
		w.String(rec.Rack)
		w.String(rec.Client)
		rec.Home.encode(w)
	case OptionsRecord:
		key = encodeKey(recordKindMemberOptions, group, rec.Member)
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.String(rec.Instance)
		w.Bool(rec.Away)
		w.String(rec.Assignor)
	case classicGroupRecord:
		key = encodeKey(recordKindClassicGroup, group, "")
		if rec.header == nil {
			return key, nil
		}
		w.Int16(recordValueVersion)
		rec.header.Encode(w)
	case classicMemberRecord:
		key = encodeKey(recordKindClassicMember, group, rec.id)
		if rec.member == nil {
			return key, nil
		}
		w.Int16(recordValueVersion)
		rec.member.Encode(w)
	case TargetEpochRecord:
		key = encodeKey(recordKindTargetEpoch, group, "")
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.Int32(int32(rec.Epoch))
	case TargetRecord:
		key = encodeKey(recordKindTargetAssignment, group, rec.Member)
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		partition.EncodeIDs(w, rec.Partitions)
	case CurrentRecord:
		key = encodeKey(recordKindCurrentAssignment, group, rec.Member)
		if rec.Gone {
			return key, nil
		}
		w.Int16(recordValueVersion)
		w.Int64(int64(rec.Version))
		w.Int32(int32(rec.Epoch))
		w.Int32(int32(rec.Previous))
		w.Uint8(uint8(rec.State))
		encodeAssignedPartitions(w, rec.Assigned)
		encodeAssignedPartitions(w, rec.Pending)
	}
	return key, w.Bytes()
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

// DecodeRecord decodes a record of any group. For a record kind that this release does not know, it
// returns a nil record and no error.
func DecodeRecord(key, value []byte) (group string, rec Record, err error) {
	if len(key) < 2 {
		return "", nil, fmt.Errorf("%w: key of %d bytes", ErrRecord, len(key))
	}
	kind := int16(binary.BigEndian.Uint16(key))
	switch {
	case kind == offsets.KeyVersion:
		return decodeCommit(key, value)
	case kind == recordKindTransaction:
		return decodeTransactionRecord(key[2:], value)
	case kind < recordKindGroupEpoch || kind > recordKindClassicMember:
		return "", nil, nil
	}
	group, member, err := decodeKey(kind, key[2:])
	if err != nil {
		return "", nil, err
	}
	if value == nil {
		return group, tombstoneRecord(kind, member), nil
	}
	r := wire.NewReader(value)
	v, newest := r.Int16(), int16(recordValueVersion)
	if kind == recordKindMember {
		newest = memberRecordVersion
	}
	if r.Err() == nil && (v < 1 || v > newest) {
		return "", nil, fmt.Errorf("%w: kind %d has version %d, and this release reads versions up to %d", ErrRecord, kind, v, newest)
	}
	rec = decodeValue(r, kind, v, member)
	if err := r.Done(); err != nil {
		return "", nil, fmt.Errorf("%w: kind %d: %w", ErrRecord, kind, err)
	}
	return group, rec, nil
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

func (rec transactionRecord) encode(group string) (key, value []byte) {
	key = binary.BigEndian.AppendUint64(encodeKey(recordKindTransaction, group, ""), uint64(rec.producer))
	if rec.gone {
		return key, nil
	}
	w := wire.NewWriter(nil)
	w.Int16(recordValueVersion)
	w.Int64(rec.serial)
	w.Bool(rec.open)
	txn.EncodeCommits(w, rec.commits)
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
	if v := r.Int16(); r.Err() == nil && v != recordValueVersion {
		return "", nil, fmt.Errorf("%w: kind %d has version %d, and this release reads versions up to %d", ErrRecord, recordKindTransaction, v, recordValueVersion)
	}
	rec.serial, rec.open, rec.commits = r.Int64(), r.Bool(), txn.ReadCommits(r)
	if r.Left() > 0 {
		rec.member, rec.sequence = r.String(maxDecodedNameBytes), r.Int64()
	}
	if err := r.Done(); err != nil {
		return "", nil, fmt.Errorf("%w: kind %d: %w", ErrRecord, recordKindTransaction, err)
	}
	return group, rec, nil
}

func decodeValue(r *wire.Reader, kind, version int16, member string) Record {
	switch kind {
	case recordKindGroupEpoch:
		return EpochRecord{Epoch: GroupEpoch(r.Int32()), Changed: r.Int64()}
	case recordKindGroup:
		return GroupRecord{Began: log.Offset(r.Int64()), RetentionMs: r.Int64()}
	case recordKindTopics:
		return TopicsRecord{Topics: wire.List(r, maxTopics, 21, func() Topic {
			return Topic{Name: r.String(maxDecodedNameBytes), ID: r.ID(), Partitions: int(r.Int32())}
		})}
	case recordKindMember:
		rec := MemberRecord{
			Member: member, Joined: r.Int64(), Topics: decodeStrings(r, maxTopics),
			SessionMs: r.Int32(), RebalanceMs: r.Int32(), Rack: r.String(maxDecodedNameBytes), Client: r.String(maxDecodedNameBytes),
		}
		if version >= memberRecordVersion {
			rec.Home = decodeHome(r)
		}
		return rec
	case recordKindMemberOptions:
		return OptionsRecord{Member: member, Instance: r.String(maxDecodedNameBytes), Away: r.Bool(), Assignor: r.String(maxDecodedNameBytes)}
	case recordKindClassicGroup:
		return classicGroupRecord{classic.ReadHeader(r)}
	case recordKindClassicMember:
		return classicMemberRecord{member, classic.ReadMember(r)}
	case recordKindTargetEpoch:
		return TargetEpochRecord{Epoch: GroupEpoch(r.Int32())}
	case recordKindTargetAssignment:
		return TargetRecord{Member: member, Partitions: partition.DecodeIDs(r, maxListLength)}
	default:
		return CurrentRecord{
			Member: member, Version: Version(r.Int64()), Epoch: MemberEpoch(r.Int32()), Previous: MemberEpoch(r.Int32()),
			State: State(r.Uint8()), Assigned: decodeAssignedPartitions(r), Pending: decodeAssignedPartitions(r),
		}
	}
}

func tombstoneRecord(kind int16, member string) Record {
	switch kind {
	case recordKindGroupEpoch:
		return EpochRecord{Gone: true}
	case recordKindGroup:
		return GroupRecord{Gone: true}
	case recordKindTopics:
		return TopicsRecord{Gone: true}
	case recordKindMember:
		return MemberRecord{Gone: true, Member: member}
	case recordKindMemberOptions:
		return OptionsRecord{Gone: true, Member: member}
	case recordKindClassicGroup:
		return classicGroupRecord{}
	case recordKindClassicMember:
		return classicMemberRecord{id: member}
	case recordKindTargetEpoch:
		return TargetEpochRecord{Gone: true}
	case recordKindTargetAssignment:
		return TargetRecord{Gone: true, Member: member}
	default:
		return CurrentRecord{Gone: true, Member: member}
	}
}

// barrierRecord returns a record without content, which DecodeRecord skips.
func barrierRecord(timestamp int64) log.Record {
	return log.Record{Timestamp: timestamp, Key: encodeKey(recordKindBarrier, "", "")}
}

func isPerMemberRecordKind(kind int16) bool {
	return kind == recordKindMember || kind == recordKindTargetAssignment || kind == recordKindCurrentAssignment || kind == recordKindMemberOptions ||
		kind == recordKindClassicMember
}

func encodeKey(kind int16, group, member string) []byte {
	b := binary.BigEndian.AppendUint16(nil, uint16(kind))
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

func encodeAssignedPartitions(w *wire.Writer, all []AssignedPartition) {
	w.Count(len(all))
	for _, g := range all {
		g.ID.Encode(w)
		w.Int32(int32(g.Epoch))
	}
}

func decodeAssignedPartitions(r *wire.Reader) []AssignedPartition {
	return wire.List(r, maxListLength, 24, func() AssignedPartition {
		return AssignedPartition{ID: partition.DecodeID(r), Epoch: MemberEpoch(r.Int32())}
	})
}
