package partition

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// A metadata snapshot stores a whole [Table]. Its records describe the current state, not the
// changes that led to it:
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
//	     6 topic    topic, extension; replaces types 2 and 5 if a cleanup setting is set
//	     7 upgrade  int64, the offset of the entry that reached level 4; follows the level
//	     8 pin      id, leader int32; after all type 3 records, in the order of the partitions
//	     9 resize   resize, uvarint and that many of: topic 16 bytes, the wanted replication,
//	                uvarint and that many former ones, each replicas int32 and min ISR int32;
//	                sorted by topic ID; follows the pins, and is omitted before the first resize
//	    10 recovery offset int64, ids: the partitions whose MinISR is waived; comes last, and only
//	                in a cluster that was recovered from a lost quorum
//	    11 topic    topic, extension, additions; replaces types 2, 5 and 6 if an addition is set
//	    12 restored uvarint and that many of: topic 16 bytes, mark string; sorted by topic ID;
//	                precedes the recovery, and is omitted before the first restore
//	    13 placed   the fields of entry record 21, then uvarint and that many of those of record 20,
//	                sorted by ID; follows the resize, and is omitted if all placements are zero
//	    14 deleted  broker int32, fenced at int64, uvarint and that many of: topic 16 bytes, offset
//	                int64; sorted by broker; follows the placements
//	    15 outage   id, replicas: uvarint and that many int32, readmitted int32; sorted by ID;
//	                follows the type 14 records
//	    16 ACLs     changed at int64, policy (partition/acl/codec.go); follows the outages, and is
//	                omitted if the cluster has never had a policy
//	    17 topic    as type 11; replaces types 2, 5, 6 and 11 if the topic has KeyHistory
//	    18 choices  marks; follows its topic, under the condition of entry record 29
//
// As with entries, a released record type is supported forever, and changing its fields requires a
// new type. Tables built from the same entries produce identical bytes.
const snapshotVersion = 1

const (
	snapshotTypeBroker = iota + 1
	snapshotTypeTopic
	snapshotTypeCreationOffsets
	snapshotTypeMetadataLevel
	snapshotTypeTopicWithKeyHash
	snapshotTypeTopicExtended
	snapshotTypeLevelUpgradeOffset
	snapshotTypePinnedLeader
	snapshotTypeResize
	snapshotTypeRecovery
	snapshotTypeTopicComplete
	snapshotTypeRestored
	snapshotTypePlacements
	snapshotTypeDeletionBacklog
	snapshotTypeOutage
	snapshotTypeACLs
	snapshotTypeTopicWithKeyHistory
	snapshotTypeChoices
)

// Snapshot serializes the table. [DecodeSnapshot] is its inverse.
func (t *Table) Snapshot() []byte {
	var w wire.Writer
	w.Uint8(snapshotVersion)
	w.Int64(int64(t.lastAppliedOffset))
	levels := min(int(t.Level())-1, 1)
	upgrades := int(min(t.cleanupSettingsEnabledAt, 1))
	resizes := int(min(t.resize.Version, 1))
	recoveries := int(min(t.recoveredAt, 1))
	restores := min(len(t.restored), 1)
	placements := min(len(t.placements)+len(t.voterPlacement.Home), 1)
	policies := int(min(t.acls.changedAt, 1))
	choices := 0
	for _, topic := range t.topics {
		if topic.Config.hasChoices() {
			choices++
		}
	}
	w.Count(levels + upgrades + resizes + placements + restores + recoveries + len(t.brokers) + len(t.topicIDsSortedByName) + len(t.creationOffsets) +
		len(t.pinnedLeaders) + len(t.deletionBacklogs) + len(t.outages) + policies + choices)
	if levels > 0 {
		w.Uint8(snapshotTypeMetadataLevel)
		w.Int32(t.metadataLevel)
	}
	if upgrades > 0 {
		w.Uint8(snapshotTypeLevelUpgradeOffset)
		w.Int64(int64(t.cleanupSettingsEnabledAt))
	}
	for _, b := range t.brokers {
		w.Uint8(snapshotTypeBroker)
		b.Encode(&w)
	}
	for _, id := range t.topicIDsSortedByName {
		topic := t.topics[id]
		topic.encodeSnapshotRecord(&w)
		if topic.Config.hasChoices() {
			w.Uint8(snapshotTypeChoices)
			topic.Config.encodeMarks(&w)
		}
	}
	t.encodeCreationOffsets(&w)
	t.encodePinnedLeaders(&w)
	if resizes > 0 {
		w.Uint8(snapshotTypeResize)
		encodeResizeState(&w, t.resize, t.replication)
	}
	if placements > 0 {
		w.Uint8(snapshotTypePlacements)
		encodePlacements(&w, t.voterPlacement, t.placements)
	}
	t.encodeDeletionBacklogs(&w)
	t.encodeOutages(&w)
	if policies > 0 {
		w.Uint8(snapshotTypeACLs)
		t.acls.encode(&w)
	}
	if restores > 0 {
		w.Uint8(snapshotTypeRestored)
		encodeRestored(&w, t.restored)
	}
	if recoveries > 0 {
		w.Uint8(snapshotTypeRecovery)
		t.recovery().encode(&w)
	}
	return w.Bytes()
}

