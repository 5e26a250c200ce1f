package log

import (
	"encoding/binary"

	"github.com/samsalog/samsa/log/batchheader"
)

// A Marker ends a producer's transaction in one log. It is stored as Kafka's control batch: one
// uncompressed record, whose key and value are
//
//	key    int16  version, 0
//	       int16  0 for an abort, 1 for a commit
//	value  int16  version, 0
//	       int32  coordinator epoch, which is always 0
//	       int64  serial; Kafka's markers end before this field
type Marker struct {
	// ProducerID and ProducerEpoch are those of the transaction's batches.
	ProducerID    int64
	ProducerEpoch int16
	// Serial numbers the transactions of a producer ID in increasing order. It is 0 in a marker
	// from Kafka.
	Serial int64
	Commit bool
}

const (
	markerKeySize   = 4
	markerSerialPos = 6
	markerValueSize = markerSerialPos + 8
)

// Batch encodes the marker. timestamp is in milliseconds since the Unix epoch.
func (m Marker) Batch(timestamp int64) Batch {
	var key [markerKeySize]byte
	var value [markerValueSize]byte
	if m.Commit {
		key[markerKeySize-1] = 1
	}
	binary.BigEndian.PutUint64(value[markerSerialPos:], uint64(m.Serial))
	b := Builder{attributes: batchheader.AttrTransactional | batchheader.AttrControl}
	b.Identify(m.ProducerID, m.ProducerEpoch, -1)
	b.Append(timestamp, key[:], value[:], nil)
	return b.Build()
}

// Transactional reports whether the batch is part of a transaction, or is its marker.
func (b Batch) Transactional() bool { return b.Attributes()&batchheader.AttrTransactional != 0 }

// Control reports whether the batch is a control batch, such as a marker. Its record is not data.
func (b Batch) Control() bool { return b.Attributes()&batchheader.AttrControl != 0 }

// hasData reports whether the batch has records other than a control record.
func (b Batch) hasData() bool { return b.Count() > 0 && !b.Control() }

// Marker decodes a transaction marker. It returns false for any other batch.
func (b Batch) Marker() (Marker, bool) {
	if !b.Control() || b.Compression() != NoCompression {
		return Marker{}, false
	}
	for r, err := range b.Records() {
		if err != nil || len(r.Key) < markerKeySize || binary.BigEndian.Uint16(r.Key[2:]) > 1 {
			break
		}
		m := Marker{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), Commit: r.Key[markerKeySize-1] == 1}
		if len(r.Value) >= markerValueSize {
			m.Serial = int64(binary.BigEndian.Uint64(r.Value[markerSerialPos:]))
		}
		return m, true
	}
	return Marker{}, false
}
