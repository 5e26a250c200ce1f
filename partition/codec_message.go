package partition

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// A message is encoded as its fields in declaration order. Integers have the width of their types,
// lists are prefixed with a uvarint length, and everything else is encoded as in codec.go.

// Minimum encoded sizes of list elements.
const (
	minEncodedReadPartitionSize = minEncodedIDSize + 4 + 8 + 4
	minEncodedReadResultSize    = 2 + 8 + 8 + 4 + 4
	minEncodedFollowerSize      = 4 + 8
	encodedOpenTransactionSize  = 8 + 2 + 8 + 8
)

// Encode appends m to a message.
func (m *ProduceRequest) Encode(w *wire.Writer) {
	w.Grow(minEncodedIDSize + 4 + 1 + 4)
	m.ID.Encode(w)
	w.Int32(int32(m.Epoch))
	w.Uint8(uint8(m.Acks))
	w.Int32(m.TimeoutMs)
	if m.Transaction != "" {
		w.Field(1, m.encodeTransaction)
	}
	encodeFlagField(w, 2, m.MayResume)
	encodeInt64Field(w, 3, int64(m.ProducerIssuedAt))
	encodeFlagField(w, 4, m.DeferJoin)
	encodeFlagField(w, 5, m.NewWork)
	encodeInt64Field(w, 6, int64(m.Purpose))
}

// NewProducerAge is the greatest age of a producer whose [ProduceRequest] has ProducerIssuedAt.
const NewProducerAge = 2 * time.Hour

// MaxTransactionalID is the maximum length of a transactional ID, in bytes.
const MaxTransactionalID = 1024

func (m ProduceRequest) encodeTransaction(w *wire.Writer) {
	w.String(m.Transaction)
	w.Bool(m.Join)
}

// DecodeProduceRequest is the inverse of Encode. As with all message decoders in this package, its
// errors match [wire.ErrMalformed].
func DecodeProduceRequest(b []byte) (ProduceRequest, error) {
	d := newDecoder(b)
	m := d.readProduceRequest()
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Transaction, m.Join = r.String(MaxTransactionalID), r.Bool()
		case 2:
			m.MayResume = r.Bool()
		case 3:
			m.ProducerIssuedAt = log.Offset(r.Int64())
		case 4:
			m.DeferJoin = r.Bool()
		case 5:
			m.NewWork = r.Bool()
		case 6:
			m.Purpose = Purpose(r.Int64())
		}
	})
	return m, err
}

func (d *decoder) readProduceRequest() ProduceRequest {
	m := ProduceRequest{ID: DecodeID(&d.Reader), Epoch: d.readLeaderEpoch(), Acks: Acks(d.Uint8()), TimeoutMs: d.Int32()}
	if m.Acks < AcksAll || m.Acks > AcksNone {
		d.failMalformedf("%v", m.Acks)
	}
	return m
}

// Encode appends m to a message.
func (m *ProduceResponse) Encode(w *wire.Writer) {
	w.Grow(2 + 8 + 4 + 4)
	w.Int16(int16(m.Code))
	w.Int64(int64(m.First))
	w.Int32(int32(m.Epoch))
	w.Int32(int32(m.Leader))
	encodeInt64Field(w, 1, int64(m.Start))
	encodeInt64Field(w, 2, m.AppendTime)
	if reason := m.Reason; reason != "" {
		w.Field(3, func(w *wire.Writer) { w.String(reason) })
	}
	encodeInt64Field(w, 4, m.TransactionBytes)
}

// MaxReasonBytes limits ProduceResponse.Reason.
const MaxReasonBytes = 2 << 10

// encodeInt64Field appends an optional field unless v is 0. Unlike [wire.Writer.Field], it does not
// allocate.
func encodeInt64Field(w *wire.Writer, number int, v int64) {
	if v != 0 {
		w.Count(number)
		w.Count(8)
		w.Int64(v)
	}
}

// encodeFlagField appends an optional field if set is true. It does not allocate either.
func encodeFlagField(w *wire.Writer, number int, set bool) {
	if set {
		w.Count(number)
		w.Count(1)
		w.Bool(true)
	}
}

// readFlagField reads the optional fields of a message whose only one is a flag.
func (d *decoder) readFlagField(number int) (set bool, err error) {
	err = d.readOptionalFields(func(field int, r *wire.Reader) { set = set || field == number && r.Bool() })
	return set, err
}

