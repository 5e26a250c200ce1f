package partition

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// An entry of the metadata log is a list of records:
//
//	version  1 byte, 1
//	count    uvarint
//	count times:
//	  type   1 byte
//	  fields in the order of the struct
//
//	type 1 RegisterBroker   broker, ids
//	     2 ChangeBroker     id int32, epoch int64, fenced bool, status
//	     3 CreateTopic      topic, members
//	     4 ChangeTopic      id 16 bytes, config, config
//	     5 ChangePartition  id, state, members
//	     6 DeleteTopic      id 16 bytes
//	     7 AddPartitions    id 16 bytes, expect int64, uvarint and that many states, members
//	     8 SetLevel         level int32; written from level 2 on
//	     9 CreateTopic      hash, then as type 3; if the KeyHash of the topic is not XXHash64
//	    10 ChangeTopic      hash, then as type 4; likewise
//	    11 RemoveBroker     id int32, epoch int64; written from level 3 on
//	    12 CreateTopic      as type 3, then extension; from level 4 on, if a cleanup setting is set
//	    13 ChangeTopic      as type 4, then an extension for each config; likewise
//	    14 PinLeader        id, leader int32; written from level 5 on
//	    15 SetResize        resize; written from level 5 on
//	    16 CreateTopic      topic, extension, additions, members; from level 6 on, if an addition is set
//	    17 ChangeTopic      id 16 bytes, then twice: config, extension, timestamps, Kafka configs
//	                        string; likewise
//	    18 RestoreTopic     topic, extension, additions, members, mark string; from level 7 on
//	    19 FinishRestore    mark string; from level 7 on
//	    20 SetPlacement     id, explicit bool, home: uvarint and that many int32; from level 9 on
//	    21 SetVoterPlacement  home, goal: each uvarint and that many int32; changing bool; likewise
//	    22 ConfirmDeletions broker int32, through int64; likewise
//	    23 BeginOutage      broker int32, epoch int64; likewise
//	    24 EndOutages       leader int32; likewise
//	    25 ChangeACLs       blob with a change (partition/acl/codec.go); from level 10 on
//	    26 CreateTopic      as type 16; from level 14 on, if the topic has KeyHistory
//	    27 ChangeTopic      as type 17, then KeyHistory bool for each config; likewise
//	    28 RestoreTopic     as type 18; likewise
//	    29 with choices     the type and fields of a CreateTopic, ChangeTopic or RestoreTopic, then marks
//	                        for each config; from level 16 on, if any differ from those of
//	                        [TopicConfig.WithoutChoices], which apply to all other records
//
//	broker   id int32, epoch int64, addr string, rack string, directory 16 bytes,
//	         incarnation 16 bytes, fenced bool, status, voter only bool
//	status   1 byte: bit 0 stopping, bit 1 full
//	topic    id 16 bytes, config, uvarint and that many states
//	config   name string, partitions int64, replicas int64, min ISR int64, retention
//	         int64 of nanoseconds, retention bytes int64, segment bytes int64, max batch
//	         bytes int64, compact bool, durability 1 byte
//	hash     1 byte, the KeyHash of all configs that follow
//	extension  key hash 1 byte; segment age, min and max compaction lag and tombstone
//	         retention, each int64 of nanoseconds; compact and delete bool
//	marks    1 byte, the settings that are defaults: bit 0 Retention, 1 RetentionBytes, 2 KeyHash
//	timestamps log append time bool; max timestamp age and ahead, each int64 of nanoseconds
//	additions  timestamps, Kafka configs string, formerly compacted bool
//	state    replicas, origin, target, ISR, ELR, last known ELR: each uvarint and that
//	         many int32; leader int32, epoch int32, partition epoch int32, recovering bool,
//	         lossy epoch int32
//	resize   version int64, phase 1 byte; brokers, drained, former voters: each uvarint and that
//	         many int32; bytes per second int64, former replicas int32, raise replicas bool
//	id       topic 16 bytes, partition int32
//	ids      uvarint and that many of id
//	members  uvarint and that many of id int32, epoch int64
//
// A released record type is supported forever, and changing its fields requires a new type. The
// version covers only the framing around the records.
const recordsFormatVersion = 1

