package samsa

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/jsoncodec"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/cluster/table"
	"github.com/samsalog/samsa/partition"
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
	// Nil means that the stored value is replaced. Clear the Merge of [JSON] if your Decode reads a
	// field that the type lacks, such as a former name, because the field would stay.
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
	return t.send(ctx, p, key, value, nil)
}

// SendAt is like [TypedTopic.Send], but schedules the record for the given time; see [NotBefore].
func (t TypedTopic[T]) SendAt(ctx context.Context, p *Producer, key []byte, value T, due time.Time) (Record, error) {
	return t.send(ctx, p, key, value, []Header{NotBefore(due)})
}

func (t TypedTopic[T]) send(ctx context.Context, p *Producer, key []byte, value T, headers []Header) (Record, error) {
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

// A Table holds the latest value of each key of a compacted topic in memory, and follows the topic in
// the background. Open one with [TypedTopic.OpenTable], and change it by sending records to the topic.
// It is safe for concurrent use. Its callers share the values, and must not modify them.
//
// A key disappears with a tombstone, and when its record is deleted or lost, or its topic is deleted.
// If the table has to read the topic again for that, it keeps its old content until the new one is
// complete. It also keeps its content while no broker is reachable; [Table.Sync] ensures that it is
// current. If the cluster is restored from a backup, the table goes back with it.
//
// If the latest value of a key cannot be decoded, or Decode panics, a [*DecodeError] takes its place.
// While the table cannot read its topic for a lasting reason, such as [ErrDenied], all methods return
// that error.
//
// The records of a transaction appear once it has committed, but its keys may change one by one.
//
// # Keys in several partitions
//
// A key has records in several partitions after its topic has grown, as through Kafka's tools, or if its
// producers use different key hashes. The value or tombstone with the latest Time counts, except that a tombstone in
// a partition that the key has left only cleans up there. Whether a tombstone outside the key's
// partition deletes its value therefore depends on the topic:
//   - If the topic has never grown, it does. So before you copy a grown topic that still has cleanup
//     tombstones, grow the empty target in the same steps.
//   - If the topic has grown, it does if [Murmur2] or [XXHash64] chose its partition, and that is not a
//     former partition of the key.
//   - If the topic's earlier partition counts are unknown, as after a restore or on Apache Kafka, the table assumes that
//     it has grown from one partition in steps of one.
//
// When the topic grows a second time, multiply its partitions, as from 3 to 6. Otherwise keys can
// return to a partition that they have left, where the table cannot distinguish an earlier cleanup from
// a deletion: it drops live keys or revives deleted ones.
//
// Compaction works per partition. To delete such a key for good, send a tombstone to each partition
// that has a value, or set TombstoneRetention to -1. Otherwise the old value returns once the tombstone
// has expired.
type Table[T any] struct {
	name  string
	inner *table.Table
}

func (t *Table[T]) internals() cluster.TableInternals {
	return cluster.TableInternals{Bytes: t.inner.Bytes}
}

// A TableEntry is a key of a [Table] with its value.
type TableEntry[T any] struct {
	Key     string
	Value   T
	Deleted bool // [Table.Watch] reports that the key is gone; Value is zero
}

// OpenTable reads the topic into a new table, and returns when the table has all records that were
// committed before the call. ctx does not limit the lifetime of the table, which lasts until it or
// the client is closed.
//
// If the topic does not exist, the error matches [ErrUnknownTopic]. If it is not compacted, the error
// matches [ErrInvalidTopic]. Before it fails with [ErrCorrupt], OpenTable tries to repair the topic from the
// archives for which the client has called backup.Recover or backup.Run.
func (t TypedTopic[T]) OpenTable(ctx context.Context, client *Client) (*Table[T], error) {
	out := &Table[T]{name: t.Name}
	if t.Decode == nil {
		return nil, out.wrapError(errors.New("TypedTopic.Decode is nil; set it, or use JSON"))
	}
	if err := client.router.AwaitRestored(ctx, t.Name); err != nil {
		return nil, out.wrapError(err)
	}
	decode := t.Decode
	t.Decode = func(b []byte) (_ T, err error) {
		defer callback.Recover("TypedTopic.Decode", &err)
		return decode(b)
	}
	open := func() (err error) {
		out.inner, err = table.Open(ctx, client.router, t.Name, func(r *consume.Record) table.Value {
			m, err := t.Message(fromConsumedRecord(r))
			return table.Value{Decoded: m.Value, Err: err}
		})
		return out.wrapError(err)
	}
	err := open()
	for repaired := true; repaired && errors.Is(err, ErrCorrupt); {
		repaired = client.backups.RepairTopic(ctx, t.Name)
		err = open() // in any case, because a running backup may have been quicker
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Get returns the value of a key, and whether the table has the key. It does not wait for a broker.
func (t *Table[T]) Get(key string) (value T, ok bool, err error) {
	d, ok, err := t.inner.Get(key)
	if err != nil {
		return value, false, t.wrapError(err)
	}
	value, _ = d.Decoded.(T)
	return value, ok, d.Err
}

// All returns an iterator over the entries as of the start of the iteration, sorted by key.
//
// A [*DecodeError] comes with an entry that has only its Key, and the loop may continue. Any other
// error ends the iteration.
func (t *Table[T]) All() iter.Seq2[TableEntry[T], error] { return t.convertEntries(t.inner.All()) }

// Watch returns an iterator that yields the same as [Table.All], and then each change of the table.
// It stops without an error when ctx ends.
//
// A slow loop delays neither the table nor other watchers. If a key changes several times before the
// loop reaches it, the loop receives only the latest state. So the changes that wait for a loop take
// memory per key, not per record.
func (t *Table[T]) Watch(ctx context.Context) iter.Seq2[TableEntry[T], error] {
	return t.convertEntries(t.inner.Watch(ctx))
}

func (t *Table[T]) convertEntries(all iter.Seq2[table.Entry, error]) iter.Seq2[TableEntry[T], error] {
	return func(yield func(TableEntry[T], error) bool) {
		for e, err := range all {
			if err = t.wrapError(err); err == nil {
				err = e.Value.Err
			}
			value, _ := e.Value.Decoded.(T)
			if !yield(TableEntry[T]{e.Key, value, e.Deleted}, err) {
				return
			}
		}
	}
}

// Wait waits until the table has read rec, a record that a Send has returned. Afterwards, the table
// has that value for the key, or a later one. If the record's topic has been deleted, the error
// matches [ErrUnknownTopic].
func (t *Table[T]) Wait(ctx context.Context, rec Record) error {
	switch {
	case rec.Topic != t.name:
		return t.wrapError(fmt.Errorf("%w: the record belongs to topic %.300q", ErrInvalidTopic, rec.Topic))
	case rec.Partition < 0 || rec.Offset < 0:
		return t.wrapError(fmt.Errorf("%w: the record has no offset; send it with acknowledgements", ErrOutOfRange))
	}
	return t.wrapError(t.inner.Wait(ctx, partition.ID{Topic: rec.topicID, Partition: rec.Partition}, rec.Offset, rec.Epoch))
}

// Sync waits until the table has read all records that were committed before the call, by any
// producer. It sends a request to the controller, and one for each partition. While the topic does
// not exist, the error matches [ErrUnknownTopic].
//
// Committed records may lie behind an open transaction, so Sync and OpenTable wait for the transactions
// that are open in the topic. Do not call them inside one that has written to it. In the topic of a
// service.State, they skip a transaction that has not committed if no committed record lies behind it.
//
// With the context of a handler of package service/handle, Sync also waits for the records that earlier
// handlers have passed to handle.Send. A handler thus sees the output of its key's earlier records.
func (t *Table[T]) Sync(ctx context.Context) error { return t.wrapError(t.inner.Sync(ctx)) }

// Close stops the table. Its methods and watchers then return an error that matches [ErrClosed]. Close
// itself always returns nil.
func (t *Table[T]) Close() error {
	t.inner.Close()
	return nil
}

func (t *Table[T]) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return cluster.WrapError(fmt.Sprintf("table of topic %.300q", t.name), err)
}