// DecodeProduceResponse is the inverse of Encode.
func DecodeProduceResponse(b []byte) (ProduceResponse, error) {
	d := newDecoder(b)
	return d.readProduceResponse()
}

// readProduceResponse reads the rest of a message, including its optional fields.
func (d *decoder) readProduceResponse() (ProduceResponse, error) {
	m := ProduceResponse{Code: d.readErrorCode(), First: d.readOffset(), Epoch: d.readLeaderEpoch(), Leader: d.readBrokerID()}
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Start = log.Offset(r.Int64())
		case 2:
			m.AppendTime = r.Int64()
		case 3:
			m.Reason = r.String(MaxReasonBytes)
		case 4:
			m.TransactionBytes = r.Int64()
		}
	})
	return m, err
}

// Encode appends m to a message.
func (m *ReadRequest) Encode(w *wire.Writer) {
	w.Int32(m.MaxWaitMs)
	w.Int32(m.MinBytes)
	w.Int32(m.MaxBytes)
	encodeList(w, m.Partitions, ReadPartition.encode)
	encodeFlagField(w, 1, m.Uncommitted)
	encodeFlagField(w, 2, m.Fill)
}

// DecodeReadRequest is the inverse of Encode.
func DecodeReadRequest(b []byte) (ReadRequest, error) {
	d := newDecoder(b)
	m := ReadRequest{MaxWaitMs: d.Int32(), MinBytes: d.Int32(), MaxBytes: d.Int32()}
	m.Partitions = decodeList(d, maxListLength, minEncodedReadPartitionSize, func(*wire.Reader) ReadPartition { return d.readPartitionRequest() })
	err := d.readFlagFields(&m.Uncommitted, &m.Fill)
	return m, err
}

// Encode appends m to a message.
func (m *ReadResponse) Encode(w *wire.Writer) {
	encodeList(w, m.Partitions, ReadAnswer.encode)
	m.encodeRemovedField(w)
	encodeUndecidedField(w, 2, m.Partitions)
}

func (m *ReadResponse) encodeRemovedField(w *wire.Writer) {
	if !slices.ContainsFunc(m.Partitions, func(p ReadAnswer) bool { return p.RemovedKnown }) {
		return
	}
	w.Count(1) // an optional field, written without the allocation of wire.Writer.Field
	w.Count(8 * len(m.Partitions))
	for _, p := range m.Partitions {
		if !p.RemovedKnown {
			p.Removed = -1
		}
		w.Int64(int64(p.Removed))
	}
}

// DecodeReadResponse is the inverse of Encode.
func DecodeReadResponse(b []byte) (ReadResponse, error) {
	d := newDecoder(b)
	var m ReadResponse
	m.Partitions = decodeList(d, maxListLength, minEncodedReadResultSize, func(*wire.Reader) ReadAnswer { return d.readPartitionResult() })
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		for i := 0; field == 1 && i < len(m.Partitions); i++ {
			if removed := log.Offset(r.Int64()); removed >= 0 {
				m.Partitions[i].Removed, m.Partitions[i].RemovedKnown = removed, true
			}
		}
		for i := 0; field == 2 && i < len(m.Partitions); i++ {
			m.Partitions[i].Undecided = log.Offset(r.Int64())
		}
	})
	return m, err
}

// Encode appends m to a message.
func (m *InfoRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	encodeFlagField(w, 1, m.Size)
	encodeFlagField(w, 2, m.Transactions)
	if m.FindNext {
		w.Field(3, func(w *wire.Writer) { w.Int64(int64(m.From)) })
	}
	if m.Producers != 0 {
		w.Field(4, func(w *wire.Writer) { w.Int32(m.Producers) })
	}
	// Field 5 belongs to InfoRequest in package internal/protocol.
}

// DecodeInfoRequest is the inverse of Encode.
func DecodeInfoRequest(b []byte) (InfoRequest, error) {
	d := newDecoder(b)
	m := InfoRequest{ID: DecodeID(&d.Reader)}
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Size = r.Bool()
		case 2:
			m.Transactions = r.Bool()
		case 3:
			m.FindNext, m.From = true, log.Offset(r.Int64())
		case 4:
			m.Producers = r.Int32()
		}
	})
	return m, err
}

