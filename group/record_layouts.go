package group

import (
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A stateRecord is a record of a group's or member's state: any record but a commit or a
// transaction. This file has the fields of each kind. Their common key, version and tombstone are in
// record_codec.go.
type stateRecord interface {
	Record
	envelope() recordEnvelope
	// encodeFields writes the part of the value that follows the version.
	encodeFields(w *wire.Writer)
}

// A recordEnvelope holds the properties that every stateRecord has.
type recordEnvelope struct {
	kind      int16
	member    string // empty in a record of the whole group
	tombstone bool
}

// decodeFields is the inverse of encodeFields. kind must be that of a stateRecord.
func decodeFields(r *wire.Reader, kind, version int16, member string) stateRecord {
	switch kind {
	case recordKindGroupEpoch:
		return decodeEpochRecord(r)
	case recordKindGroup:
		return decodeGroupRecord(r)
	case recordKindSubscriptionSpec:
		return decodeSubscriptionSpecRecord(r)
	case recordKindTopics:
		return decodeTopicsRecord(r)
	case recordKindMember:
		return decodeMemberRecord(r, member, version)
	case recordKindMemberOptions:
		return decodeOptionsRecord(r, member)
	case recordKindClassicGroup:
		return decodeClassicGroupRecord(r)
	case recordKindClassicMember:
		return decodeClassicMemberRecord(r, member)
	case recordKindShareGroup:
		return shareGroupRecord{r.Read((*share.Header).Layout)}
	case recordKindShareMember:
		return shareMemberRecord{member, new(r.Read((*share.Member).Layout))}
	case recordKindTargetEpoch:
		return decodeTargetEpochRecord(r)
	case recordKindTargetAssignment:
		return decodeTargetRecord(r, member)
	default:
		return decodeCurrentRecord(r, member)
	}
}

func tombstoneRecord(kind int16, member string) stateRecord {
	switch kind {
	case recordKindGroupEpoch:
		return EpochRecord{Gone: true}
	case recordKindGroup:
		return GroupRecord{Gone: true}
	case recordKindSubscriptionSpec:
		return subscriptionSpecRecord{}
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
	case recordKindShareGroup:
		return shareGroupRecord{}
	case recordKindShareMember:
		return shareMemberRecord{id: member}
	case recordKindTargetEpoch:
		return TargetEpochRecord{Gone: true}
	case recordKindTargetAssignment:
		return TargetRecord{Gone: true, Member: member}
	default:
		return CurrentRecord{Gone: true, Member: member}
	}
}

func (rec EpochRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindGroupEpoch, tombstone: rec.Gone}
}

func (rec EpochRecord) encodeFields(w *wire.Writer) {
	w.Int32(int32(rec.Epoch))
	w.Int64(rec.Changed)
}

func decodeEpochRecord(r *wire.Reader) EpochRecord {
	return EpochRecord{Epoch: GroupEpoch(r.Int32()), Changed: r.Int64()}
}

func (rec GroupRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindGroup, tombstone: rec.Gone}
}

func (rec GroupRecord) encodeFields(w *wire.Writer) {
	w.Int64(int64(rec.Began))
	w.Int64(rec.RetentionMs)
}

func decodeGroupRecord(r *wire.Reader) GroupRecord {
	return GroupRecord{Began: log.Offset(r.Int64()), RetentionMs: r.Int64()}
}

func (rec TopicsRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindTopics, tombstone: rec.Gone}
}

func (rec TopicsRecord) encodeFields(w *wire.Writer) {
	w.Grow(len(rec.Topics) * (usualNameBytes + 16 + 4))
	w.Count(len(rec.Topics))
	for _, t := range rec.Topics {
		w.String(t.Name)
		w.ID(t.ID)
		w.Int32(int32(t.Partitions))
	}
}

func decodeTopicsRecord(r *wire.Reader) TopicsRecord {
	return TopicsRecord{Topics: wire.List(r, maxTopics, 21, func() Topic {
		return Topic{Name: r.String(maxDecodedNameBytes), ID: r.ID(), Partitions: int(r.Int32())}
	})}
}

func (rec MemberRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindMember, member: rec.Member, tombstone: rec.Gone}
}

func (rec MemberRecord) encodeFields(w *wire.Writer) {
	w.Int64(rec.Joined)
	w.Write(rec.Topics, layOutTopicNames)
	w.Int32(rec.SessionMs)
	w.Int32(rec.RebalanceMs)
	w.String(rec.Rack)
	w.String(rec.Client)
	w.Write(rec.Home, layOutHome)
}