// encodeSnapshotRecord writes the topic with the oldest type that can hold it.
func (t Topic) encodeSnapshotRecord(w *wire.Writer) {
	switch {
	case t.Config.KeyHistory:
		w.Uint8(snapshotTypeTopicWithKeyHistory)
		t.encodeComplete(w)
	case t.needsCompleteEncoding():
		w.Uint8(snapshotTypeTopicComplete)
		t.encodeComplete(w)
	case t.Config.hasCleanupSettings():
		w.Uint8(snapshotTypeTopicExtended)
		t.encode(w)
		t.Config.encodeExtensionFields(w)
	default:
		encodeRecordTypeAndKeyHash(w, t.Config.KeyHash, snapshotTypeTopic, snapshotTypeTopicWithKeyHash)
		t.encode(w)
	}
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
		d.failMalformedf("snapshot at offset %d", im.Offset)
	}
	created := make(partitionCreationOffsets)
	backlogs := make(map[BrokerID]deletionBacklog)
	outages := make(map[ID]outage)
	var lifecycleSince log.Offset
	var acls aclState
	addTopic := func(t Topic) {
		t.Config = t.Config.WithoutChoices()
		im.Topics = append(im.Topics, t)
	}
	for range d.Count(maxListLength, 1) {
		kind := d.Uint8()
		if d.failed() {
			break
		}
		switch kind {
		case snapshotTypeBroker:
			im.Brokers = append(im.Brokers, decodeBroker(&d.Reader))
		case snapshotTypeTopic, snapshotTypeTopicWithKeyHash:
			d.readKeyHash(kind == snapshotTypeTopicWithKeyHash)
			addTopic(d.readTopic())
		case snapshotTypeTopicExtended:
			topic := d.readTopic()
			d.readExtensionFields(&topic.Config)
			addTopic(topic)
		case snapshotTypeTopicComplete:
			addTopic(d.readCompleteTopic())
		case snapshotTypeTopicWithKeyHistory:
			addTopic(d.readTopicWithKeyHistory())
		case snapshotTypeChoices:
			d.readSnapshotMarks(im.Topics)
		case snapshotTypeLevelUpgradeOffset:
			if lifecycleSince = d.readOffset(); lifecycleSince <= 0 {
				d.failMalformedf("level reached at offset %d", lifecycleSince)
			}
		case snapshotTypeCreationOffsets:
			d.readCreationOffsets(created)
		case snapshotTypePinnedLeader:
			im.PinnedLeaders = append(im.PinnedLeaders, decodePinLeader(&d.Reader))
		case snapshotTypeResize:
			im.decodeResizeState(&d.Reader)
		case snapshotTypePlacements:
			im.decodePlacements(&d.Reader)
		case snapshotTypeDeletionBacklog:
			d.readDeletionBacklog(backlogs)
		case snapshotTypeOutage:
			d.readOutage(outages)
		case snapshotTypeACLs:
			acls = d.readACLState()
		case snapshotTypeRestored:
			im.Restored = decodeRestored(&d.Reader)
		case snapshotTypeRecovery:
			im.Recovery = decodeRecovery(&d.Reader)
		case snapshotTypeMetadataLevel:
			im.Level = d.readMetadataLevel()
		default:
			return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot record of type %d", kind)}
		}
	}
	if err := d.Done(); err != nil {
		return nil, fmt.Errorf("metadata snapshot: %w", err)
	}
	t, err := Restore(im)
	if err == nil {
		t.cleanupSettingsEnabledAt, t.deletionBacklogs, t.acls = lifecycleSince, backlogs, acls
		err = errors.Join(t.restoreCreationOffsets(created), t.restoreOutages(outages))
	}
	if err != nil {
		return nil, fmt.Errorf("metadata snapshot: %w", err)
	}
	return t, nil
}