// Encode appends m to a message.
func (m *InfoResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Epoch))
	w.Int32(int32(m.Leader))
	w.Int64(int64(m.Start))
	w.Int64(int64(m.HighWatermark))
	w.Int64(int64(m.End))
	w.Count(len(m.Followers))
	for _, f := range m.Followers {
		w.Int32(int32(f.ID))
		w.Int64(int64(f.Held))
	}
	w.String(m.Damage[:min(len(m.Damage), maxTextLength)])
	w.Field(1, func(w *wire.Writer) {
		if m.Size > 0 {
			w.Int64(m.Size)
		}
	})
	w.Field(2, func(w *wire.Writer) {
		if m.EpochsSinceStart != 0 {
			w.Int32(int32(m.EpochsSinceStart))
		}
	})
	encodeInt64Field(w, 3, int64(m.Undecided+m.ReadAhead)) // backups of earlier releases must not read ahead
	if m.NextKnown {
		w.Field(4, func(w *wire.Writer) { w.Int64(int64(m.Next)) })
	}
	if len(m.Open) > 0 {
		w.Field(5, func(w *wire.Writer) { encodeList(w, m.Open, OpenTransaction.encode) })
	}
	if len(m.Producers) > 0 {
		w.Field(6, func(w *wire.Writer) { encodeList(w, m.Producers, encodeProducerState) })
	}
	encodeInt64Field(w, 7, int64(m.ReadAhead))
}

func (t OpenTransaction) encode(w *wire.Writer) {
	w.Int64(t.ProducerID)
	w.Int16(t.ProducerEpoch)
	w.Int64(int64(t.First))
	w.Int64(t.AgeMs)
}

// DecodeInfoResponse is the inverse of Encode.
func DecodeInfoResponse(b []byte) (InfoResponse, error) {
	d := newDecoder(b)
	m := InfoResponse{
		Code: d.readErrorCode(), Epoch: d.readLeaderEpoch(), Leader: d.readBrokerID(),
		Start: d.readOffset(), HighWatermark: d.readOffset(), End: d.readOffset(),
	}
	m.Followers = decodeList(d, maxReplicaListLength, minEncodedFollowerSize, func(*wire.Reader) FollowerAnswer {
		return FollowerAnswer{ID: d.readBrokerID(), Held: d.readOffset()}
	})
	m.Damage = d.String(maxTextLength)
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Size = r.Int64()
		case 2:
			m.EpochsSinceStart = Epoch(r.Int32())
		case 3:
			m.Undecided = log.Offset(r.Int64())
		case 4:
			m.Next, m.NextKnown = log.Offset(r.Int64()), true
		case 5:
			m.Open = wire.List(r, maxListLength, encodedOpenTransactionSize, func() OpenTransaction {
				return OpenTransaction{ProducerID: r.Int64(), ProducerEpoch: r.Int16(), First: log.Offset(r.Int64()), AgeMs: r.Int64()}
			})
		case 6:
			m.Producers = readProducerStates(r)
		case 7:
			m.ReadAhead = log.Offset(r.Int64())
			m.Undecided -= m.ReadAhead
		}
	})
	return m, err
}

// Encode appends m to a message.
func (m *FindTimeRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Int64(m.Time)
	encodeFlagField(w, 1, m.Uncommitted)
}

// DecodeFindTimeRequest is the inverse of Encode.
func DecodeFindTimeRequest(b []byte) (FindTimeRequest, error) {
	d := newDecoder(b)
	m := FindTimeRequest{ID: DecodeID(&d.Reader), Time: d.Int64()}
	var err error
	m.Uncommitted, err = d.readFlagField(1)
	return m, err
}

// Encode appends m to a message.
func (m *FindMaxTimeRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	encodeFlagField(w, 1, m.Uncommitted)
}

// DecodeFindMaxTimeRequest is the inverse of Encode.
func DecodeFindMaxTimeRequest(b []byte) (FindMaxTimeRequest, error) {
	d := newDecoder(b)
	m := FindMaxTimeRequest{ID: DecodeID(&d.Reader)}
	var err error
	m.Uncommitted, err = d.readFlagField(1)
	return m, err
}

// Encode appends m to a message.
func (m *FindTimeResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Epoch))
	w.Int32(int32(m.Leader))
	w.Bool(m.Found)
	w.Int64(int64(m.Offset))
}

