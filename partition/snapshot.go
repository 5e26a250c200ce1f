package partition

import (
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/wire"
)

// A metadata snapshot stores a whole [Table]. Its records describe the current state, not the
// history:
//
//	version  1 byte, 1
//	offset   int64, of the last entry that the table has applied
//	count    uvarint
//	count times:
//	  type   1 byte
//	  fields as in an entry of the metadata log (see codec.go)
//
//	type 1 broker   broker; all brokers come first, sorted by ID
//	     2 topic    topic; all topics follow, sorted by name
//	     3 created  topic 16 bytes, uvarint and that many int64: the offsets of the entries
//	                that created its partitions; after all topics, sorted by topic name
//	     4 level    int32; precedes all other records, and is omitted at level 1
//	     5 topic    hash, topic; replaces type 2 if the KeyHash is not XXHash64
//	     6 topic    topic, extension; replaces types 2 and 5 if a lifecycle setting is set
//	     7 upgrade  int64, the offset of the entry that reached level 4; follows the level
//
// As with entries, a released record type is supported forever, and changing its fields requires a
// new type. Tables built from the same entries produce identical bytes.
const snapshotVersion = 1

const (
	snapshotBroker = iota + 1
	snapshotTopic
	snapshotCreationOffsets
	snapshotLevel
	snapshotTopicWithHash
	snapshotTopicExtended
	snapshotUpgrade
)

// Snapshot serializes the table. [DecodeSnapshot] is its inverse.
func (t *Table) Snapshot() []byte {
	var w wire.Writer
	w.Uint8(snapshotVersion)
	w.Int64(int64(t.offset))
	levels := min(int(t.Level())-1, 1)
	upgrades := int(min(t.lifecycleSince, 1))
	w.Count(levels + upgrades + len(t.brokers) + len(t.sortedIDs) + len(t.createdAt))
	if levels > 0 {
		w.Uint8(snapshotLevel)
		w.Int32(t.level)
	}
	if upgrades > 0 {
		w.Uint8(snapshotUpgrade)
		w.Int64(int64(t.lifecycleSince))
	}
	for _, b := range t.brokers {
		w.Uint8(snapshotBroker)
		b.Encode(&w)
	}
	for _, id := range t.sortedIDs {
		topic := t.topics[id]
		if topic.Config.hasLifecycle() {
			w.Uint8(snapshotTopicExtended)
			topic.encode(&w)
			topic.Config.encodeExtension(&w)
			continue
		}
		encodeTypeAndHash(&w, topic.Config.KeyHash, snapshotTopic, snapshotTopicWithHash)
		topic.encode(&w)
	}
	t.encodeCreationOffsets(&w)
	return w.Bytes()
}

// DecodeSnapshot rebuilds a table from the result of [Table.Snapshot]. Applying the entries after
// its [Table.Offset] gives the same result as applying all entries to an empty table. If the
// snapshot has a version or record type that this release does not know, the error matches
// [Unsupported].
func DecodeSnapshot(b []byte) (*Table, error) {
	d := newDecoder(b)
	if v := d.Uint8(); d.Err() == nil && v != snapshotVersion {
		return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot of version %d", v)}
	}
	im := Image{Offset: log.Offset(d.Int64())}
	if im.Offset < 0 {
		d.malformedf("snapshot at offset %d", im.Offset)
	}
	created := make(creationOffsets)
	var lifecycleSince log.Offset
	for range d.Count(maxListLength, 1) {
		kind := d.Uint8()
		if d.failed() {
			break
		}
		switch kind {
		case snapshotBroker:
			im.Brokers = append(im.Brokers, DecodeBroker(&d.Reader))
		case snapshotTopic, snapshotTopicWithHash:
			d.readKeyHash(kind == snapshotTopicWithHash)
			im.Topics = append(im.Topics, d.topic())
		case snapshotTopicExtended:
			topic := d.topic()
			d.extensions(&topic.Config)
			im.Topics = append(im.Topics, topic)
		case snapshotUpgrade:
			if lifecycleSince = d.offset(); lifecycleSince <= 0 {
				d.malformedf("level reached at offset %d", lifecycleSince)
			}
		case snapshotCreationOffsets:
			d.creationOffsets(created)
		case snapshotLevel:
			im.Level = d.level()
		default:
			return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot record of type %d", kind)}
		}
	}
	if err := d.Done(); err != nil {
		return nil, fmt.Errorf("metadata snapshot: %w", err)
	}
	t, err := Restore(im)
	if err == nil {
		t.lifecycleSince = lifecycleSince
		err = t.restoreCreationOffsets(created)
	}
	if err != nil {
		return nil, fmt.Errorf("metadata snapshot: %w", err)
	}
	return t, nil
}
