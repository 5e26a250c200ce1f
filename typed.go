package samsa

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/jsoncodec"
)

const contentTypeHeader = "content-type" // the key of the header that names a value's encoding

// A TypedTopic sends and reads the records of a topic as values of type T. Use [JSON] to create one
// for JSON. For any other encoding, fill in the fields yourself.
type TypedTopic[T any] struct {
	Name string // the name of the topic

	// ContentType names the encoding, such as "application/json". Send stores it in the header
	// "content-type". A record whose header names a different encoding fails with a [*DecodeError].
	//
	// If ContentType is empty, the header is neither sent nor checked.
	ContentType string

	// Encode and Decode convert between values and bytes. Both must be safe for concurrent use, and
	// Decode must not modify its argument.
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)

	// Merge lets the value of a handler's state keep the parts that Decode ignores, such as the fields of a
	// newer build. If the stored value does not survive Decode and Encode unchanged, the handler writes
	// Merge(stored, updated) in place of updated, the result of Encode. Merge must be safe for concurrent
	// use, and must not modify its arguments. Send does not use it.
	//
	// Nil means that the stored value is replaced.
	Merge func(stored, updated []byte) ([]byte, error)
}

// JSON returns a TypedTopic that encodes its values as JSON.
//
// Unlike [json.Marshal], it calls a MarshalJSON or MarshalText method with a pointer receiver anywhere in
// the value, if the type has the matching unmarshaler. The exception is a method that a struct inherits
// from an embedded field, and that would drop its other fields.
//
// If T cannot be read back as it was written, as with a field of type error or a struct without
// exported fields, each App, handler or client that uses it logs one warning. If a value is encoded
// before any of them has, as by [TypedTopic.Record], the warning goes to [log/slog.Default].
func JSON[T any](name string) TypedTopic[T] {
	return TypedTopic[T]{
		Name: name, ContentType: "application/json",
		Encode: jsoncodec.Encoder[T](name),
		Decode: func(b []byte) (v T, err error) { err = json.Unmarshal(b, &v); return v, err },
	}
}

// A Message is a record with its decoded value. If the record is a tombstone, Value is zero.
type Message[T any] struct {
	Record Record
	Value  T
}

// A DecodeError reports that the value of a record cannot be decoded.
type DecodeError struct {
	TopicPartition
	Offset Offset
	Err    error
}

func (e *DecodeError) Error() string {
	return fmt.Sprintf("samsa: decode the record at offset %d of %s/%d: %v", e.Offset, e.Topic, e.Partition, e.Err)
}

// Unwrap returns the cause.
func (e *DecodeError) Unwrap() error { return e.Err }

// Send encodes one value and sends it with [Producer.Send]. A nil key means no key. To delete a key
// from a compacted topic, send a [Record] with a nil Value through the producer instead.
func (t TypedTopic[T]) Send(ctx context.Context, p *Producer, key []byte, value T) (Record, error) {
	return t.send(ctx, p, key, value, nil)
}

// SendAt is like [TypedTopic.Send], but schedules the record for the given time; see [NotBefore].
func (t TypedTopic[T]) SendAt(ctx context.Context, p *Producer, key []byte, value T, due time.Time) (Record, error) {
	return t.send(ctx, p, key, value, []Header{NotBefore(due)})
}

func (t TypedTopic[T]) send(ctx context.Context, p *Producer, key []byte, value T, headers []Header) (Record, error) {
	if w := jsoncodec.WarningOf(t.Encode); w != nil && p != nil {
		w.LogOnce(p.client.router.Context(), p.client.router.Logger, t.Name)
	}
	rec, err := t.Record(key, value)
	if err != nil {
		return Record{}, err
	}
	if headers != nil {
		rec.Headers = append(headers, rec.Headers...)
	}
	return p.Send(ctx, rec)
}

// Record encodes one value, and returns the record that [TypedTopic.Send] would send. Pass it to
// [Tx.Send], or to Send of package handle.
func (t TypedTopic[T]) Record(key []byte, value T) (Record, error) {
	b, err := t.Encode(value)
	if err != nil {
		return Record{}, fmt.Errorf("samsa: encode a value for topic %q: %w", t.Name, err)
	}
	if b == nil {
		b = []byte{} // nil would be a tombstone
	}
	rec := Record{Topic: t.Name, Key: key, Value: b}
	if t.ContentType != "" {
		rec.Headers = append(rec.Headers, Header{Key: contentTypeHeader, Value: []byte(t.ContentType)})
	}
	return rec, nil
}

// Read decodes the records of an iterator, such as [Consumer.Records] or [Partition.Records].
//
// If a record cannot be decoded, Read yields a [*DecodeError] and a message that holds the raw
// record, and the loop may continue with the next one. Any other error comes from recs.
func (t TypedTopic[T]) Read(recs iter.Seq2[Record, error]) iter.Seq2[Message[T], error] {
	return func(yield func(Message[T], error) bool) {
		for rec, err := range recs {
			m := Message[T]{Record: rec}
			if err == nil {
				m, err = t.Message(rec)
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// Message decodes one record. The error is nil or a [*DecodeError].
func (t TypedTopic[T]) Message(rec Record) (Message[T], error) {
	m := Message[T]{Record: rec}
	if rec.Value == nil {
		return m, nil
	}
	err := t.checkContentType(rec)
	if err == nil {
		m.Value, err = t.Decode(rec.Value)
	}
	if err != nil {
		return Message[T]{Record: rec}, &DecodeError{TopicPartition{rec.Topic, rec.Partition}, rec.Offset, err}
	}
	return m, nil
}

// checkContentType returns an error if a header of rec names a different encoding. It ignores
// parameters such as "; charset=utf-8".
func (t TypedTopic[T]) checkContentType(rec Record) error {
	want, _, _ := strings.Cut(t.ContentType, ";")
	for _, h := range rec.Headers {
		have, _, _ := strings.Cut(string(h.Value), ";")
		if want != "" && strings.EqualFold(h.Key, contentTypeHeader) && !strings.EqualFold(strings.TrimSpace(have), strings.TrimSpace(want)) {
			return fmt.Errorf("its content-type is %.64q, not %q", have, want)
		}
	}
	return nil
}