// DecodeFindTimeResponse is the inverse of Encode.
func DecodeFindTimeResponse(b []byte) (FindTimeResponse, error) {
	d := newDecoder(b)
	m := FindTimeResponse{Code: d.readErrorCode(), Epoch: d.readLeaderEpoch(), Leader: d.readBrokerID(), Found: d.Bool(), Offset: d.readOffset()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *DeleteBeforeRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Int64(int64(m.Before))
}

// DecodeDeleteBeforeRequest is the inverse of Encode.
func DecodeDeleteBeforeRequest(b []byte) (DeleteBeforeRequest, error) {
	d := newDecoder(b)
	m := DeleteBeforeRequest{ID: DecodeID(&d.Reader), Before: d.readOffset()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *DeleteBeforeResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Epoch))
	w.Int32(int32(m.Leader))
	w.Int64(int64(m.Start))
}

// DecodeDeleteBeforeResponse is the inverse of Encode.
func DecodeDeleteBeforeResponse(b []byte) (DeleteBeforeResponse, error) {
	d := newDecoder(b)
	m := DeleteBeforeResponse{Code: d.readErrorCode(), Epoch: d.readLeaderEpoch(), Leader: d.readBrokerID(), Start: d.readOffset()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *MetadataRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.After))
	w.Int32(int32(m.Controller))
	w.Int32(m.MaxWaitMs)
	w.ID(m.Cluster)
}

// DecodeMetadataRequest is the inverse of Encode.
func DecodeMetadataRequest(b []byte) (MetadataRequest, error) {
	d := newDecoder(b)
	m := MetadataRequest{After: d.readOffset(), Controller: BrokerID(d.Int32()), MaxWaitMs: d.Int32(), Cluster: d.ID()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message. Every partition must have a state.
func (m *Image) Encode(w *wire.Writer) {
	w.ID(m.Cluster)
	w.Int64(int64(m.Offset))
	w.Int32(int32(m.Controller))
	encodeBrokerIDs(w, m.Voters)
	encodeList(w, m.Brokers, Broker.Encode)
	encodeList(w, m.Topics, Topic.encode)
	w.Field(1, func(w *wire.Writer) {
		if m.Level > 1 {
			w.Int32(m.Level)
		}
	})
	w.Field(2, func(w *wire.Writer) { encodeTopicKeyHashes(w, m.Topics) })
	w.Field(3, func(w *wire.Writer) { encodeTopicCleanupSettings(w, m.Topics) })
	w.Field(4, func(w *wire.Writer) {
		if m.Resize.Version > 0 {
			encodeResizeState(w, m.Resize, m.Replication)
		}
	})
	w.Field(5, func(w *wire.Writer) {
		if m.Recovery.Offset > 0 {
			m.Recovery.encode(w)
		}
	})
	w.Field(6, func(w *wire.Writer) {
		if len(m.PinnedLeaders) > 0 {
			encodeList(w, m.PinnedLeaders, PinLeader.encode)
		}
	})
	w.Field(7, func(w *wire.Writer) { encodeTopicAdditions(w, m.Topics) })
	w.Field(8, func(w *wire.Writer) {
		if len(m.Restored) > 0 {
			encodeRestored(w, m.Restored)
		}
	})
	w.Field(9, func(w *wire.Writer) {
		if len(m.Predecessors) > 0 {
			encodeList(w, m.Predecessors, func(id UUID, w *wire.Writer) { w.ID(id) })
		}
	})
	w.Field(10, func(w *wire.Writer) {
		if len(m.PartitionCounts) > 0 {
			encodePartitionCounts(w, m.PartitionCounts)
		}
	})
	w.Field(11, func(w *wire.Writer) {
		if len(m.Placements)+len(m.VoterPlacement.Home) > 0 {
			encodePlacements(w, m.VoterPlacement, m.Placements)
		}
	})
	w.Field(12, m.encodeACLSummary)
	w.Field(13, func(w *wire.Writer) {
		if m.ReportsAge {
			w.Int64(int64(m.Age))
		}
	})
	w.Field(14, func(w *wire.Writer) { encodeTopicsWithKeyHistory(w, m.Topics) })
	w.Field(15, func(w *wire.Writer) { encodeTopicMarks(w, m.Topics) })
}

// DecodeImage is the inverse of Encode.
func DecodeImage(b []byte) (Image, error) {
	d := newDecoder(b)
	m := Image{Cluster: d.ID(), Offset: d.readOffset(), Controller: d.readBrokerID(), Voters: decodeBrokerIDs(&d.Reader)}
	m.Brokers = decodeList(d, maxListLength, minEncodedBrokerSize, decodeBroker)
	d.keyHash = XXHash64 // field 2 lists the topics that have another
	m.Topics = decodeList(d, maxListLength, minEncodedTopicSize, func(*wire.Reader) Topic { return d.readTopic() })
	var marks map[int]optionalMarks
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Level = r.Int32()
		case 2:
			decodeTopicKeyHashes(r, m.Topics)
		case 3:
			decodeTopicCleanupSettings(r, m.Topics)
		case 4:
			m.decodeResizeState(r)
		case 5:
			m.Recovery = decodeRecovery(r)
		case 6:
			m.PinnedLeaders = wire.List(r, maxListLength, minEncodedIDSize+4, func() PinLeader { return decodePinLeader(r) })
		case 7:
			decodeTopicAdditions(r, m.Topics)
		case 8:
			m.Restored = decodeRestored(r)
		case 9:
			m.Predecessors = wire.List(r, maxListLength, 16, func() UUID { return r.ID() })
		case 10:
			m.PartitionCounts = decodePartitionCounts(r)
		case 11:
			m.decodePlacements(r)
		case 12:
			m.decodeACLSummary(r)
		case 13:
			m.Age = time.Duration(r.Int64())
			m.ReportsAge = true
		case 14:
			decodeTopicsWithKeyHistory(r, m.Topics)
		case 15:
			marks = decodeTopicMarks(r)
		}
	})
	for i := range m.Topics {
		m.Topics[i].Config = marks[i].applyTo(m.Topics[i].Config)
	}
	return m, err
}

