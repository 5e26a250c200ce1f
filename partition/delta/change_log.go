package delta

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// DefaultLimit bounds a broker's change log to about 2 MB. It is enough for a client that misses the
// restart of a broker with 5,000 replicas.
const DefaultLimit = 16_384

// A ChangeLog lists what the latest entries of a broker's metadata have touched. The lock of the
// table also guards it.
type ChangeLog struct {
	incarnation partition.UUID // of this broker
	limit       int            // for size
	entries     []entry        // consecutive, and the last is at the table's offset
	size        int            // the sum of the entries' sizes
}

// An entry describes one entry of the metadata log.
type entry struct {
	offset     log.Offset
	lineage    uint64
	topics     []topicChange
	partitions []partition.ID // of other topics
}

func (e *entry) size() int { return 1 + len(e.topics) + len(e.partitions) }

type topicChange struct {
	id          partition.UUID
	created     bool
	deletedName string // of the topic that had the ID before the entry, if that was deleted
}

// NewChangeLog returns an empty change log for the broker process with the given incarnation. It keeps up
// to limit changes, where each entry, and each topic or partition in it, counts as one.
func NewChangeLog(incarnation partition.UUID, limit int) *ChangeLog {
	return &ChangeLog{incarnation: incarnation, limit: limit}
}

// Reset forgets all changes before the table's offset. It must follow any replacement of the table.
func (l *ChangeLog) Reset(table *partition.Table) {
	l.entries = []entry{{offset: table.Offset(), lineage: l.lineageOf(table)}}
	l.size = 1
}

// Apply calls [partition.Table.Apply], and remembers what that has touched.
func (l *ChangeLog) Apply(table *partition.Table, offset log.Offset, records []partition.Record) partition.Changes {
	if offset <= table.Offset() {
		return table.Apply(offset, records) // it changes nothing
	}
	namesBefore := make(map[partition.UUID]string)
	for _, record := range records {
		if r, ok := record.(partition.DeleteTopic); ok {
			topic, _ := table.TopicByID(r.Topic)
			namesBefore[r.Topic] = topic.Config.Name
		}
	}
	resize := table.Resize().Version
	changes := table.Apply(offset, records)
	e := newEntry(records, changes, namesBefore)
	if table.Resize().Version != resize || e.size() > l.limit { // a resize may touch any topic
		l.Reset(table)
		return changes
	}
	e.offset = offset
	e.lineage = l.lineageOf(table)
	l.entries = append(l.entries, e)
	l.size += e.size()
	for l.size > l.limit {
		l.size -= l.entries[0].size()
		l.entries[0] = entry{}
		l.entries = l.entries[1:]
	}
	return changes
}

func newEntry(records []partition.Record, changes partition.Changes, namesBefore map[partition.UUID]string) (e entry) {
	created := make(map[partition.UUID]bool)
	for i, record := range records {
		if !changes.Applied[i] {
			continue
		}
		switch r := record.(type) {
		case partition.CreateTopic:
			created[r.Topic.ID] = true
		case partition.RestoreTopic:
			created[r.Topic.ID] = true
		case partition.PinLeader: // Changes omits these two, because they leave the state alone
			e.partitions = append(e.partitions, r.ID)
		case partition.SetPlacement:
			e.partitions = append(e.partitions, r.ID)
		}
	}
	isListed := make(map[partition.UUID]bool)
	for _, id := range changes.Topics {
		e.topics = append(e.topics, topicChange{id: id, created: created[id], deletedName: namesBefore[id]})
		isListed[id] = true
	}
	for _, id := range changes.Partitions {
		if !isListed[id.Topic] {
			e.partitions = append(e.partitions, id)
		}
	}
	return e
}

// lineageOf returns the [Version.Lineage] of the table.
func (l *ChangeLog) lineageOf(table *partition.Table) uint64 {
	var w wire.Writer
	isRegistered := false
	for _, b := range table.Brokers() {
		w.ID(b.Incarnation)
		isRegistered = isRegistered || b.Incarnation == l.incarnation
	}
	if !isRegistered {
		return 0
	}
	return xxhash.Sum64(w.Bytes())
}

// An Extent says how much of the metadata an image from [ChangeLog.Since] has, and holds the changes
// that an image cannot express.
type Extent struct {
	kind    extentKind
	lineage uint64

	states  []PartitionState
	names   map[partition.UUID]string // of the topics in states
	created map[partition.UUID]bool
	deleted []topicChange // only topics that the client's view has, or hides
}

type extentKind uint8

const (
	complete extentKind = iota
	partial
	nothingNew // the image has only its offset
)

// Since returns what a view of the same cluster lacks, given its offset and its [Version.Lineage].
// The fields of the image that are not stored in records are zero.
func (l *ChangeLog) Since(table *partition.Table, after log.Offset, lineage uint64) (partition.Image, Extent) {
	own := l.lineageOf(table)
	hasDiverged := own != 0 && lineage != 0 && own != lineage
	isCurrent := after == table.Offset() && !hasDiverged
	isAhead := after > table.Offset() && lineage != 0 // other callers expect the older image
	if isCurrent || isAhead {
		return partition.Image{Offset: table.Offset()}, Extent{kind: nothingNew}
	}
	base, found := slices.BinarySearchFunc(l.entries, after, func(e entry, offset log.Offset) int {
		return cmp.Compare(e.offset, offset)
	})
	if !found || lineage == 0 || l.entries[base].lineage != lineage {
		image := table.Image(partition.UUID{}, partition.NoBroker, nil)
		image.PartitionCounts = table.PartitionCounts()
		return image, Extent{kind: complete, lineage: own}
	}
	extent := Extent{
		kind:    partial,
		lineage: own,
		names:   make(map[partition.UUID]string),
		created: make(map[partition.UUID]bool),
	}
	topics := extent.collectTopics(l.entries[base+1:])
	partitions := extent.collectPartitions(table, l.entries[base+1:], topics)
	return table.ImageOf(slices.Collect(maps.Keys(topics)), partitions), extent
}

// collectTopics sets the created and the deleted topics, and returns all that were touched. A restore
// can give the ID of a deleted topic to a new one, so an ID may be in both.
func (x *Extent) collectTopics(entries []entry) map[partition.UUID]bool {
	touched := make(map[partition.UUID]bool)
	for _, e := range entries {
		for _, c := range e.topics {
			if c.deletedName != "" && !x.created[c.id] {
				x.deleted = append(x.deleted, c)
			}
			if c.created {
				x.created[c.id] = true
			}
			touched[c.id] = true
		}
	}
	return touched
}

// collectPartitions sets the states of the touched partitions outside topics, and returns their IDs.
func (x *Extent) collectPartitions(table *partition.Table, entries []entry, topics map[partition.UUID]bool) []partition.ID {
	var ids []partition.ID
	for _, e := range entries {
		for _, id := range e.partitions {
			if !topics[id.Topic] {
				ids = append(ids, id)
			}
		}
	}
	slices.SortFunc(ids, partition.ID.Compare)
	ids = slices.Compact(ids)
	for _, id := range ids {
		topic, _ := table.TopicByID(id.Topic)
		x.states = append(x.states, PartitionState{id, topic.Partitions[id.Partition]})
		x.names[id.Topic] = topic.Config.Name
	}
	return ids
}
