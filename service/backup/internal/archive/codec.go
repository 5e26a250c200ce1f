package archive

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Point format, versions 1 to 4
//
// A point is a header of HeaderSize bytes and a body, both in the encoding of package wire. In every
// version, the header begins with the magic number and the version, and ends with the XXH64 of its
// other bytes. [Header.encode] lists its fields, which include the size and the XXH64 of the body.
//
// The body has the changes to the predecessor or, in a full point, to an empty point:
//
//	former clusters  list of IDs
//	removed topics   list of IDs
//	changed topics   list of: ID, partition.CreateTopicRequest as a blob, FormerlyCompacted, and a list
//	                 of changed partitions: number, Bounds, and the edits of its extents
//	commits          edits; creation.go describes those for partition -1
//
// Edits turn one sorted list into another. They are a list of: the number of old elements to keep, the
// number to skip, and a list of elements to insert. The remaining old elements are kept.
//
// Version 2 has the same layout. It is written only for a point with unstable extents (see [Partition]),
// which a writer of version 1 would not replace.
//
// Version 3 is written only for a cluster that has had ACLs, so that no earlier release restores its topics
// without them. It may have unstable extents, and its body ends with:
//
//	ACLs             whether they are enforced, the XXH64 of the encoded acl.Policy, and that encoding
//	                 as a blob, which is empty if the predecessor has the same
//
// Version 4 is written only for a point that has a topic with KeyHistory, which an earlier release would
// restore without it. It may have unstable extents, and a flag says whether its body ends with ACLs.
const (
	HeaderSize = 192

	magic           = 0x53424B50 // "SBKP"
	version         = 1
	unstableVersion = 2
	aclVersion      = 3
	historyVersion  = 4
	maxBodySize     = 1 << 30
	maxPartitions   = 10_000
	// MaxExtentSize bounds the memory that a reader allocates for one extent.
	MaxExtentSize = partition.LargestBatch + 16<<20
)

const (
	flagPartial = 1 << iota
	flagAdoption
	flagGarbage
	flagBlocked
	flagExtends
	flagACLs // only in version 4
)

// ErrNewerVersion means that a point is intact, but was written by a later release.
var ErrNewerVersion = fmt.Errorf("%w: the archive was written by a newer release of Samsa; use that release", partition.Unsupported)

// ObjectSize returns the size of the point's object.
func (h Header) ObjectSize() int64 { return HeaderSize + h.bodySize }

func (h *Header) encode(buf []byte) {
	var flags uint8
	for i, set := range []bool{h.Partial, h.Adoption, h.Garbage, h.Blocked, h.Extends, h.hasKeyHistory && h.hasACLs} {
		if set {
			flags |= 1 << i
		}
	}
	w := wire.NewWriter(nil)
	w.Int32(magic)
	switch {
	case h.hasKeyHistory:
		w.Int16(historyVersion)
	case h.hasACLs:
		w.Int16(aclVersion)
	case h.unstable:
		w.Int16(unstableVersion)
	default:
		w.Int16(version)
	}
	w.Uint8(flags)
	w.ID(h.Archive)
	w.ID(h.Cluster)
	for _, n := range []int{h.Brokers, h.TopicCount, h.GroupCount} {
		w.Int32(int32(n))
	}
	for _, n := range []uint64{h.Writer, h.Number, h.Base, h.LastComplete, h.PriorAdoption, h.parentChecksum, h.bodyChecksum} {
		w.Int64(int64(n))
	}
	for _, n := range []int64{h.Time.UnixMilli(), h.BaseTime.UnixMilli(), h.Records, h.Bytes, h.bodySize, h.Behind.Milliseconds()} {
		w.Int64(n)
	}
	copy(buf, w.Bytes())
	h.Checksum = xxhash.Sum64(buf[:HeaderSize-8])
	binary.BigEndian.PutUint64(buf[HeaderSize-8:], h.Checksum)
}