const (
	typeRegisterBroker = iota + 1
	typeChangeBroker
	typeCreateTopic
	typeChangeTopic
	typeChangePartition
	typeDeleteTopic
	typeAddPartitions
	typeSetLevel
	typeCreateTopicWithKeyHash
	typeChangeTopicWithKeyHash
	typeRemoveBroker
	typeCreateTopicExtended
	typeChangeTopicExtended
	typePinLeader
	typeSetResize
	typeCreateTopicComplete
	typeChangeTopicComplete
	typeRestoreTopic
	typeFinishRestore
	typeSetPlacement
	typeSetVoterPlacement
	typeConfirmDeletions
	typeBeginOutage
	typeEndOutages
	typeChangeACLs
	typeCreateTopicWithKeyHistory
	typeChangeTopicWithKeyHistory
	typeRestoreTopicWithKeyHistory
	typeWithChoices
)

// Decoding limits, which are far above anything that is written, and the minimum encoded sizes of
// list elements.
const (
	maxTextLength        = 4 << 10
	maxListLength        = 1 << 20
	maxReplicaListLength = 1 << 12 // length of a replica list or of a subset such as the ISR
	minEncodedStateSize  = 6 + 3*4 + 1 + 4
	minEncodedBrokerSize = 4 + 8 + 1 + 1 + 16 + 16 + 1 + 1 + 1
	minEncodedIDSize     = 16 + 4
	minEncodedMemberSize = 4 + 8
	minEncodedTopicSize  = 16 + 1 + 7*8 + 1 + 1 + 1
)

// EncodeRecords encodes recs as one entry of the metadata log.
func EncodeRecords(recs []Record) []byte {
	var w wire.Writer
	w.Uint8(recordsFormatVersion)
	w.Count(len(recs))
	for _, rec := range recs {
		marks := marksToStore(rec)
		if marks != nil {
			w.Uint8(typeWithChoices)
		}
		encodeRecord(&w, rec)
		for _, m := range marks {
			w.Uint8(uint8(m))
		}
	}
	return w.Bytes()
}

func encodeRecord(w *wire.Writer, rec Record) {
	switch r := rec.(type) {
	case RegisterBroker:
		w.Uint8(typeRegisterBroker)
		r.Broker.Encode(w)
		encodeList(w, r.Suspect, ID.Encode)
	case ChangeBroker:
		w.Uint8(typeChangeBroker)
		w.Int32(int32(r.ID))
		w.Int64(int64(r.Epoch))
		w.Bool(r.Fenced)
		w.Uint8(packBrokerStatusFlags(r.Stopping, r.Full))
	case CreateTopic:
		r.encode(w)
	case ChangeTopic:
		r.encode(w)
	case ChangePartition:
		w.Uint8(typeChangePartition)
		r.ID.Encode(w)
		r.State.Encode(w)
		encodeList(w, r.Members, Member.Encode)
	case DeleteTopic:
		w.Uint8(typeDeleteTopic)
		w.ID(r.Topic)
	case AddPartitions:
		w.Uint8(typeAddPartitions)
		w.ID(r.Topic)
		w.Int64(int64(r.Expect))
		encodeList(w, r.Partitions, (*State).Encode)
		encodeList(w, r.Members, Member.Encode)
	case SetLevel:
		w.Uint8(typeSetLevel)
		w.Int32(r.Level)
	case RemoveBroker:
		w.Uint8(typeRemoveBroker)
		w.Int32(int32(r.ID))
		w.Int64(int64(r.Epoch))
	case PinLeader:
		w.Uint8(typePinLeader)
		r.encode(w)
	case SetResize:
		w.Uint8(typeSetResize)
		r.Resize.encode(w)
	case RestoreTopic:
		r.encode(w)
	case FinishRestore:
		w.Uint8(typeFinishRestore)
		w.String(r.Mark)
	case SetPlacement:
		w.Uint8(typeSetPlacement)
		r.encode(w)
	case SetVoterPlacement:
		w.Uint8(typeSetVoterPlacement)
		r.Placement.encode(w)
	case ConfirmDeletions:
		w.Uint8(typeConfirmDeletions)
		w.Int32(int32(r.Broker))
		w.Int64(int64(r.Through))
	case BeginOutage:
		w.Uint8(typeBeginOutage)
		r.Broker.Encode(w)
	case EndOutages:
		w.Uint8(typeEndOutages)
		w.Int32(int32(r.Leader))
	case ChangeACLs:
		w.Uint8(typeChangeACLs)
		w.Blob(r.Change)
	}
}

