package delta

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Version identifies the content of a view, together with its cluster and offset. Only brokers
// interpret it. It is zero for a view from a plain image, which is all that Apache Kafka provides.
type Version struct {
	// Lineage is a digest of the processes that were registered as brokers at the view's offset. It is
	// zero unless the responding one was among them. A copy of a cluster keeps the ID and reuses the
	// offsets, but no process registers in both, so equal lineages imply equal logs up to there.
	Lineage uint64

	// Scope is a digest of the rules by which the view was filtered.
	Scope uint64
}

// A Poll is a metadata request from a client that accepts partial updates.
type Poll struct {
	partition.MetadataRequest
	Version Version
	Release int32 // see upgrade.Release; 0 from a client that is too old to send it
}

// An Update is the response to a [Poll]. If Version is zero, it is a plain image.
type Update struct {
	// Image is complete unless Partial is set. Then it is the result of [partition.Table.ImageOf] for
	// the topics that were created, deleted or reconfigured, and for the partitions in States.
	Image   partition.Image
	Version Version
	Hidden  HiddenTopics // in a partial update, only those that were created

	Partial       bool
	After         log.Offset       // of the view to which a partial update applies
	States        []PartitionState // in the order of [partition.ID.Compare]
	Deleted       []partition.UUID
	DeletedHidden HiddenTopics
}

// A PartitionState is the new state of a partition whose topic is otherwise unchanged.
type PartitionState struct {
	ID    partition.ID
	State *partition.State
}

// A poll is a [partition.MetadataRequest], and an update is an empty [partition.Image], each with more
// optional fields. Their numbers leave the lower ones to those types.
const (
	extensionField = 64
	releaseField   = 65
)

const minPartitionStateSize = 20 + 23

// Layout implements [wire.Message].
func (m *Poll) Layout(c *wire.Codec) {
	m.MetadataRequest.Layout(c)
	c.FieldIf(extensionField, true, func() { layOutVersion(&m.Version, c) })
	c.FieldIf(releaseField, true, func() { c.Int32(&m.Release) })
}

func layOutVersion(v *Version, c *wire.Codec) {
	c.Int64(&v.Lineage)
	c.Int64(&v.Scope)
}

// Layout implements [wire.Message]. [View.Apply] validates a decoded update.
func (m *Update) Layout(c *wire.Codec) {
	isPlain := m.Version == (Version{})
	if isPlain {
		m.Image.Layout(c)
	} else {
		new(partition.Image).Layout(c)
	}
	c.FieldIf(extensionField, !isPlain, func() {
		layOutVersion(&m.Version, c)
		c.Nested(&m.Image)
		layOutHiddenTopics(&m.Hidden, c)
		c.Bool(&m.Partial)
		c.Int64(&m.After)
		for p := range c.List(&m.States, wire.NoLimit, minPartitionStateSize) {
			p.ID.Layout(c)
			c.New(&p.State).Layout(c)
		}
		c.IDs(&m.Deleted, wire.NoLimit)
		layOutHiddenTopics(&m.DeletedHidden, c)
	})
}
