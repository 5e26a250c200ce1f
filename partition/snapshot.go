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
		w.Write(b, (*Broker).layout)
	}
	for _, id := range t.topicIDsSortedByName {
		topic := t.topics[id]
		topic.encodeSnapshotRecord(&w)
		if topic.Config.hasChoices() {
			w.Uint8(snapshotTypeChoices)
			w.Write(topic.Config, layOutMarks)
		}
	}
	t.encodeCreationOffsets(&w)
	t.encodePinnedLeaders(&w)
	if resizes > 0 {
		w.Uint8(snapshotTypeResize)
		layOutResizeState(&t.resize, &t.replication, w.Codec())
	}
	if placements > 0 {
		w.Uint8(snapshotTypePlacements)
		layOutPlacements(&t.voterPlacement, &t.placements, w.Codec())
	}
	t.encodeDeletionBacklogs(&w)
	t.encodeOutages(&w)
	if policies > 0 {
		w.Uint8(snapshotTypeACLs)
		t.acls.encode(&w)
	}
	if restores > 0 {
		w.Uint8(snapshotTypeRestored)
		w.Write(t.restored, layOutRestoreMarks)
	}
	if recoveries > 0 {
		w.Uint8(snapshotTypeRecovery)
		w.Write(t.recovery(), layOutRecovery)
	}
	return w.Bytes()
}

// encodeSnapshotRecord writes the topic with the oldest type that can hold it.
func (t Topic) encodeSnapshotRecord(w *wire.Writer) {
	switch {
	case t.Config.KeyHistory:
		w.Uint8(snapshotTypeTopicWithKeyHistory)
		w.Write(t, layOutCompleteTopic)
	case t.hasAdditions():
		w.Uint8(snapshotTypeTopicComplete)
		w.Write(t, layOutCompleteTopic)
	case t.Config.hasCleanupSettings():
		w.Uint8(snapshotTypeTopicExtended)
		w.Write(t, layOutBasicTopic)
		w.Write(t.Config, layOutExtension)
	default:
		encodeRecordTypeAndKeyHash(w, t.Config.KeyHash, snapshotTypeTopic, snapshotTypeTopicWithKeyHash)
		w.Write(t, layOutBasicTopic)
	}
}

// DecodeSnapshot rebuilds a table from the result of [Table.Snapshot]. Applying the entries after
// its [Table.Offset] gives the same result as applying all entries to an empty table. If the
// snapshot has a version or record type that this release does not know, the error matches
// [Unsupported].
func DecodeSnapshot(b []byte) (*Table, error) {
	r := wire.NewReader(b)
	if v := r.Uint8(); r.Err() == nil && v != snapshotVersion {
		return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot of version %d", v)}
	}
	im := Image{Offset: log.Offset(r.Int64())}
	if im.Offset < 0 {
		r.Failf("snapshot at offset %d", im.Offset)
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
	for range r.Count(maxListLength, 1) {
		kind := r.Uint8()
		if r.Err() != nil {
			break
		}
		switch kind {
		case snapshotTypeBroker:
			im.Brokers = append(im.Brokers, r.Read((*Broker).layout))
		case snapshotTypeTopic, snapshotTypeTopicWithKeyHash:
			addTopic(readBasicTopic(r, kind == snapshotTypeTopicWithKeyHash))
		case snapshotTypeTopicExtended:
			topic := r.Read(layOutBasicTopic)
			readExtensions(r, &topic.Config)
			addTopic(topic)
		case snapshotTypeTopicComplete:
			addTopic(readCompleteTopic(r))
		case snapshotTypeTopicWithKeyHistory:
			addTopic(readTopicWithKeyHistory(r))
		case snapshotTypeChoices:
			readSnapshotMarks(r, im.Topics)
		case snapshotTypeLevelUpgradeOffset:
			lifecycleSince = log.Offset(r.Int64())
			if lifecycleSince <= 0 {
				r.Failf("level reached at offset %d", lifecycleSince)
			}
		case snapshotTypeCreationOffsets:
			readCreationOffsets(r, created)
		case snapshotTypePinnedLeader:
			im.PinnedLeaders = append(im.PinnedLeaders, r.Read(layOutPin))
		case snapshotTypeResize:
			layOutResizeState(&im.Resize, &im.Replication, r.Codec())
		case snapshotTypePlacements:
			layOutPlacements(&im.VoterPlacement, &im.Placements, r.Codec())
		case snapshotTypeDeletionBacklog:
			readDeletionBacklog(r, backlogs)
		case snapshotTypeOutage:
			readOutage(r, outages)
		case snapshotTypeACLs:
			acls = readACLState(r)
		case snapshotTypeRestored:
			im.Restored = r.Read(layOutRestoreMarks)
		case snapshotTypeRecovery:
			im.Recovery = r.Read(layOutRecovery)
		case snapshotTypeMetadataLevel:
			im.Level = readMetadataLevel(r)
		default:
			return nil, &Error{Code: Unsupported, Text: fmt.Sprintf("metadata snapshot record of type %d", kind)}
		}
	}
	if err := r.Done(); err != nil {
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
