package samsa

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/cluster/table"
	"github.com/samsalog/samsa/partition"
)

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
//
// Keep the topic's TombstoneRetention well above the time of an outage or of reading the topic. Otherwise the table reads
// it again and again, and logs a warning.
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
	var decode func([]byte) (any, error)
	if typed := t.Decode; typed != nil {
		decode = func(b []byte) (any, error) { return typed(b) }
	}
	inner, err := openTable(ctx, client, t.Name, t.ContentType, decode)
	if err != nil {
		return nil, err
	}
	return &Table[T]{name: t.Name, inner: inner}, nil
}

func openTable(ctx context.Context, client *Client, name, contentType string, decode func([]byte) (any, error)) (*table.Table, error) {
	if decode == nil {
		return nil, wrapTableError(name, errors.New("TypedTopic.Decode is nil; set it, or use JSON"))
	}
	if err := client.router.AwaitRestored(ctx, name); err != nil {
		return nil, wrapTableError(name, err)
	}
	decodeValue := func(r *consume.Record) table.Value {
		return decodeTableValue(fromConsumedRecord(r), contentType, decode)
	}
	inner, err := table.Open(ctx, client.router, name, decodeValue)
	for repaired := true; repaired && errors.Is(err, ErrCorrupt); {
		repaired = client.backups.RepairTopic(ctx, name)
		inner, err = table.Open(ctx, client.router, name, decodeValue) // in any case, because a running backup may have been quicker
	}
	return inner, wrapTableError(name, err)
}

// decodeTableValue is like [TypedTopic.Message], but turns a panic of decode into an error.
func decodeTableValue(rec Record, contentType string, decode func([]byte) (any, error)) table.Value {
	var value any
	err := decodeRecord(&rec, contentType, func() (err error) {
		defer callback.Recover("TypedTopic.Decode", &err)
		value, err = decode(rec.Value)
		return err
	})
	if err != nil {
		return table.Value{Err: err}
	}
	return table.Value{Decoded: value}
}

// Get returns the value of a key, and whether the table has the key. It does not wait for a broker.
func (t *Table[T]) Get(key string) (value T, ok bool, err error) {
	d, ok, err := t.inner.Get(key)
	if err != nil {
		return value, false, wrapTableError(t.name, err)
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

//go:noinline
func (t *Table[T]) convertEntries(all iter.Seq2[table.Entry, error]) iter.Seq2[TableEntry[T], error] {
	return func(yield func(TableEntry[T], error) bool) {
		all(func(e table.Entry, err error) bool {
			if err = wrapTableError(t.name, err); err == nil {
				err = e.Value.Err
			}
			value, _ := e.Value.Decoded.(T)
			return yield(TableEntry[T]{e.Key, value, e.Deleted}, err)
		})
	}
}

// Wait waits until the table has read rec, a record that a Send has returned. Afterwards, the table
// has that value for the key, or a later one. If the record's topic has been deleted, the error
// matches [ErrUnknownTopic].
func (t *Table[T]) Wait(ctx context.Context, rec Record) error {
	return wrapTableError(t.name, waitForRecord(ctx, t.inner, t.name, &rec))
}

func waitForRecord(ctx context.Context, t *table.Table, topic string, rec *Record) error {
	switch {
	case rec.Topic != topic:
		return fmt.Errorf("%w: the record belongs to topic %.300q", ErrInvalidTopic, rec.Topic)
	case rec.Partition < 0 || rec.Offset < 0:
		return fmt.Errorf("%w: the record has no offset; send it with acknowledgements", ErrOutOfRange)
	}
	return t.Wait(ctx, partition.ID{Topic: rec.topicID, Partition: rec.Partition}, rec.Offset, rec.Epoch)
}

// Sync waits until the table has read all records that were committed before the call, by any
// producer. It sends a request to the controller, and one for each partition. While the topic does
// not exist, the error matches [ErrUnknownTopic].
//
// Committed records may lie behind an open transaction, so Sync and OpenTable wait for the transactions that are open in
// the topic. Do not call them inside one that has written to it. In the topic of a service.State, they skip a transaction
// that has not committed if no committed record lies behind it, and so does State.Get. That takes about 50 ms, whether
// the transaction's instance is dead or alive. They wait instead if its coordinator is unavailable, and on Apache Kafka.
//
// With the context of a handler of package service/handle, Sync also waits for the records that earlier
// handlers have passed to handle.Send. A handler thus sees the output of its key's earlier records.
func (t *Table[T]) Sync(ctx context.Context) error { return wrapTableError(t.name, t.inner.Sync(ctx)) }

// Close stops the table. Its methods and watchers then return an error that matches [ErrClosed]. Close
// itself always returns nil.
func (t *Table[T]) Close() error {
	t.inner.Close()
	return nil
}

func wrapTableError(topic string, err error) error {
	if err == nil {
		return nil
	}
	return cluster.WrapError(fmt.Sprintf("table of topic %.300q", topic), err)
}
