// Package deadletter (engine internals) is the format of the records in a group's dead-letter topic. Handlers and the coordinators of
// share groups write them, and package service/handle reads them.
package deadletter

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// The keys of the headers that follow those of the original record, starting with HeaderGroup.
const (
	HeaderGroup     = "dead.group"
	HeaderTime      = "dead.time" // timestamp of the original record
	HeaderKey       = "dead.key"  // key of the original record; absent if that is nil
	HeaderTombstone = "dead.tombstone"
	HeaderAttempts  = "dead.attempts"
	HeaderReason    = "dead.reason"
	HeaderError     = "dead.error"
	HeaderVariant   = "dead.variant" // absent if Variant is 0
)

// HeaderSentBack marks the tombstone of a dead letter that was sent back, as opposed to dropped. Its
// value is the [Letter.Fingerprint] in hexadecimal, or empty if a repetition must not be skipped.
const HeaderSentBack = "dead.sent-back"

// The reasons that only share groups have.
const (
	ReasonRejected   = "rejected"
	ReasonDeliveries = "deliveries"
)

// IsOfShareGroup reports whether a share group has written a dead letter with that reason.
func IsOfShareGroup(reason string) bool {
	return reason == ReasonRejected || reason == ReasonDeliveries
}

// The number after "#" in an ID is Variant*VariantMultiplier + Returns. Earlier releases interpret the whole number
// as Returns, so they can still list, drop and requeue every dead letter.
const (
	VariantMultiplier = 1000
	MaxVariant        = 1_999_999 // keeps the number within 31 bits
)

// A Letter has the fields of a handle.Letter and of its record.
type Letter struct {
	Topic      string
	Partition  partition.PartitionID
	Offset     log.Offset
	Time       time.Time
	Key, Value []byte
	Headers    []log.Header

	Reason, Error              string
	Attempts, Returns, Variant int
}

// ID returns the key of the dead letter.
func (l *Letter) ID() string {
	key := fmt.Sprintf("%s/%d@%d", l.Topic, l.Partition, l.Offset)
	if n := l.Variant*VariantMultiplier + l.Returns; n > 0 {
		key += fmt.Sprintf("#%d", n)
	}
	return key
}

// Encode returns the record that stores the dead letter.
func (l *Letter) Encode(group string) (key, value []byte, headers []log.Header) {
	value, headers = l.Value, slices.Clone(l.Headers)
	add := func(key, value string) { headers = append(headers, log.Header{Key: key, Value: []byte(value)}) }
	add(HeaderGroup, group)
	add(HeaderTime, l.Time.UTC().Format(time.RFC3339Nano))
	if l.Key != nil {
		add(HeaderKey, string(l.Key))
	}
	if value == nil {
		value = []byte{} // a nil value would be a tombstone for the dead letter
		add(HeaderTombstone, "true")
	}
	add(HeaderAttempts, strconv.Itoa(l.Attempts))
	add(HeaderReason, l.Reason)
	add(HeaderError, l.Error)
	if l.Variant != 0 {
		add(HeaderVariant, strconv.Itoa(l.Variant))
	}
	return []byte(l.ID()), value, headers
}

// Fingerprint hashes the timestamp and contents of the record. The result is the same in every process.
func (l *Letter) Fingerprint() uint64 {
	h := fnv.New64a()
	number := func(n int64) { _, _ = h.Write(binary.AppendVarint(nil, n)) }
	field := func(b []byte) {
		if b == nil {
			number(-1)
			return
		}
		number(int64(len(b)))
		_, _ = h.Write(b)
	}
	number(l.Time.UnixMilli())
	field(l.Key)
	field(l.Value)
	for _, header := range l.Headers {
		field([]byte(header.Key))
		field(header.Value)
	}
	return h.Sum64()
}

// VariantOf returns the variant for a record whose plain ID may belong to another record.
func VariantOf(fingerprint uint64) int { return int(fingerprint%MaxVariant) + 1 }
