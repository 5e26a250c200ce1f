package replica

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Decoding limits, which are far above the needs of any real cluster, and encoded sizes.
const (
	maxPartitionsPerFetch   = 1 << 16 // per fetch
	maxReplicasPerPartition = 1 << 10 // per partition

	maxFetchHeaderBytes    = 4 + 8 + 8 + 4 + 4 + 4 + 1 + 8 + 5 // upper bound on a fetch message without its partitions
	partitionIDBytes       = 16 + 4
	requestPartitionBytes  = partitionIDBytes + 4 + 8 + 4 + 8 + 8 + 4 + 8 + 8
	responsePartitionBytes = partitionIDBytes + 2 + 1 + 4 + 8 + 8 + 8 + 8 + 8
	isrMemberBytes         = 4 + 8
)

// Encode appends the message to w.
func (m *FetchRequest) Encode(w *wire.Writer) {
	w.Grow(maxFetchHeaderBytes + len(m.Partitions)*requestPartitionBytes)
	w.Int32(int32(m.From))
	w.Int64(int64(m.BrokerEpoch))
	w.Int64(m.Sequence)
	w.Int32(m.MaxWaitMs)
	w.Int32(m.MinBytes)
	w.Int32(m.MaxBytes)
	w.Bool(m.Cold)
	w.Int64(m.After)
	w.Count(len(m.Partitions))
	for i := range m.Partitions {
		p := &m.Partitions[i]
		p.ID.Encode(w)
		w.Int32(int32(p.Epoch))
		w.Int64(int64(p.Fetch))
		w.Int32(int32(p.LastEpoch))
		w.Int64(int64(p.Ack))
		w.Int64(int64(p.Start))
		w.Int32(p.MaxBytes)
		w.Int64(int64(p.HighWatermark))
		w.Int64(int64(p.Removed))
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchPartition) bool { return p.Throttled }) {
		w.Field(1, m.encodeThrottled)
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchPartition) bool { return p.Behind }) {
		w.Field(2, m.encodeCatchUp)
	}
	if m.DeferInSession {
		w.Field(4, encodeTrue)
	}
}

func encodeTrue(w *wire.Writer) { w.Bool(true) }

func (m *FetchRequest) encodeCatchUp(w *wire.Writer) {
	for i := range m.Partitions {
		w.Bool(m.Partitions[i].Behind)
		w.Bool(m.Partitions[i].CaughtUp)
	}
}

func (m *FetchRequest) encodeThrottled(w *wire.Writer) {
	for i := range m.Partitions {
		w.Bool(m.Partitions[i].Throttled)
	}
}

// decodeOptionalField skips field 3, the padding of a probe; see package replica/connectivity.
func (m *FetchRequest) decodeOptionalField(field int, r *wire.Reader) {
	switch field {
	case 1:
		for i := range m.Partitions {
			m.Partitions[i].Throttled = r.Bool()
		}
	case 2:
		for i := range m.Partitions {
			m.Partitions[i].Behind = r.Bool()
			m.Partitions[i].CaughtUp = r.Bool()
		}
	case 4:
		m.DeferInSession = r.Bool()
	}
}

// Decode parses a message written by Encode. It reuses the memory of m.
func (m *FetchRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	*m = FetchRequest{
		From:        partition.BrokerID(r.Int32()),
		BrokerEpoch: partition.BrokerEpoch(r.Int64()),
		Sequence:    r.Int64(),
		MaxWaitMs:   r.Int32(),
		MinBytes:    r.Int32(),
		MaxBytes:    r.Int32(),
		Cold:        r.Bool(),
		After:       r.Int64(),
		Partitions:  m.Partitions[:0],
	}
	n := r.Count(maxPartitionsPerFetch, requestPartitionBytes)
	m.Partitions = slices.Grow(m.Partitions, n)[:n]
	for i := range m.Partitions {
		m.Partitions[i] = FetchPartition{
			ID:            partition.DecodeID(r),
			Epoch:         log.Epoch(r.Int32()),
			Fetch:         log.Offset(r.Int64()),
			LastEpoch:     log.Epoch(r.Int32()),
			Ack:           log.Offset(r.Int64()),
			Start:         log.Offset(r.Int64()),
			MaxBytes:      r.Int32(),
			HighWatermark: log.Offset(r.Int64()),
			Removed:       log.Offset(r.Int64()),
		}
	}
	return r.Rest(m.decodeOptionalField)
}

// Encode appends the message to w.
func (m *FetchResponse) Encode(w *wire.Writer) {
	w.Grow(maxFetchHeaderBytes + len(m.Partitions)*responsePartitionBytes)
	w.Int16(int16(m.Code))
	w.Bool(m.Lost)
	w.Count(len(m.Partitions))
	for i := range m.Partitions {
		p := &m.Partitions[i]
		p.ID.Encode(w)
		w.Int16(int16(p.Code))
		w.Bool(p.Diverging)
		w.Int32(int32(p.DivergingEpoch))
		w.Int64(int64(p.DivergingEnd))
		w.Int64(int64(p.HighWatermark))
		w.Int64(int64(p.Start))
		w.Int64(int64(p.End))
		w.Int64(int64(p.Removed))
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchAnswer) bool { return p.FirstRecordStoredAt != 0 || p.LastRecordStoredAt != 0 }) {
		w.Field(1, m.encodeRecordStorageTimes)
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchAnswer) bool { return p.AppendedBytes != 0 }) {
		w.Field(2, m.encodeAppendedBytes)
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchAnswer) bool { return p.LeaderTime != 0 }) {
		w.Field(3, m.encodeLeaderTimes)
	}
	if slices.ContainsFunc(m.Partitions, func(p FetchAnswer) bool { return p.CaughtUp }) {
		w.Field(4, m.encodeCaughtUp)
	}
	if m.DeferInSession {
		w.Field(5, encodeTrue)
	}
}

