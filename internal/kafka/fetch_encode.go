package kafka

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// minUncopiedRecordBytes is the size from which a partition's records are sent from where they are.
// Fewer bytes are cheaper to copy than to list in a vectored write.
const minUncopiedRecordBytes = 2 << 10

// fetchBufferBytes returns about how much encodeFetchResponse appends to its buffer, and rarely less.
func fetchBufferBytes(resp *kmsg.FetchResponse) int {
	const fieldBytes = 64 // of the response with its header, of a topic, or of a partition
	size := fieldBytes
	for i := range resp.Topics {
		t := &resp.Topics[i]
		size += fieldBytes*(1+len(t.Partitions)) + len(t.Topic)
		for k := range t.Partitions {
			if n := len(t.Partitions[k].RecordBatches); n < minUncopiedRecordBytes {
				size += n
			}
		}
	}
	return size
}

// encodeFetchResponse is like resp.AppendTo, but does not copy the records. The response is the
// concatenation of pieces, which are slices of buf, the extended dst, and of the records.
//
// It encodes only the fields that the listener sets, in versions 4 to 17.
func encodeFetchResponse(dst []byte, resp *kmsg.FetchResponse) (buf []byte, pieces [][]byte) {
	e := fetchEncoder{buf: dst, version: resp.Version, flexible: resp.IsFlexible()}
	e.int32(resp.ThrottleMillis)
	if e.version >= 7 {
		e.int16(resp.ErrorCode)
		e.int32(resp.SessionID)
	}
	e.length(len(resp.Topics))
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if e.version >= 13 {
			e.buf = append(e.buf, t.TopicID[:]...)
		} else {
			e.string(t.Topic)
		}
		e.length(len(t.Partitions))
		for k := range t.Partitions {
			e.partition(&t.Partitions[k])
		}
		e.noTaggedFields()
	}
	e.leaderAddresses(resp.Brokers)

	pieces = make([][]byte, 0, 2*len(e.uncopied)+1)
	done := 0
	for _, r := range e.uncopied {
		pieces, done = append(pieces, e.buf[done:r.pos], r.records), r.pos
	}
	if done < len(e.buf) {
		pieces = append(pieces, e.buf[done:])
	}
	return e.buf, pieces
}

// A fetchEncoder appends the fields of a Fetch response to buf.
type fetchEncoder struct {
	buf      []byte
	uncopied []uncopiedRecords
	version  int16
	flexible bool // lengths are varints, and structures end with tagged fields
}

// uncopiedRecords are records that belong at a position of the encoder's buffer.
type uncopiedRecords struct {
	pos     int
	records []byte
}

func (e *fetchEncoder) partition(p *kmsg.FetchResponseTopicPartition) {
	e.int32(p.Partition)
	e.int16(p.ErrorCode)
	e.int64(p.HighWatermark)
	e.int64(p.LastStableOffset)
	if e.version >= 5 {
		e.int64(p.LogStartOffset)
	}
	e.length(0) // aborted transactions
	if e.version >= 11 {
		e.int32(p.PreferredReadReplica)
	}
	if e.length(len(p.RecordBatches)); len(p.RecordBatches) < minUncopiedRecordBytes {
		e.buf = append(e.buf, p.RecordBatches...)
	} else {
		e.uncopied = append(e.uncopied, uncopiedRecords{len(e.buf), p.RecordBatches})
	}
	if leader := &p.CurrentLeader; e.flexible && (leader.LeaderID != -1 || leader.LeaderEpoch != -1) {
		e.onlyTaggedField(1, func() {
			e.int32(leader.LeaderID)
			e.int32(leader.LeaderEpoch)
			e.noTaggedFields()
		})
	} else {
		e.noTaggedFields()
	}
}

// leaderAddresses ends the response with its tagged fields, which list the brokers that it names.
func (e *fetchEncoder) leaderAddresses(brokers []kmsg.FetchResponseBroker) {
	if !e.flexible || len(brokers) == 0 {
		e.noTaggedFields()
		return
	}
	e.onlyTaggedField(0, func() {
		e.length(len(brokers))
		for _, b := range brokers {
			e.int32(b.NodeID)
			e.string(b.Host)
			e.int32(b.Port)
			if b.Rack == nil {
				e.length(-1)
			} else {
				e.string(*b.Rack)
			}
			e.noTaggedFields()
		}
	})
}

func (e *fetchEncoder) int16(n int16) { e.buf = binary.BigEndian.AppendUint16(e.buf, uint16(n)) }
func (e *fetchEncoder) int32(n int32) { e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(n)) }
func (e *fetchEncoder) int64(n int64) { e.buf = binary.BigEndian.AppendUint64(e.buf, uint64(n)) }

// length encodes the length of an array or of bytes. -1 means null.
func (e *fetchEncoder) length(n int) {
	if e.flexible {
		e.buf = binary.AppendUvarint(e.buf, uint64(n+1))
	} else {
		e.int32(int32(n))
	}
}

func (e *fetchEncoder) string(s string) {
	if e.flexible {
		e.length(len(s))
	} else {
		e.int16(int16(len(s)))
	}
	e.buf = append(e.buf, s...)
}

func (e *fetchEncoder) noTaggedFields() {
	if e.flexible {
		e.buf = append(e.buf, 0)
	}
}

// onlyTaggedField ends a structure with one tagged field, whose value encode appends.
func (e *fetchEncoder) onlyTaggedField(tag byte, encode func()) {
	before := e.buf
	e.buf = nil
	encode()
	e.buf = append(binary.AppendUvarint(append(before, 1, tag), uint64(len(e.buf))), e.buf...)
}