// DecodeHeader decodes the beginning of the object of the point with the given number.
func DecodeHeader(number uint64, data []byte) (h Header, err error) {
	if len(data) < HeaderSize {
		return h, fmt.Errorf("it has only %d bytes", len(data))
	}
	r := wire.NewReader(data[:HeaderSize])
	h.Checksum = binary.BigEndian.Uint64(data[HeaderSize-8:])
	if r.Int32() != magic || h.Checksum != xxhash.Sum64(data[:HeaderSize-8]) {
		return Header{}, errors.New("the checksum of its header is wrong")
	}
	v := r.Int16()
	if v < version || v > historyVersion {
		return Header{}, ErrNewerVersion
	}
	flags := r.Uint8()
	h.unstable = v == unstableVersion
	h.hasKeyHistory = v == historyVersion
	h.hasACLs = v == aclVersion || (h.hasKeyHistory && flags&flagACLs != 0)
	h.Partial, h.Adoption, h.Garbage, h.Blocked = flags&flagPartial != 0, flags&flagAdoption != 0, flags&flagGarbage != 0, flags&flagBlocked != 0
	h.Extends = flags&flagExtends != 0
	h.Archive, h.Cluster = r.ID(), r.ID()
	for _, n := range []*int{&h.Brokers, &h.TopicCount, &h.GroupCount} {
		*n = int(r.Int32())
	}
	for _, n := range []*uint64{&h.Writer, &h.Number, &h.Base, &h.LastComplete, &h.PriorAdoption, &h.parentChecksum, &h.bodyChecksum} {
		*n = uint64(r.Int64())
	}
	h.Time, h.BaseTime = time.UnixMilli(r.Int64()), time.UnixMilli(r.Int64())
	h.Records, h.Bytes, h.bodySize = r.Int64(), r.Int64(), r.Int64()
	h.Behind = time.Duration(r.Int64()) * time.Millisecond
	switch {
	case h.Number != number:
		return Header{}, fmt.Errorf("it contains point %d", h.Number)
	case h.Base < 1 || h.Base > number || h.LastComplete > number || h.PriorAdoption >= number || h.bodySize < 0 || h.bodySize > maxBodySize:
		return Header{}, errors.New("its header is inconsistent")
	}
	return h, nil
}

// Encode completes the header of p, which [Point.Follow] has numbered, and returns its object. previous
// is its predecessor, and is ignored if p is full.
func (p *Point) Encode(previous *Point) ([]byte, error) {
	if p.Full() {
		previous = &Point{}
	}
	w := wire.NewWriter(make([]byte, HeaderSize, 1024))
	writeList(w, p.FormerClusters, writeID)
	old, current := previous.TopicsByID(), p.TopicsByID()
	var removed []partition.UUID
	for _, t := range previous.Topics {
		if current[t.ID] == nil {
			removed, p.Garbage = append(removed, t.ID), true
		}
	}
	writeList(w, removed, writeID)
	changed := slices.DeleteFunc(slices.Clone(p.Topics), func(t Topic) bool { return old[t.ID] != nil && t.equal(*old[t.ID]) })
	writeList(w, changed, func(t Topic, w *wire.Writer) {
		if t.encode(w, cmp.Or(old[t.ID], &Topic{}).Partitions) {
			p.Garbage = true
		}
	})
	writeEdits(w, previous.storedCommits(), p.storedCommits(), Commit.Compare, Commit.encode)
	if p.hasACLs = p.ACLs != (ACLs{}); p.hasACLs {
		p.ACLs.encode(w, previous.ACLs)
	}

	p.hasKeyHistory = slices.ContainsFunc(p.Topics, func(t Topic) bool { return t.Config.KeyHistory })
	p.unstable = !p.hasACLs && !p.hasKeyHistory && slices.ContainsFunc(p.Topics, func(t Topic) bool {
		return slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.stableExtents() < len(p.Extents) })
	})
	data := w.Bytes()
	p.bodySize, p.bodyChecksum = int64(len(data)-HeaderSize), xxhash.Sum64(data[HeaderSize:])
	if p.bodySize > maxBodySize {
		return nil, fmt.Errorf("the list of its contents has %d bytes, and the limit is %d; split the topics between several archives", p.bodySize, maxBodySize)
	}
	p.encode(data)
	return data, nil
}

