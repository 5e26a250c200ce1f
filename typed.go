package samsa

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/jsoncodec"
)

const contentTypeHeader = "content-type" // the key of the header that names a value's encoding

// A program compiles the methods of a generic type again for each type argument. Those of TypedTopic and
// Table therefore only convert values, and leave the rest to plain functions. The larger ones are not
// inlined, because each method has three generated wrappers that would repeat it.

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
	// The result is used only if it decodes to the same value as updated. Nil means that the stored value is replaced.
	Merge func(stored, updated []byte) ([]byte, error)
}

// JSON returns a TypedTopic that encodes its values as JSON.
//
// Unlike [json.Marshal], it calls a MarshalJSON or MarshalText method with a pointer receiver anywhere in
// the value, if the type has the matching unmarshaler. The exception is a method that a struct inherits
// from an embedded field, and that would drop its other fields.
//
// The encoding fails, and names the field, if the value would lose data or could not be decoded, as
// with an error that is not nil, or a struct that has its data in unexported fields.
//
// As the codec of a state, it keeps the stored fields that T lacks; see service.StructState.
//
// These parts fail the encoding if they would lose data. A nil error, a nil pointer in one, a zero struct and a mutex
// lose none.
//   - A struct with only unexported fields, also an embedded one, which is stored as {}. Export them, add MarshalJSON and
//     UnmarshalJSON, or tag it json:"-".
//   - An error, or another interface with methods. Store a string or a concrete type.
//   - An embedded type with its own encoding, such as time.Time, beside other fields. Give the embedded field a name.
//   - An embedded pointer to an unexported struct. Embed the struct itself.
//   - An enum or a map key that has only a marshaler or only an unmarshaler. Add the other method.
//   - A map key whose text methods do not restore it. On a string, encoding/json skips MarshalText. Use a plain string,
//     or a struct with both methods.
//   - A url.URL with credentials. Store its String().
//   - Two fields with the same JSON name. Rename one in its tag.
//   - A function, a channel or a complex number. Tag the field json:"-".
//
// These losses cause no error:
//   - JSON replaces the bytes of a string that are not UTF-8, so store binary data as []byte.
//   - A field hides one of an embedded struct.
//   - A struct has unexported fields beside exported ones, such as a cache.
//   - The types in an any read back as maps, slices and float64.
func JSON[T any](name string) TypedTopic[T] {
	return TypedTopic[T]{
		Name: name, ContentType: "application/json",
		Encode: jsoncodec.Encoder[T](),
		Decode: func(b []byte) (v T, err error) { err = json.Unmarshal(b, &v); return v, err },
		Merge:  jsoncodec.Merger(reflect.TypeFor[T]()),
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
	rec, err := t.Record(key, value)
	if err != nil {
		return Record{}, err
	}
	return p.Send(ctx, rec)
}

// SendAt is like [TypedTopic.Send], but schedules the record for the given time; see [NotBefore].
func (t TypedTopic[T]) SendAt(ctx context.Context, p *Producer, key []byte, value T, due time.Time) (Record, error) {
	rec, err := t.Record(key, value)
	if err != nil {
		return Record{}, err
	}
	return sendAt(ctx, p, rec, due)
}

func sendAt(ctx context.Context, p *Producer, rec Record, due time.Time) (Record, error) {
	rec.Headers = append([]Header{NotBefore(due)}, rec.Headers...)
	return p.Send(ctx, rec)
}

// Record encodes one value, and returns the record that [TypedTopic.Send] would send. Pass it to
// [Tx.Send], or to Send of package handle.
//
//go:noinline
func (t TypedTopic[T]) Record(key []byte, value T) (Record, error) {
	encoded, err := t.Encode(value)
	return newTypedRecord(t.Name, t.ContentType, key, encoded, err)
}

// newTypedRecord returns the record for the results of a topic's Encode.
func newTypedRecord(topic, contentType string, key, encoded []byte, err error) (Record, error) {
	if err != nil {
		return Record{}, fmt.Errorf("samsa: encode a value for topic %q: %w", topic, err)
	}
	if encoded == nil {
		encoded = []byte{} // nil would be a tombstone
	}
	rec := Record{Topic: topic, Key: key, Value: encoded}
	if contentType != "" {
		rec.Headers = []Header{{Key: contentTypeHeader, Value: []byte(contentType)}}
	}
	return rec, nil
}

// Read decodes the records of an iterator, such as [Consumer.Records] or [Partition.Records].
//
// If a record cannot be decoded, Read yields a [*DecodeError] and a message that holds the raw
// record, and the loop may continue with the next one. Any other error comes from recs.
//
//go:noinline
func (t TypedTopic[T]) Read(recs iter.Seq2[Record, error]) iter.Seq2[Message[T], error] {
	return func(yield func(Message[T], error) bool) {
		recs(func(rec Record, err error) bool {
			m := Message[T]{Record: rec}
			if err == nil {
				m, err = t.Message(rec)
			}
			return yield(m, err)
		})
	}
}

// Message decodes one record. The error is nil or a [*DecodeError].
//
//go:noinline
func (t TypedTopic[T]) Message(rec Record) (Message[T], error) {
	var value T
	err := decodeRecord(&rec, t.ContentType, func() (err error) {
		value, err = t.Decode(rec.Value)
		return err
	})
	if err != nil {
		return Message[T]{Record: rec}, err
	}
	return Message[T]{Record: rec, Value: value}, nil
}

// decodeRecord calls decode unless rec is a tombstone or has another encoding. The error is nil or a [*DecodeError].
func decodeRecord(rec *Record, contentType string, decode func() error) error {
	if rec.Value == nil {
		return nil
	}
	err := checkContentType(contentType, rec.Headers)
	if err == nil {
		err = decode()
	}
	if err != nil {
		return &DecodeError{TopicPartition{rec.Topic, rec.Partition}, rec.Offset, err}
	}
	return nil
}

// checkContentType returns an error if a header names a different encoding. It ignores
// parameters such as "; charset=utf-8".
func checkContentType(contentType string, headers []Header) error {
	want, _, _ := strings.Cut(contentType, ";")
	for _, h := range headers {
		have, _, _ := strings.Cut(string(h.Value), ";")
		if want != "" && strings.EqualFold(h.Key, contentTypeHeader) && !strings.EqualFold(strings.TrimSpace(have), strings.TrimSpace(want)) {
			return fmt.Errorf("its content-type is %.64q, not %q", have, want)
		}
	}
	return nil
}
