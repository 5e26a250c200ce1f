package partition

import (
	"fmt"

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
		w.Write(r.Broker, (*Broker).layout)
		w.Write(r.Suspect, LayOutIDs)
	case ChangeBroker:
		w.Uint8(typeChangeBroker)
		w.Write(r, layOutBrokerChange)
	case CreateTopic:
		r.encode(w)
	case ChangeTopic:
		r.encode(w)
	case ChangePartition:
		w.Uint8(typeChangePartition)
		w.Write(r, layOutPartitionChange)
	case DeleteTopic:
		w.Uint8(typeDeleteTopic)
		w.ID(r.Topic)
	case AddPartitions:
		w.Uint8(typeAddPartitions)
		w.Write(r, layOutAddedPartitions)
	case SetLevel:
		w.Uint8(typeSetLevel)
		w.Int32(r.Level)
	case RemoveBroker:
		w.Uint8(typeRemoveBroker)
		w.Int32(int32(r.ID))
		w.Int64(int64(r.Epoch))
	case PinLeader:
		w.Uint8(typePinLeader)
		w.Write(r, layOutPin)
	case SetResize:
		w.Uint8(typeSetResize)
		w.Write(r.Resize, layOutResize)
	case RestoreTopic:
		r.encode(w)
	case FinishRestore:
		w.Uint8(typeFinishRestore)
		w.String(r.Mark)
	case SetPlacement:
		w.Uint8(typeSetPlacement)
		w.Write(r.ID, (*ID).Layout)
		w.Write(r.Placement, layOutPlacement)
	case SetVoterPlacement:
		w.Uint8(typeSetVoterPlacement)
		w.Write(r.Placement, layOutVoterPlacement)
	case ConfirmDeletions:
		w.Uint8(typeConfirmDeletions)
		w.Int32(int32(r.Broker))
		w.Int64(int64(r.Through))
	case BeginOutage:
		w.Uint8(typeBeginOutage)
		w.Write(r.Broker, (*Member).Layout)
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
	r := wire.NewReader(b)
	if v := r.Uint8(); r.Err() == nil && v != recordsFormatVersion {
		return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata entry of version %d", v)}
	}
	n := r.Count(maxListLength, 1)
	recs := make([]Record, 0, min(n, 1024))
	for range n {
		kind := r.Uint8()
		if r.Err() != nil {
			break
		}
		rec, ok := readRecordWithMarks(r, kind)
		if !ok {
			return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata record of type %d", kind)}
		}
		recs = append(recs, rec)
	}
	if err := r.Done(); err != nil {
		return nil, fmt.Errorf("metadata entry: %w", err)
	}
	return recs, nil
}

func readRecord(r *wire.Reader, kind uint8) (Record, bool) {
	switch kind {
	case typeRegisterBroker:
		return RegisterBroker{Broker: r.Read((*Broker).layout), Suspect: r.Read(LayOutIDs)}, true
	case typeChangeBroker:
		return r.Read(layOutBrokerChange), true
	case typeCreateTopic, typeCreateTopicWithKeyHash:
		return CreateTopic{Topic: readBasicTopic(r, kind == typeCreateTopicWithKeyHash), Members: r.Read(layOutMembers)}, true
	case typeChangeTopic, typeChangeTopicWithKeyHash:
		hash := readKeyHash(r, kind == typeChangeTopicWithKeyHash)
		rec := r.Read(layOutBasicChange)
		rec.Expect.KeyHash, rec.Config.KeyHash = hash, hash
		return rec, true
	case typeCreateTopicExtended:
		rec := CreateTopic{Topic: r.Read(layOutBasicTopic), Members: r.Read(layOutMembers)}
		readExtensions(r, &rec.Topic.Config)
		return rec, true
	case typeChangeTopicExtended:
		rec := r.Read(layOutBasicChange)
		readExtensions(r, &rec.Expect, &rec.Config)
		return rec, true
	case typeCreateTopicComplete:
		return CreateTopic{Topic: readCompleteTopic(r), Members: r.Read(layOutMembers)}, true
	case typeChangeTopicComplete:
		rec := r.Read(layOutCompleteChange)
		if !rec.hasAdditions() {
			r.Failf("complete topic record without a setting that needs it")
		}
		return rec, true
	case typeCreateTopicWithKeyHistory:
		return CreateTopic{Topic: readTopicWithKeyHistory(r), Members: r.Read(layOutMembers)}, true
	case typeChangeTopicWithKeyHistory:
		return r.Read(layOutChangeWithKeyHistory), true
	case typeChangePartition:
		return r.Read(layOutPartitionChange), true
	case typeDeleteTopic:
		return DeleteTopic{Topic: r.ID()}, true
	case typeAddPartitions:
		return r.Read(layOutAddedPartitions), true
	case typeSetLevel:
		return SetLevel{Level: readMetadataLevel(r)}, true
	case typeRemoveBroker:
		return RemoveBroker{ID: BrokerID(r.Int32()), Epoch: BrokerEpoch(r.Int64())}, true
	case typePinLeader:
		return r.Read(layOutPin), true
	case typeSetResize:
		return SetResize{Resize: r.Read(layOutResize)}, true
	case typeRestoreTopic, typeRestoreTopicWithKeyHistory:
		rec := r.Read(layOutRestoredTopic)
		rec.Topic.Config.KeyHistory = kind == typeRestoreTopicWithKeyHistory
		return rec, true
	case typeFinishRestore:
		return FinishRestore{Mark: r.String(MaxRestoreMark)}, true
	case typeSetPlacement:
		return SetPlacement{r.Read((*ID).Layout), r.Read(layOutPlacement)}, true
	case typeSetVoterPlacement:
		return SetVoterPlacement{r.Read(layOutVoterPlacement)}, true
	case typeConfirmDeletions:
		return ConfirmDeletions{BrokerID(r.Int32()), log.Offset(r.Int64())}, true
	case typeBeginOutage:
		return BeginOutage{r.Read((*Member).Layout)}, true
	case typeEndOutages:
		return EndOutages{BrokerID(r.Int32())}, true
	case typeChangeACLs:
		return readChangeACLs(r), true
	default:
		return nil, false
	}
}

func layOutBrokerChange(r *ChangeBroker, c *wire.Codec) {
	c.Int32(&r.ID)
	c.Int64(&r.Epoch)
	c.Bool(&r.Fenced)
	c.Bits(&r.Stopping, &r.Full)
}

func layOutPartitionChange(r *ChangePartition, c *wire.Codec) {
	r.ID.Layout(c)
	r.State.Layout(c)
	for m := range c.List(&r.Members, maxReplicaListLength, minEncodedMemberSize) {
		m.Layout(c)
	}
}

func layOutAddedPartitions(r *AddPartitions, c *wire.Codec) {
	c.ID(&r.Topic)
	c.Int(&r.Expect)
	layOutStates(&r.Partitions, c)
	layOutMembers(&r.Members, c)
}