// DecodeRecords is the inverse of [EncodeRecords]. If the entry has a version or record type that
// this release does not know, the error matches [Unsupported].
func DecodeRecords(b []byte) ([]Record, error) {
	d := newDecoder(b)
	if v := d.Uint8(); d.Err() == nil && v != recordsFormatVersion {
		return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata entry of version %d", v)}
	}
	n := d.Count(maxListLength, 1)
	recs := make([]Record, 0, min(n, 1024))
	for range n {
		kind := d.Uint8()
		if d.failed() {
			break
		}
		rec, ok := d.readRecordWithMarks(kind)
		if !ok {
			return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata record of type %d", kind)}
		}
		recs = append(recs, rec)
	}
	if err := d.Done(); err != nil {
		return nil, fmt.Errorf("metadata entry: %w", err)
	}
	return recs, nil
}

func (d *decoder) readRecord(kind uint8) (Record, bool) {
	switch kind {
	case typeRegisterBroker:
		return RegisterBroker{Broker: decodeBroker(&d.Reader), Suspect: decodeList(d, maxListLength, minEncodedIDSize, DecodeID)}, true
	case typeChangeBroker:
		r := ChangeBroker{ID: BrokerID(d.Int32()), Epoch: BrokerEpoch(d.Int64()), Fenced: d.Bool()}
		r.Stopping, r.Full = readBrokerStatusFlags(&d.Reader)
		return r, true
	case typeCreateTopic, typeCreateTopicWithKeyHash:
		d.readKeyHash(kind == typeCreateTopicWithKeyHash)
		return CreateTopic{Topic: d.readTopic(), Members: decodeList(d, maxListLength, minEncodedMemberSize, decodeMember)}, true
	case typeChangeTopic, typeChangeTopicWithKeyHash:
		d.readKeyHash(kind == typeChangeTopicWithKeyHash)
		return ChangeTopic{Topic: d.ID(), Expect: d.readTopicConfig(), Config: d.readTopicConfig()}, true
	case typeCreateTopicExtended:
		r := CreateTopic{Topic: d.readTopic(), Members: decodeList(d, maxListLength, minEncodedMemberSize, decodeMember)}
		d.readExtensionFields(&r.Topic.Config)
		return r, true
	case typeChangeTopicExtended:
		r := ChangeTopic{Topic: d.ID(), Expect: d.readTopicConfig(), Config: d.readTopicConfig()}
		d.readExtensionFields(&r.Expect, &r.Config)
		return r, true
	case typeCreateTopicComplete:
		return CreateTopic{Topic: d.readCompleteTopic(), Members: decodeList(d, maxListLength, minEncodedMemberSize, decodeMember)}, true
	case typeChangeTopicComplete:
		r := d.readCompleteChangeTopic()
		if !r.needsCompleteEncoding() {
			d.failMalformedf("complete topic record without a setting that needs it")
		}
		return r, true
	case typeCreateTopicWithKeyHistory:
		return CreateTopic{Topic: d.readTopicWithKeyHistory(), Members: decodeList(d, maxListLength, minEncodedMemberSize, decodeMember)}, true
	case typeChangeTopicWithKeyHistory:
		return d.readChangeTopicWithKeyHistory(), true
	case typeChangePartition:
		return ChangePartition{
			ID: DecodeID(&d.Reader), State: DecodeState(&d.Reader),
			Members: decodeList(d, maxReplicaListLength, minEncodedMemberSize, decodeMember),
		}, true
	case typeDeleteTopic:
		return DeleteTopic{Topic: d.ID()}, true
	case typeAddPartitions:
		return AddPartitions{
			Topic: d.ID(), Expect: d.readInt(), Partitions: d.readPartitionStates(),
			Members: decodeList(d, maxListLength, minEncodedMemberSize, decodeMember),
		}, true
	case typeSetLevel:
		return SetLevel{Level: d.readMetadataLevel()}, true
	case typeRemoveBroker:
		return RemoveBroker{ID: BrokerID(d.Int32()), Epoch: BrokerEpoch(d.Int64())}, true
	case typePinLeader:
		return decodePinLeader(&d.Reader), true
	case typeSetResize:
		return SetResize{Resize: decodeResize(&d.Reader)}, true
	case typeRestoreTopic, typeRestoreTopicWithKeyHistory:
		r := d.readRestoreTopic()
		r.Topic.Config.KeyHistory = kind == typeRestoreTopicWithKeyHistory
		return r, true
	case typeFinishRestore:
		return FinishRestore{Mark: d.String(MaxRestoreMark)}, true
	case typeSetPlacement:
		return decodeSetPlacement(&d.Reader), true
	case typeSetVoterPlacement:
		return SetVoterPlacement{decodeVoterPlacement(&d.Reader)}, true
	case typeConfirmDeletions:
		return ConfirmDeletions{BrokerID(d.Int32()), d.readOffset()}, true
	case typeBeginOutage:
		return BeginOutage{decodeMember(&d.Reader)}, true
	case typeEndOutages:
		return EndOutages{BrokerID(d.Int32())}, true
	case typeChangeACLs:
		return d.readChangeACLs(), true
	default:
		return nil, false
	}
}