// encode writes the changes to the old partitions, and reports whether they drop any records.
func (t Topic) encode(w *wire.Writer, old []Partition) (dropped bool) {
	w.ID(t.ID)
	var config wire.Writer
	req := partition.CreateTopicRequest{Config: t.Config, KafkaConfigs: t.KafkaConfigs}
	if req.Config.Defaults.KeyHash == partition.XXHash64 { // an archive omits it
		req.Config.KeyHash = 0
	}
	req.Layout(config.Codec())
	w.Blob(config.Bytes())
	w.Bool(t.FormerlyCompacted)
	old = resized(old, len(t.Partitions))
	var changed []int
	for i, p := range t.Partitions {
		if !p.equal(old[i]) {
			changed = append(changed, i)
		}
	}
	writeList(w, changed, func(i int, w *wire.Writer) {
		p := t.Partitions[i]
		w.Int32(int32(i))
		for _, n := range []log.Offset{p.Start, p.End, p.Highest, p.Removed, p.Tail.First, p.Tail.Next} {
			w.Int64(int64(n))
		}
		w.Int64(int64(p.Tail.Checksum))
		w.Int32(int32(p.Tail.Epoch))
		skipped := writeEdits(w, old[i].Extents, p.Extents, func(a, b Extent) int { return cmp.Compare(a.First, b.First) }, Extent.encode)
		dropped = dropped || skipped || len(old[i].Extents) > 0 && p.Start > old[i].Start
	})
	return dropped
}

// resized returns a copy of partitions with the length n.
func resized(partitions []Partition, n int) []Partition {
	c := make([]Partition, n)
	copy(c, partitions)
	return c
}

func (e Extent) encode(w *wire.Writer) {
	for _, n := range [...]uint64{uint64(e.First), uint64(e.Next), e.Object.Point, e.Object.Nonce, e.Checksum} {
		w.Int64(int64(n))
	}
	for _, n := range [...]int32{e.At, e.Size, e.Records} {
		w.Int32(n)
	}
}

func (c Commit) encode(w *wire.Writer) {
	w.String(c.Group)
	c.ID.Layout(w.Codec())
	w.Int64(int64(c.Offset))
	w.Int32(int32(c.Epoch))
	w.String(c.Metadata)
}

// Decode decodes the object of a point with the header h. previous is its predecessor, and is ignored
// if the point is full. added are the extents that previous lacks. The result shares memory with
// previous, as a clone does.
func Decode(h Header, data []byte, previous *Point) (p *Point, added []Extent, err error) {
	return decodeBody(h, data, previous, false)
}

// decodeBody implements Decode. With salvage, previous may be any earlier point; see [Salvage].
func decodeBody(h Header, data []byte, previous *Point, salvage bool) (p *Point, added []Extent, err error) {
	switch {
	case int64(len(data)) != h.ObjectSize():
		return nil, nil, fmt.Errorf("it has %d bytes instead of %d", len(data), h.ObjectSize())
	case xxhash.Sum64(data[HeaderSize:]) != h.bodyChecksum:
		return nil, nil, errors.New("its checksum is wrong")
	case h.Full():
		previous = &Point{}
	case !salvage && (previous == nil || previous.Checksum != h.parentChecksum):
		return nil, nil, errors.New("it does not continue the point before it")
	}
	d := &decoder{Reader: wire.NewReader(data[HeaderSize:]), salvage: salvage}
	p = d.readPoint(h, previous)
	if err := cmp.Or(d.Done(), d.invalid); err != nil {
		return nil, nil, err
	}
	return p, d.added, nil
}

type decoder struct {
	*wire.Reader
	salvage bool
	invalid error
	added   []Extent
}

