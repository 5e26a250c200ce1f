package delta

import (
	"bytes"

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

const (
	metadataRequestSize   = 32 // without optional fields
	minPartitionStateSize = 20 + 23
)

// Encode appends m to a message.
func (m *Poll) Encode(w *wire.Writer) {
	m.MetadataRequest.Encode(w)
	w.Field(extensionField, m.Version.encode)
	w.Field(releaseField, func(w *wire.Writer) { w.Int32(m.Release) })
}

// DecodePoll is the inverse of Encode.
func DecodePoll(b []byte) (Poll, error) {
	req, err := partition.DecodeMetadataRequest(b)
	if err != nil {
		return Poll{}, err
	}
	m := Poll{MetadataRequest: req}
	err = wire.NewReader(b[metadataRequestSize:]).Rest(func(field int, r *wire.Reader) {
		switch field {
		case extensionField:
			m.Version = decodeVersion(r)
		case releaseField:
			m.Release = r.Int32()
		}
	})
	return m, err
}

func (v Version) encode(w *wire.Writer) {
	w.Int64(int64(v.Lineage))
	w.Int64(int64(v.Scope))
}

func decodeVersion(r *wire.Reader) Version {
	return Version{Lineage: uint64(r.Int64()), Scope: uint64(r.Int64())}
}

// Encode appends m to a message.
func (m *Update) Encode(w *wire.Writer) {
	if m.Version == (Version{}) {
		m.Image.Encode(w)
		return
	}
	new(partition.Image).Encode(w)
	w.Field(extensionField, func(w *wire.Writer) {
		m.Version.encode(w)
		w.Blob(encodeImage(&m.Image))
		m.Hidden.encode(w)
		w.Bool(m.Partial)
		w.Int64(int64(m.After))
		w.Count(len(m.States))
		for _, p := range m.States {
			p.ID.Encode(w)
			p.State.Encode(w)
		}
		w.Count(len(m.Deleted))
		for _, id := range m.Deleted {
			w.ID(id)
		}
		m.DeletedHidden.encode(w)
	})
}

// DecodeUpdate is the inverse of Encode. [View.Apply] validates the result.
func DecodeUpdate(b []byte) (m Update, err error) {
	image := b
	if fields, ok := bytes.CutPrefix(b, encodeImage(new(partition.Image))); ok {
		err = wire.NewReader(fields).Rest(func(field int, r *wire.Reader) {
			if field == extensionField {
				image = m.decodeExtension(r)
			}
		})
	}
	if err != nil {
		return Update{}, err
	}
	m.Image, err = partition.DecodeImage(image)
	return m, err
}

// decodeExtension sets all fields but the image, whose encoding it returns.
func (m *Update) decodeExtension(r *wire.Reader) (image []byte) {
	m.Version = decodeVersion(r)
	image = r.Blob(r.Left())
	m.Hidden = decodeHiddenTopics(r)
	m.Partial = r.Bool()
	m.After = log.Offset(r.Int64())
	m.States = wire.List(r, r.Left(), minPartitionStateSize, func() PartitionState {
		return PartitionState{partition.DecodeID(r), new(partition.DecodeState(r))}
	})
	m.Deleted = wire.List(r, r.Left(), len(partition.UUID{}), func() partition.UUID { return r.ID() })
	m.DeletedHidden = decodeHiddenTopics(r)
	return image
}

func encodeImage(image *partition.Image) []byte {
	var w wire.Writer
	image.Encode(&w)
	return w.Bytes()
}