// Encode appends id to a message.
func (id ID) Encode(w *wire.Writer) {
	w.ID(id.Topic)
	w.Int32(int32(id.Partition))
}

// DecodeID reads an [ID] from r.
func DecodeID(r *wire.Reader) ID {
	return ID{Topic: r.ID(), Partition: PartitionID(r.Int32())}
}

// EncodeIDs appends a list of ids to a message.
func EncodeIDs(w *wire.Writer, ids []ID) {
	w.Grow(len(ids) * (16 + 4))
	encodeList(w, ids, ID.Encode)
}

// DecodeIDs reads a list of at most limit IDs from r.
func DecodeIDs(r *wire.Reader, limit int) []ID {
	return wire.List(r, limit, minEncodedIDSize, func() ID { return DecodeID(r) })
}

// Encode appends m to a message.
func (m Member) Encode(w *wire.Writer) {
	w.Int32(int32(m.ID))
	w.Int64(int64(m.Epoch))
}

// decodeMember reads a [Member] from r.
func decodeMember(r *wire.Reader) Member {
	return Member{ID: BrokerID(r.Int32()), Epoch: BrokerEpoch(r.Int64())}
}

// Encode appends s to a message.
func (s State) Encode(w *wire.Writer) {
	for _, set := range [][]BrokerID{s.Replicas, s.Origin, s.Target, s.ISR, s.ELR, s.LastKnownELR} {
		encodeBrokerIDs(w, set)
	}
	w.Int32(int32(s.Leader))
	w.Int32(int32(s.Epoch))
	w.Int32(int32(s.PartitionEpoch))
	w.Bool(s.Recovering)
	w.Int32(int32(s.LossyEpoch))
}

// DecodeState reads a [State] from r, without validating it.
func DecodeState(r *wire.Reader) State {
	return State{
		Replicas:       decodeBrokerIDs(r),
		Origin:         decodeBrokerIDs(r),
		Target:         decodeBrokerIDs(r),
		ISR:            decodeBrokerIDs(r),
		ELR:            decodeBrokerIDs(r),
		LastKnownELR:   decodeBrokerIDs(r),
		Leader:         BrokerID(r.Int32()),
		Epoch:          log.Epoch(r.Int32()),
		PartitionEpoch: PartitionEpoch(r.Int32()),
		Recovering:     r.Bool(),
		LossyEpoch:     log.Epoch(r.Int32()),
	}
}

func encodeBrokerIDs(w *wire.Writer, ids []BrokerID) {
	w.Count(len(ids))
	for _, id := range ids {
		w.Int32(int32(id))
	}
}

func decodeBrokerIDs(r *wire.Reader) []BrokerID {
	n := r.Count(maxReplicaListLength, 4)
	if n == 0 {
		return nil
	}
	ids := make([]BrokerID, n)
	for i := range ids {
		ids[i] = BrokerID(r.Int32())
	}
	return ids
}

// Encode appends b to a message.
func (b Broker) Encode(w *wire.Writer) {
	w.Int32(int32(b.ID))
	w.Int64(int64(b.Epoch))
	w.String(b.Addr)
	w.String(b.Rack)
	w.ID(b.Directory)
	w.ID(b.Incarnation)
	w.Bool(b.Fenced)
	w.Uint8(packBrokerStatusFlags(b.Stopping, b.Full))
	w.Bool(b.VoterOnly)
}

// decodeBroker reads a [Broker] from r.
func decodeBroker(r *wire.Reader) Broker {
	b := Broker{
		ID:          BrokerID(r.Int32()),
		Epoch:       BrokerEpoch(r.Int64()),
		Addr:        r.String(maxTextLength),
		Rack:        r.String(maxTextLength),
		Directory:   r.ID(),
		Incarnation: r.ID(),
		Fenced:      r.Bool(),
	}
	b.Stopping, b.Full = readBrokerStatusFlags(r)
	b.VoterOnly = r.Bool()
	return b
}

