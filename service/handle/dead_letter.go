package handle

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

// A Reason explains why a record became a dead letter.
type Reason string

// The values of [Letter].Reason. The dead letters of a share group have "rejected" or "deliveries" instead.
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

// ID returns an identifier that is unique among the group's dead letters. It consists of the
// record's topic, partition and offset, as in "orders/3@743". If the record had been requeued, the
// count follows, as in "orders/3@743#1". Different records can have the same position, for example
// after a topic is recreated. A nonzero Variant then keeps their IDs distinct: the number after "#"
// is 1000*Variant + Returns, as in "orders/3@743#5001".
//
// The ID is also the key in the dead-letter topic. A dead letter that is written twice therefore
// appears once, and a requeued record that fails again is not hidden by the tombstone of its
// previous dead letter.
func (l Letter) ID() string { return l.stored().ID() }

func (l *Letter) stored() *deadletter.Letter {
	r := &l.Record
	return &deadletter.Letter{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Time, Key: r.Key, Value: r.Value, Headers: r.Headers,
		Reason: string(l.Reason), Error: l.Error, Attempts: l.Attempts, Returns: l.Returns, Variant: l.Variant,
	}
}

// parseID sets the topic, partition, offset and Returns from an ID, and reports whether the ID is
// well formed. l.Variant must already be set.
func (l *Letter) parseID(key string) bool {
	topic, rest, ok := strings.CutLast(key, "/")
	if !ok {
		return false
	}
	l.Record.Topic = topic
	position, returns, returned := strings.Cut(rest, "#")
	partition, offset, _ := strings.Cut(position, "@")
	n, err1 := strconv.ParseInt(partition, 10, 32)
	at, err2 := strconv.ParseInt(offset, 10, 64)
	l.Record.Partition, l.Record.Offset = samsa.PartitionID(n), samsa.Offset(at)
	var err3 error
	if returned {
		l.Returns, err3 = strconv.Atoi(returns)
	}
	if l.Variant < 0 || l.Variant > l.Returns/deadletter.VariantMultiplier {
		l.Variant = 0
	}
	l.Returns -= l.Variant * deadletter.VariantMultiplier
	return errors.Join(err1, err2, err3) == nil
}

// encode returns the record that stores the dead letter. The caller must set its topic.
func (l *Letter) encode(group string) (rec samsa.Record) {
	rec.Key, rec.Value, rec.Headers = l.stored().Encode(group)
	return rec
}

// decodeDeadLetter is the inverse of [Letter.encode]. It returns false if rec is not a dead letter.
func decodeDeadLetter(rec samsa.Record) (Letter, bool) {
	first := len(rec.Headers) - 1
	for first >= 0 && rec.Headers[first].Key != deadletter.HeaderGroup {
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
		case deadletter.HeaderTime:
			l.Record.Time, _ = time.Parse(time.RFC3339Nano, value)
		case deadletter.HeaderKey:
			l.Record.Key = append([]byte{}, value...)
		case deadletter.HeaderTombstone:
			l.Record.Value = nil
		case deadletter.HeaderAttempts:
			l.Attempts, _ = strconv.Atoi(value)
		case deadletter.HeaderReason:
			l.Reason = Reason(value)
		case deadletter.HeaderError:
			l.Error = value
		case deadletter.HeaderVariant:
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
	return textfmt.Truncate(text, 1000)
}
