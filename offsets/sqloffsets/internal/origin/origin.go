// Package origin defines the headers with which an outbox identifies its records, so that a consumer can
// recognize those that are published again after a restore.
package origin

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
)

const (
	// idKey is the header "<source>.<place>.<batch>.<row>", which is the same in each publication of a
	// record. The place is a checksum of the topic and the partition. All numbers are in base 36.
	idKey = "samsa-outbox-id"

	// roundKey is the header with the round. A first publication does not have it.
	roundKey = "samsa-outbox-round"

	// checksumKey is the header with a checksum of the key and the value. It is optional.
	checksumKey = "samsa-outbox-sum"

	base = 36
)

// A Sequence orders the records of one source.
type Sequence struct{ Batch, Row int64 }

// Compare returns -1, 0 or 1, like [cmp.Compare].
func (s Sequence) Compare(t Sequence) int {
	return cmp.Or(cmp.Compare(s.Batch, t.Batch), cmp.Compare(s.Row, t.Row))
}

// An Origin identifies one publication of an outbox's record.
type Origin struct {
	Source   int64 // tells the outbox from all others
	Sequence Sequence

	// Round is zero in a first publication. Otherwise it grows each time that a relay begins to publish
	// records again. Sequences ascend within a round.
	Round int64
}

func place(rec *samsa.Record) int64 {
	return int64(crc32.Update(uint32(rec.Partition), crc32.IEEETable, []byte(rec.Topic)))
}

// Add returns rec with the headers of o. The record's partition must be final.
func (o Origin) Add(rec samsa.Record) samsa.Record {
	id := make([]byte, 0, 48)
	for _, n := range [...]int64{o.Source, place(&rec), o.Sequence.Batch, o.Sequence.Row} {
		id = strconv.AppendInt(append(id, '.'), n, base)
	}
	rec.Headers = append(slices.Clip(rec.Headers), samsa.Header{Key: idKey, Value: id[1:]})
	if o.Round != 0 {
		rec.Headers = append(rec.Headers, samsa.Header{Key: roundKey, Value: strconv.AppendInt(nil, o.Round, base)})
	}
	return rec
}

// Seal returns rec with a header that invalidates its origin in a record with another key or value.
func Seal(rec samsa.Record) samsa.Record {
	rec.Headers = append(slices.Clip(rec.Headers), samsa.Header{Key: checksumKey, Value: []byte(checksum(&rec))})
	return rec
}

func checksum(rec *samsa.Record) string {
	sum := crc32.Update(uint32(len(rec.Key)), crc32.IEEETable, rec.Key)
	sum = crc32.Update(sum, crc32.IEEETable, rec.Value)
	return strconv.FormatUint(uint64(sum), base)
}

// Remove deletes the headers of an origin, in place.
func Remove(rec *samsa.Record) {
	rec.Headers = slices.DeleteFunc(rec.Headers, func(h samsa.Header) bool {
		return h.Key == idKey || h.Key == roundKey || h.Key == checksumKey
	})
}

// Of returns the origin of rec. It returns false if the headers are missing or malformed, or have been
// copied from a record of another topic or partition, or from a sealed one with other content.
func Of(rec *samsa.Record) (Origin, bool) {
	id, round := "", "0"
	var sum string
	for _, h := range rec.Headers {
		switch h.Key {
		case idKey:
			id = string(h.Value)
		case roundKey:
			round = string(h.Value)
		case checksumKey:
			sum = string(h.Value)
		}
	}
	if strings.Count(id, ".") != 3 {
		return Origin{}, false
	}
	if round != "0" && sum != "" && sum != checksum(rec) {
		return Origin{}, false
	}
	var numbers [5]int64
	for i, field := range append(strings.Split(id, "."), round) {
		n, err := strconv.ParseInt(field, base, 64)
		if err != nil {
			return Origin{}, false
		}
		numbers[i] = n
	}
	return Origin{numbers[0], Sequence{numbers[2], numbers[3]}, numbers[4]}, numbers[1] == place(rec)
}