func (d *decoder) require(ok bool, what string) bool {
	if !ok && d.invalid == nil {
		d.invalid = fmt.Errorf("it has an invalid %s", what)
	}
	return ok
}

func (d *decoder) readPoint(h Header, previous *Point) *Point {
	p := &Point{Header: h, FormerClusters: readList(d, d.readID)}
	topics := previous.TopicsByID()
	for _, id := range readList(d, d.readID) {
		delete(topics, id)
	}
	for range d.Count(math.MaxInt32, 1) {
		id := d.readID()
		t := d.readTopic(id, cmp.Or(topics[id], &Topic{}).Partitions)
		if namesake := previous.Topic(t.Config.Name); namesake != nil && d.salvage && topics[namesake.ID] == namesake {
			delete(topics, namesake.ID) // a missing point may have removed it
		}
		topics[id] = t
	}
	for _, t := range topics {
		p.Topics = append(p.Topics, *t)
	}
	slices.SortFunc(p.Topics, func(a, b Topic) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	if d.salvage {
		p.loadCommits(overlayCommits(previous.storedCommits(), readInserted(d, d.readCommit)))
	} else {
		p.loadCommits(readEdits(d, previous.storedCommits(), d.readCommit))
	}
	if h.hasACLs {
		p.ACLs = d.readACLs(previous.ACLs)
	}
	return p
}

func (d *decoder) readCommit() Commit {
	return Commit{
		Group: d.String(math.MaxInt32), ID: d.Read((*partition.ID).Layout), Offset: d.readOffset(), Epoch: log.Epoch(d.Int32()), Metadata: d.String(math.MaxInt32),
	}
}

func (d *decoder) readTopic(id partition.UUID, old []Partition) *Topic {
	req, err := wire.Decode[partition.CreateTopicRequest](d.Blob(math.MaxInt32))
	if req.Config.KeyHash == 0 {
		req.Config.KeyHash = partition.XXHash64
		req.Config.Defaults.KeyHash = partition.XXHash64
	}
	t := &Topic{ID: id, Config: req.Config, KafkaConfigs: req.KafkaConfigs, FormerlyCompacted: d.Bool()}
	if !d.require(err == nil && t.Config.Partitions >= 1 && t.Config.Partitions <= maxPartitions, "topic") {
		return t
	}
	t.Partitions = resized(old, t.Config.Partitions)
	for range d.Count(maxPartitions, 1) {
		i := int(d.Int32())
		if !d.require(i >= 0 && i < len(t.Partitions), "partition") {
			break
		}
		p := &t.Partitions[i]
		p.Bounds = Bounds{
			Start: d.readOffset(), End: d.readOffset(), Highest: d.readOffset(), Removed: d.readOffset(),
			Tail: Tail{First: d.readOffset(), Next: d.readOffset(), Checksum: uint64(d.Int64()), Epoch: log.Epoch(d.Int32())},
		}
		d.require(0 <= p.Start && p.Start <= p.End && p.End <= p.Highest, "partition")
		if d.salvage {
			overlayExtents(p, readInserted(d, d.readExtent))
		} else {
			p.Extents = readEdits(d, p.Extents, d.readExtent)
		}
	}
	return t
}

func (d *decoder) readExtent() Extent {
	e := Extent{
		First: d.readOffset(), Next: d.readOffset(), Object: ObjectID{uint64(d.Int64()), uint64(d.Int64())}, Checksum: uint64(d.Int64()),
		At: d.Int32(), Size: d.Int32(), Records: d.Int32(),
	}
	d.require(0 <= e.First && e.First < e.Next && e.At >= 0 && e.At <= MaxExtentSize && e.Size > 0 && e.Size <= MaxExtentSize, "extent")
	d.added = append(d.added, e)
	return e
}

func (d *decoder) readID() partition.UUID { return d.ID() }

func (d *decoder) readOffset() log.Offset { return log.Offset(d.Int64()) }

func writeID(id partition.UUID, w *wire.Writer) { w.ID(id) }
