package handle

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// A Reason explains why a record became a dead letter.
type Reason string

// The values of [Letter].Reason.
const (
	ReasonAttempts  Reason = "attempts"  // every allowed attempt failed
	ReasonPermanent Reason = "permanent" // the handler returned a Permanent error
	ReasonDecode    Reason = "decode"    // Typed could not decode the record, or its NotBefore header is malformed
	ReasonCrash     Reason = "crash"     // the record's attempts crashed the process
)

// A Letter is a dead letter: a record that [Run] has stopped retrying, together with the details of
// its failure.
type Letter struct {
	Record   samsa.Record // the record as the handler received it, except that Epoch is 0
	Time     time.Time    // when the record became a dead letter
	Attempts int
	Reason   Reason
	Error    string // error message of the last attempt, truncated to 1,000 bytes
	Returns  int    // number of times the record had already been requeued with [SendBack]

	// Variant distinguishes the dead letters of different records that have the same topic,
	// partition and offset, as can happen after a topic is recreated. It is 0 unless such a
	// collision is possible.
	Variant int
}

// The number after "#" in an ID is Variant*deadLetterVariantMultiplier + Returns. Earlier releases
// interpret the whole number as Returns, so they can still list, drop and requeue every dead
// letter.
const (
	deadLetterVariantMultiplier = 1000
	maxDeadLetterVariant        = 1_999_999 // keeps the number within 31 bits
)

// ID returns an identifier that is unique among the group's dead letters. It consists of the
// record's topic, partition and offset, as in "orders/3@743". If the record had been requeued, the
// count follows, as in "orders/3@743#1". Different records can have the same position, for example
// after a topic is recreated. A nonzero Variant then keeps their IDs distinct: the number after "#"
// is 1000*Variant + Returns, as in "orders/3@743#5001".
//
// The ID is also the key in the dead-letter topic. A dead letter that is written twice therefore
// appears once, and a requeued record that fails again is not hidden by the tombstone of its
// previous dead letter.
func (l Letter) ID() string {
	key := fmt.Sprintf("%s/%d@%d", l.Record.Topic, l.Record.Partition, l.Record.Offset)
	if n := l.Variant*deadLetterVariantMultiplier + l.Returns; n > 0 {
		key += fmt.Sprintf("#%d", n)
	}
	return key
}

// parseID sets the topic, partition, offset and Returns from an ID, and reports whether the ID is
// well formed. l.Variant must already be set.
func (l *Letter) parseID(key string) bool {
	slash := strings.LastIndexByte(key, '/')
	if slash < 0 {
		return false
	}
	l.Record.Topic = key[:slash]
	position, returns, returned := strings.Cut(key[slash+1:], "#")
	partition, offset, _ := strings.Cut(position, "@")
	n, err1 := strconv.ParseInt(partition, 10, 32)
	at, err2 := strconv.ParseInt(offset, 10, 64)
	l.Record.Partition, l.Record.Offset = samsa.PartitionID(n), samsa.Offset(at)
	var err3 error
	if returned {
		l.Returns, err3 = strconv.Atoi(returns)
	}
	if l.Variant < 0 || l.Variant > l.Returns/deadLetterVariantMultiplier {
		l.Variant = 0
	}
	l.Returns -= l.Variant * deadLetterVariantMultiplier
	return errors.Join(err1, err2, err3) == nil
}

// Header keys of a stored dead letter. These headers follow the original record's, starting with
// headerGroup.
const (
	deadLetterHeaderPrefix = "dead."
	headerGroup            = deadLetterHeaderPrefix + "group"
	headerTime             = deadLetterHeaderPrefix + "time" // timestamp of the original record
	headerKey              = deadLetterHeaderPrefix + "key"  // key of the original record; absent if that is nil
	headerTombstone        = deadLetterHeaderPrefix + "tombstone"
	headerAttempts         = deadLetterHeaderPrefix + "attempts"
	headerReason           = deadLetterHeaderPrefix + "reason"
	headerError            = deadLetterHeaderPrefix + "error"
	headerVariant          = deadLetterHeaderPrefix + "variant" // absent if Variant is 0
)

// encode returns the record that stores the dead letter. The caller must set its topic.
func (l *Letter) encode(group string) samsa.Record {
	rec := samsa.Record{Key: []byte(l.ID()), Value: l.Record.Value, Headers: slices.Clone(l.Record.Headers)}
	add := func(key, value string) {
		rec.Headers = append(rec.Headers, samsa.Header{Key: key, Value: []byte(value)})
	}
	add(headerGroup, group)
	add(headerTime, l.Record.Time.UTC().Format(time.RFC3339Nano))
	if l.Record.Key != nil {
		add(headerKey, string(l.Record.Key))
	}
	if rec.Value == nil {
		rec.Value = []byte{} // a nil value would be a tombstone for the dead letter
		add(headerTombstone, "true")
	}
	add(headerAttempts, strconv.Itoa(l.Attempts))
	add(headerReason, string(l.Reason))
	add(headerError, l.Error)
	if l.Variant != 0 {
		add(headerVariant, strconv.Itoa(l.Variant))
	}
	return rec
}

// decodeDeadLetter is the inverse of [Letter.encode]. It returns false if rec is not a dead letter.
func decodeDeadLetter(rec samsa.Record) (Letter, bool) {
	first := len(rec.Headers) - 1
	for first >= 0 && rec.Headers[first].Key != headerGroup {
		first--
	}
	if first < 0 {
		return Letter{}, false
	}
	l := Letter{Time: rec.Time, Record: samsa.Record{Value: rec.Value}}
	if first > 0 {
		l.Record.Headers = slices.Clip(rec.Headers[:first])
	}
	for _, h := range rec.Headers[first:] {
		value := string(h.Value)
		switch h.Key {
		case headerTime:
			l.Record.Time, _ = time.Parse(time.RFC3339Nano, value)
		case headerKey:
			l.Record.Key = append([]byte{}, value...)
		case headerTombstone:
			l.Record.Value = nil
		case headerAttempts:
			l.Attempts, _ = strconv.Atoi(value)
		case headerReason:
			l.Reason = Reason(value)
		case headerError:
			l.Error = value
		case headerVariant:
			l.Variant, _ = strconv.Atoi(value)
		}
	}
	l.Record.Time = l.Record.Time.Local()
	ok := l.parseID(string(rec.Key))
	return l, ok
}

// truncatedErrorText returns the message of err as valid UTF-8, truncated to the 1,000 bytes that a
// dead letter stores.
func truncatedErrorText(err error) string {
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), 1000)], "")
}