// Encode appends m to a message.
func (m *CreateTopicRequest) Encode(w *wire.Writer) {
	m.Config.encode(w)
	w.Field(1, func(w *wire.Writer) {
		if m.Config.KeyHash != 0 {
			w.Uint8(m.Config.KeyHash.wireValue())
		}
	})
	w.Field(2, m.Config.encodeCleanupSettingsIfSet)
	w.Field(3, m.Config.encodeTimestampSettingsIfSet)
	w.Field(4, func(w *wire.Writer) {
		if m.KafkaConfigs != "" {
			w.String(m.KafkaConfigs)
		}
	})
	w.Field(5, m.Config.encodeKeyHistoryIfSet)
	w.Field(6, func(w *wire.Writer) { // a controller that skips it creates the topic with XXHash64
		if m.ChooseKeyHash {
			w.Bool(true)
		}
	})
	w.Field(7, m.Config.encodeMarksIfChosen)
}

// DecodeCreateTopicRequest is the inverse of Encode. The config is not validated.
func DecodeCreateTopicRequest(b []byte) (CreateTopicRequest, error) {
	d := newDecoder(b)
	m := CreateTopicRequest{Config: d.readTopicConfig()}
	var marks optionalMarks
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Config.KeyHash = decodeKeyHash(r)
		case 2:
			m.Config.decodeCleanupSettings(r)
		case 3:
			m.Config.decodeTimestampSettings(r)
		case 4:
			m.KafkaConfigs = r.String(maxKafkaConfigsLength)
		case 5:
			m.Config.KeyHistory = r.Bool()
		case 6:
			m.ChooseKeyHash = r.Bool()
		case 7:
			marks = decodeMarks(r)
		}
	})
	m.Config = marks.applyTo(m.Config)
	return m, err
}

// Encode appends m to a message. It truncates a long Text.
func (m *CreateTopicResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Text[:min(len(m.Text), maxTextLength)])
	w.ID(m.Topic)
	w.Int64(int64(m.Offset))
	w.Int32(int32(m.Controller))
	w.Field(1, func(w *wire.Writer) {
		if m.Existed {
			w.Bool(true)
		}
	})
}

// DecodeCreateTopicResponse is the inverse of Encode.
func DecodeCreateTopicResponse(b []byte) (CreateTopicResponse, error) {
	d := newDecoder(b)
	m := CreateTopicResponse{
		Code: d.readErrorCode(), Text: d.String(maxTextLength), Topic: d.ID(), Offset: d.readOffset(), Controller: d.readBrokerID(),
	}
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		if field == 1 {
			m.Existed = r.Bool()
		}
	})
	return m, err
}

func (d *decoder) readErrorCode() Code    { return Code(d.Int16()) }
func (d *decoder) readLeaderEpoch() Epoch { return Epoch(d.Int32()) }
func (d *decoder) readOffset() log.Offset { return log.Offset(d.Int64()) }
func (d *decoder) readBrokerID() BrokerID { return BrokerID(d.Int32()) }
