package partition

import (
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/wire"
)

// A snapshot of the metadata holds a whole [Table] as records, which say what is
// there and not how it came to be:
//
//	version  1 byte, 1
//	offset   int64, of the newest entry that the table has applied
//	count    uvarint
//	count times:
//	  type   1 byte
//	  fields as in an entry of the metadata log
//
//	type 1 broker  broker; all brokers by rising id
//	     2 topic   topic; then all topics by rising name
//	     3 births  topic 16 bytes, uvarint and that many int64: the offsets of the entries
//	               that created its partitions; then all topics that have them, by rising name
//	     4 level   int32; before all others, if it is above 1
//	     5 topic   hash, topic; among the others, if its KeyHash is not XXHash64
//	     6 topic   topic, extension; among the others, if it has a lifecycle setting
//	     7 upgrade int64, the offset of the entry that reached level 4; after the level
//
// As with entries, a record type is kept for ever once it is released, and a change
// of its fields is a new type. Tables of the same entries give the same bytes.
const snapshotVersion = 1

const (
	snapshotBroker = iota + 1
	snapshotTopic
	snapshotBirths
	snapshotLevel
	snapshotHashed
	snapshotExtended
	snapshotUpgrade
)

// Snapshot returns all that the table holds, for [DecodeSnapshot].
func (t *Table) Snapshot() []byte {
	var w wire.Writer
	w.Uint8(snapshotVersion)
	w.Int64(int64(t.offset))
	levels := min(int(t.Level())-1, 1)
	upgrades := int(min(t.lifecycleSince, 1))
	w.Count(levels + upgrades + len(t.brokers) + len(t.order) + len(t.births))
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
	for _, id := range t.order {
		topic := t.topics[id]
		if topic.Config.hasLifecycle() {
			w.Uint8(snapshotExtended)
			topic.encode(&w)
			topic.Config.encodeExtension(&w)
			continue
		}
		encodeHash(&w, topic.Config.KeyHash, snapshotTopic, snapshotHashed)
		topic.encode(&w)
	}
	t.encodeBirths(&w)
	return w.Bytes()
}

// DecodeSnapshot returns the table that [Table.Snapshot] was asked of: applying the
// entries behind its [Table.Offset] gives what applying all entries would have. A
// version or a type that this release does not know gives an error that matches
// [Unsupported].
func DecodeSnapshot(b []byte) (*Table, error) {
	d := newDecoder(b)
	if v := d.Uint8(); d.Err() == nil && v != snapshotVersion {
		return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot of version %d", v)}
	}
	im := Image{Offset: log.Offset(d.Int64())}
	if im.Offset < 0 {
		d.refuse("snapshot at offset %d", im.Offset)
	}
	born := make(births)
	var lifecycleSince log.Offset
	for range d.Count(limitList, 1) {
		kind := d.Uint8()
		if d.failed() {
			break
		}
		switch kind {
		case snapshotBroker:
			im.Brokers = append(im.Brokers, DecodeBroker(&d.Reader))
		case snapshotTopic, snapshotHashed:
			d.hashIf(kind == snapshotHashed)
			im.Topics = append(im.Topics, d.topic())
		case snapshotExtended:
			topic := d.topic()
			d.extensions(&topic.Config)
			im.Topics = append(im.Topics, topic)
		case snapshotUpgrade:
			if lifecycleSince = d.offset(); lifecycleSince <= 0 {
				d.refuse("level reached at offset %d", lifecycleSince)
			}
		case snapshotBirths:
			d.births(born)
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
		err = t.adopt(born)
	}
	if err != nil {
		return nil, fmt.Errorf("metadata snapshot: %w", err)
	}
	return t, nil
}