func (m *FetchResponse) encodeCaughtUp(w *wire.Writer) {
	for i := range m.Partitions {
		w.Bool(m.Partitions[i].CaughtUp)
	}
}

func (m *FetchResponse) encodeLeaderTimes(w *wire.Writer) {
	for i := range m.Partitions {
		w.Int64(m.Partitions[i].LeaderTime)
	}
}

func (m *FetchResponse) encodeAppendedBytes(w *wire.Writer) {
	for i := range m.Partitions {
		w.Int64(m.Partitions[i].AppendedBytes)
	}
}

func (m *FetchResponse) encodeRecordStorageTimes(w *wire.Writer) {
	for i := range m.Partitions {
		w.Int64(m.Partitions[i].FirstRecordStoredAt)
		w.Int64(m.Partitions[i].LastRecordStoredAt)
	}
}

func (m *FetchResponse) decodeOptionalField(field int, r *wire.Reader) {
	switch field {
	case 1:
		for i := range m.Partitions {
			m.Partitions[i].FirstRecordStoredAt, m.Partitions[i].LastRecordStoredAt = r.Int64(), r.Int64()
		}
	case 2:
		for i := range m.Partitions {
			m.Partitions[i].AppendedBytes = r.Int64()
		}
	case 3:
		for i := range m.Partitions {
			m.Partitions[i].LeaderTime = r.Int64()
		}
	case 4:
		for i := range m.Partitions {
			m.Partitions[i].CaughtUp = r.Bool()
		}
	case 5:
		m.DeferInSession = r.Bool()
	}
}

// Decode parses a message written by Encode. It reuses the memory of m.
func (m *FetchResponse) Decode(b []byte) error {
	r := wire.NewReader(b)
	*m = FetchResponse{Code: partition.Code(r.Int16()), Lost: r.Bool(), Partitions: m.Partitions[:0]}
	n := r.Count(maxPartitionsPerFetch, responsePartitionBytes)
	m.Partitions = slices.Grow(m.Partitions, n)[:n]
	for i := range m.Partitions {
		m.Partitions[i] = FetchAnswer{
			ID:             partition.DecodeID(r),
			Code:           partition.Code(r.Int16()),
			Diverging:      r.Bool(),
			DivergingEpoch: log.Epoch(r.Int32()),
			DivergingEnd:   log.Offset(r.Int64()),
			HighWatermark:  log.Offset(r.Int64()),
			Start:          log.Offset(r.Int64()),
			End:            log.Offset(r.Int64()),
			Removed:        log.Offset(r.Int64()),
		}
	}
	return r.Rest(m.decodeOptionalField)
}

// Encode appends the message to w.
func (m *AlterISR) Encode(w *wire.Writer) {
	w.Int32(int32(m.From))
	w.Int64(int64(m.BrokerEpoch))
	m.ID.Encode(w)
	w.Int32(int32(m.Epoch))
	w.Int32(int32(m.PartitionEpoch))
	w.Count(len(m.ISR))
	for _, member := range m.ISR {
		w.Int32(int32(member.ID))
		w.Int64(int64(member.Epoch))
	}
	w.Bool(m.Recovered)
}

// DecodeAlterISR parses a message written by [AlterISR.Encode].
func DecodeAlterISR(b []byte) (AlterISR, error) {
	r := wire.NewReader(b)
	m := AlterISR{
		From:           partition.BrokerID(r.Int32()),
		BrokerEpoch:    partition.BrokerEpoch(r.Int64()),
		ID:             partition.DecodeID(r),
		Epoch:          log.Epoch(r.Int32()),
		PartitionEpoch: partition.PartitionEpoch(r.Int32()),
	}
	if n := r.Count(maxReplicasPerPartition, isrMemberBytes); n > 0 {
		m.ISR = make([]partition.Member, n)
	}
	for i := range m.ISR {
		m.ISR[i] = partition.Member{ID: partition.BrokerID(r.Int32()), Epoch: partition.BrokerEpoch(r.Int64())}
	}
	m.Recovered = r.Bool()
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *AlterISRAnswer) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Controller))
	m.State.Encode(w)
}

// DecodeAlterISRAnswer parses a message written by [AlterISRAnswer.Encode].
func DecodeAlterISRAnswer(b []byte) (AlterISRAnswer, error) {
	r := wire.NewReader(b)
	m := AlterISRAnswer{
		Code: partition.Code(r.Int16()), Controller: partition.BrokerID(r.Int32()), State: partition.DecodeState(r),
	}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *Discard) Encode(w *wire.Writer) {
	w.Int32(int32(m.From))
	w.Int64(int64(m.BrokerEpoch))
	m.ID.Encode(w)
	w.Int32(int32(m.Epoch))
}

// DecodeDiscard parses a message written by [Discard.Encode].
func DecodeDiscard(b []byte) (Discard, error) {
	r := wire.NewReader(b)
	m := Discard{
		From: partition.BrokerID(r.Int32()), BrokerEpoch: partition.BrokerEpoch(r.Int64()),
		ID: partition.DecodeID(r), Epoch: log.Epoch(r.Int32()),
	}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *DiscardAnswer) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Controller))
}

// DecodeDiscardAnswer parses a message written by [DiscardAnswer.Encode].
func DecodeDiscardAnswer(b []byte) (DiscardAnswer, error) {
	r := wire.NewReader(b)
	m := DiscardAnswer{Code: partition.Code(r.Int16()), Controller: partition.BrokerID(r.Int32())}
	return m, r.Rest(nil)
}