func decodeMemberRecord(r *wire.Reader, member string, version int16) MemberRecord {
	rec := MemberRecord{
		Member: member, Joined: r.Int64(), Topics: r.Read(layOutTopicNames),
		SessionMs: r.Int32(), RebalanceMs: r.Int32(), Rack: r.String(maxDecodedNameBytes), Client: r.String(maxDecodedNameBytes),
	}
	if version >= memberRecordVersion {
		rec.Home = r.Read(layOutHome)
	}
	return rec
}

func (rec OptionsRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindMemberOptions, member: rec.Member, tombstone: rec.Gone}
}

func (rec OptionsRecord) encodeFields(w *wire.Writer) {
	w.String(rec.Instance)
	w.Bool(rec.Away)
	w.String(rec.Assignor)
}

func decodeOptionsRecord(r *wire.Reader, member string) OptionsRecord {
	return OptionsRecord{Member: member, Instance: r.String(maxDecodedNameBytes), Away: r.Bool(), Assignor: r.String(maxDecodedNameBytes)}
}

func (rec classicGroupRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindClassicGroup, tombstone: rec.header == nil}
}

func (rec classicGroupRecord) encodeFields(w *wire.Writer) {
	rec.header.Layout(w.Codec())
}

func decodeClassicGroupRecord(r *wire.Reader) classicGroupRecord {
	return classicGroupRecord{new(r.Read((*classic.Header).Layout))}
}

func (rec classicMemberRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindClassicMember, member: rec.id, tombstone: rec.member == nil}
}

func (rec classicMemberRecord) encodeFields(w *wire.Writer) {
	rec.member.Layout(w.Codec())
}

func decodeClassicMemberRecord(r *wire.Reader, member string) classicMemberRecord {
	return classicMemberRecord{member, new(r.Read((*classic.Member).Layout))}
}

func (rec TargetEpochRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindTargetEpoch, tombstone: rec.Gone}
}

func (rec TargetEpochRecord) encodeFields(w *wire.Writer) {
	w.Int32(int32(rec.Epoch))
}

func decodeTargetEpochRecord(r *wire.Reader) TargetEpochRecord {
	return TargetEpochRecord{Epoch: GroupEpoch(r.Int32())}
}

func (rec TargetRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindTargetAssignment, member: rec.Member, tombstone: rec.Gone}
}

func (rec TargetRecord) encodeFields(w *wire.Writer) {
	w.Write(rec.Partitions, partition.LayOutIDs)
}

func decodeTargetRecord(r *wire.Reader, member string) TargetRecord {
	return TargetRecord{Member: member, Partitions: r.Read(partition.LayOutIDs)}
}

func (rec CurrentRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindCurrentAssignment, member: rec.Member, tombstone: rec.Gone}
}

func (rec CurrentRecord) encodeFields(w *wire.Writer) {
	w.Int64(int64(rec.Version))
	w.Int32(int32(rec.Epoch))
	w.Int32(int32(rec.Previous))
	w.Uint8(uint8(rec.State))
	encodeAssignedPartitions(w, rec.Assigned)
	encodeAssignedPartitions(w, rec.Pending)
}

func decodeCurrentRecord(r *wire.Reader, member string) CurrentRecord {
	return CurrentRecord{
		Member: member, Version: Version(r.Int64()), Epoch: MemberEpoch(r.Int32()), Previous: MemberEpoch(r.Int32()),
		State: State(r.Uint8()), Assigned: decodeAssignedPartitions(r), Pending: decodeAssignedPartitions(r),
	}
}

func encodeAssignedPartitions(w *wire.Writer, all []AssignedPartition) {
	w.Grow(len(all) * (16 + 4 + 4))
	w.Count(len(all))
	for _, g := range all {
		g.ID.Layout(w.Codec())
		w.Int32(int32(g.Epoch))
	}
}

func decodeAssignedPartitions(r *wire.Reader) []AssignedPartition {
	return wire.List(r, maxListLength, 24, func() AssignedPartition {
		return AssignedPartition{ID: r.Read((*partition.ID).Layout), Epoch: MemberEpoch(r.Int32())}
	})
}

func (rec shareGroupRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindShareGroup, tombstone: rec.header == share.Header{}}
}

func (rec shareGroupRecord) encodeFields(w *wire.Writer) { rec.header.Layout(w.Codec()) }

func (rec shareMemberRecord) envelope() recordEnvelope {
	return recordEnvelope{kind: recordKindShareMember, member: rec.id, tombstone: rec.member == nil}
}

func (rec shareMemberRecord) encodeFields(w *wire.Writer) { rec.member.Layout(w.Codec()) }