const (
	brokerFlagStopping = 1 << iota
	brokerFlagDiskFull
)

// packBrokerStatusFlags packs a broker's Stopping and Full flags into one byte.
func packBrokerStatusFlags(stopping, full bool) (v uint8) {
	if stopping {
		v |= brokerFlagStopping
	}
	if full {
		v |= brokerFlagDiskFull
	}
	return v
}

func readBrokerStatusFlags(r *wire.Reader) (stopping, full bool) {
	v := r.Flags(brokerFlagStopping | brokerFlagDiskFull)
	return v&brokerFlagStopping != 0, v&brokerFlagDiskFull != 0
}

func (t Topic) encode(w *wire.Writer) {
	w.ID(t.ID)
	t.Config.encode(w)
	encodeList(w, t.Partitions, (*State).Encode)
}

func (d *decoder) readTopic() Topic {
	return Topic{ID: d.ID(), Config: d.readTopicConfig(), Partitions: d.readPartitionStates()}
}

func (d *decoder) readPartitionStates() []*State {
	return decodeList(d, maxListLength, minEncodedStateSize, func(r *wire.Reader) *State {
		s := DecodeState(r)
		return &s
	})
}

func (c TopicConfig) encode(w *wire.Writer) {
	w.String(c.Name)
	w.Int64(int64(c.Partitions))
	w.Int64(int64(c.Replicas))
	w.Int64(int64(c.MinISR))
	w.Int64(int64(c.Retention))
	w.Int64(c.RetentionBytes)
	w.Int64(c.SegmentBytes)
	w.Int64(int64(c.MaxBatchBytes))
	w.Bool(c.Compact)
	w.Uint8(uint8(c.Durability))
}

func (d *decoder) readTopicConfig() TopicConfig {
	return TopicConfig{
		Name:           d.String(maxTextLength),
		Partitions:     d.readInt(),
		Replicas:       d.readInt(),
		MinISR:         d.readInt(),
		Retention:      time.Duration(d.Int64()),
		RetentionBytes: d.Int64(),
		SegmentBytes:   d.Int64(),
		MaxBatchBytes:  d.readInt(),
		Compact:        d.Bool(),
		Durability:     Durability(d.Uint8()),
		KeyHash:        d.keyHash,
	}
}

// A decoder is a wire.Reader that also records errors for invalid values.
type decoder struct {
	wire.Reader
	err     error
	keyHash KeyHash // applies to the configurations decoded next
}

func newDecoder(b []byte) *decoder { return &decoder{Reader: *wire.NewReader(b)} }

func (d *decoder) failed() bool { return d.err != nil || d.Err() != nil }

// failMalformedf records an error that matches wire.ErrMalformed, unless decoding has already
// failed.
func (d *decoder) failMalformedf(format string, args ...any) {
	if !d.failed() {
		d.err = fmt.Errorf("%w: %s", wire.ErrMalformed, fmt.Sprintf(format, args...))
	}
}

// Done overrides the Reader's method to report invalid values as well.
func (d *decoder) Done() error {
	if d.err != nil {
		return d.err
	}
	return d.Reader.Done()
}

// skipOptionalFields skips any optional fields that newer releases have added to a message, and
// returns the first decoding error.
func (d *decoder) skipOptionalFields() error { return d.readOptionalFields(nil) }

// readOptionalFields is like skipOptionalFields, but passes each optional field to known.
func (d *decoder) readOptionalFields(known func(field int, content *wire.Reader)) error {
	if d.err != nil {
		return d.err
	}
	return d.Reader.Rest(known)
}

// readInt decodes an int64 that must fit in an int, which has only 32 bits on some platforms.
func (d *decoder) readInt() int {
	v := d.Int64()
	if int64(int(v)) != v {
		d.failMalformedf("%d is too large", v)
	}
	return int(v)
}

func encodeList[T any](w *wire.Writer, list []T, encode func(T, *wire.Writer)) {
	w.Count(len(list))
	for _, v := range list {
		encode(v, w)
	}
}

// decodeList decodes a list of at most limit elements, each of at least minSize bytes. It returns
// nil for an empty list.
func decodeList[T any](d *decoder, limit, minSize int, decode func(*wire.Reader) T) []T {
	n := d.Count(limit, minSize)
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = decode(&d.Reader)
	}
	return list
}
