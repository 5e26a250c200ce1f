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

// A Reason says why a record has become a dead letter.
type Reason string

// The reasons.
const (
	ReasonAttempts  Reason = "attempts"  // all attempts have failed
	ReasonPermanent Reason = "permanent" // the handler has returned a Permanent error
	ReasonDecode    Reason = "decode"    // Typed cannot decode the record
	ReasonCrash     Reason = "crash"     // the process has ended during the attempts
)

// A Letter is a dead letter: a record that [Run] has given up.
type Letter struct {
	Record   samsa.Record // as the handler got it, except for Epoch, which is 0
	Time     time.Time    // when it was given up
	Attempts int
	Reason   Reason
	Error    string // of the last attempt, for people; at most 1,000 bytes
	Returns  int    // how often it had been sent back with [SendBack] before

	// Variant is 0, unless the letter of another record may have the same topic, partition and
	// offset, as after a topic was recreated. Then it is a number that makes the ID unique.
	Variant int
}

// The number after "#" in an ID is Variant*variantUnit + Returns. Earlier releases take all of it
// for Returns, so they can list, drop and send back every letter.
const (
	variantUnit = 1000
	maxVariant  = 1_999_999 // the number fits into 31 bits
)

// ID returns a name that no other letter of the group has, such as orders/3@743: the topic, the
// partition and the offset of the record. If the record had been sent back once before, "#1" follows.
// A letter with a Variant has a longer number there.
//
// It is also the key of the letter in its topic. So a letter that is written twice counts once, and a
// record that fails again does not share the tombstone of its last letter.
func (l Letter) ID() string {
	key := fmt.Sprintf("%s/%d@%d", l.Record.Topic, l.Record.Partition, l.Record.Offset)
	if n := l.Variant*variantUnit + l.Returns; n > 0 {
		key += fmt.Sprintf("#%d", n)
	}
	return key
}

// parseKey fills in what a key says.
func (l *Letter) parseKey(key string) bool {
	slash := strings.LastIndexByte(key, '/')
	if slash < 0 {
		return false
	}
	l.Record.Topic = key[:slash]
	place, returns, returned := strings.Cut(key[slash+1:], "#")
	partition, offset, _ := strings.Cut(place, "@")
	n, err1 := strconv.ParseInt(partition, 10, 32)
	at, err2 := strconv.ParseInt(offset, 10, 64)
	l.Record.Partition, l.Record.Offset = samsa.PartitionID(n), samsa.Offset(at)
	var err3 error
	if returned {
		l.Returns, err3 = strconv.Atoi(returns)
	}
	if l.Variant < 0 || l.Variant > l.Returns/variantUnit {
		l.Variant = 0
	}
	l.Returns -= l.Variant * variantUnit
	return errors.Join(err1, err2, err3) == nil
}

// Headers of a letter. They follow those of the record, and begin with headGroup.
const (
	headPrefix    = "dead."
	headGroup     = headPrefix + "group"
	headTime      = headPrefix + "time" // of the record
	headKey       = headPrefix + "key"  // of the record; missing if it has none
	headTombstone = headPrefix + "tombstone"
	headAttempts  = headPrefix + "attempts"
	headReason    = headPrefix + "reason"
	headError     = headPrefix + "error"
	headVariant   = headPrefix + "variant" // missing if it is 0
)

// record returns the letter as it is stored. The caller fills in the topic.
func (l *Letter) record(group string) samsa.Record {
	rec := samsa.Record{Key: []byte(l.ID()), Value: l.Record.Value, Headers: slices.Clone(l.Record.Headers)}
	add := func(key, value string) {
		rec.Headers = append(rec.Headers, samsa.Header{Key: key, Value: []byte(value)})
	}
	add(headGroup, group)
	add(headTime, l.Record.Time.UTC().Format(time.RFC3339Nano))
	if l.Record.Key != nil {
		add(headKey, string(l.Record.Key))
	}
	if rec.Value == nil {
		rec.Value = []byte{} // nil would delete the letter
		add(headTombstone, "true")
	}
	add(headAttempts, strconv.Itoa(l.Attempts))
	add(headReason, string(l.Reason))
	add(headError, l.Error)
	if l.Variant != 0 {
		add(headVariant, strconv.Itoa(l.Variant))
	}
	return rec
}

// letterOf returns the letter that a record has. False: it has none.
func letterOf(rec samsa.Record) (Letter, bool) {
	own := len(rec.Headers) - 1
	for own >= 0 && rec.Headers[own].Key != headGroup {
		own--
	}
	if own < 0 {
		return Letter{}, false
	}
	l := Letter{Time: rec.Time, Record: samsa.Record{Value: rec.Value}}
	if own > 0 {
		l.Record.Headers = slices.Clip(rec.Headers[:own])
	}
	for _, h := range rec.Headers[own:] {
		value := string(h.Value)
		switch h.Key {
		case headTime:
			l.Record.Time, _ = time.Parse(time.RFC3339Nano, value)
		case headKey:
			l.Record.Key = append([]byte{}, value...)
		case headTombstone:
			l.Record.Value = nil
		case headAttempts:
			l.Attempts, _ = strconv.Atoi(value)
		case headReason:
			l.Reason = Reason(value)
		case headError:
			l.Error = value
		case headVariant:
			l.Variant, _ = strconv.Atoi(value)
		}
	}
	l.Record.Time = l.Record.Time.Local()
	ok := l.parseKey(string(rec.Key))
	return l, ok
}

// short returns the text of an error, as it fits into a letter.
func short(err error) string {
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), 1000)], "")
}
