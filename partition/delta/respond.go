package delta

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

// format is a part of every [Version.Scope]. A release that changes the content of an image, its
// filtering or the meaning of an ACL must increase it, so that no view mixes two releases' content.
const format = 2

// A Source waits as long as req allows, and then returns the result of [ChangeLog.Since], with the
// fields that are not stored in records.
type Source func(req partition.MetadataRequest, lineage uint64) (partition.Image, Extent)

// Respond returns the response to a poll. It calls currentViewer after each call of source, because
// the ACLs must not be older than the metadata that they filter.
func Respond(p Poll, source Source, currentViewer func() Viewer) Update {
	viewer := currentViewer()
	scope := viewer.scope()
	read := func(req partition.MetadataRequest, lineage uint64) (partition.Image, Extent) {
		image, extent := source(req, lineage)
		if next := currentViewer(); next != viewer {
			viewer = next
			scope = next.scope()
		}
		return image, extent
	}

	req, lineage := p.MetadataRequest, p.Version.Lineage
	if scope != p.Version.Scope { // the client needs everything, even at the offset that it has
		req.After = max(req.After-1, -1)
		lineage = 0
	}
	image, extent := read(req, lineage)
	if scope != p.Version.Scope && extent.kind != complete && image.Offset >= p.After {
		image, extent = read(partition.MetadataRequest{After: -1, Cluster: p.Cluster}, 0)
	}
	if extent.kind == nothingNew {
		return Update{Image: image}
	}
	u := viewer.filter(image, extent)
	u.Version = Version{Lineage: extent.lineage, Scope: scope}
	if extent.kind == partial {
		u.Partial = true
		u.After = p.After
	}
	return u
}

// A Viewer is a client, as the ACLs see it. The zero value sees everything.
type Viewer struct {
	ACLs   *acl.Policy // nil unless they are enforced for this client
	Caller acl.Caller
}

// scope returns the [Version.Scope] of the viewer. The ACLs of other principals do not affect it, so
// a new tenant's do not make every client start over.
func (v Viewer) scope() uint64 {
	var w wire.Writer
	w.Int32(format)
	if v.ACLs != nil {
		w.String(v.Caller.Principal)
		v.ACLs.AppendRules(&w, v.Caller, acl.Describe, acl.Topic)
	}
	return xxhash.Sum64(w.Bytes())
}

// hides keeps the offsets topic visible, in which clients find their coordinators.
func (v Viewer) hides(topic string) bool {
	return topic != topics.Offsets && !v.ACLs.Allows(v.Caller, acl.Describe, acl.Resource{Type: acl.Topic, Name: topic})
}

func (v Viewer) filter(image partition.Image, x Extent) Update {
	u := Update{Image: image, States: x.states}
	if v.ACLs != nil {
		u.Hidden = make(HiddenTopics)
		u.DeletedHidden = make(HiddenTopics)
		v.removeHidden(&u, x)
	}
	for _, c := range x.deleted {
		if v.hides(c.deletedName) {
			u.DeletedHidden.Add(c.id)
		} else {
			u.Deleted = append(u.Deleted, c.id)
		}
	}
	return u
}

// removeHidden moves the hidden topics from the image and the states of u to u.Hidden.
func (v Viewer) removeHidden(u *Update, x Extent) {
	im := &u.Image
	im.ACLsEnforced = true // the broker may require them before the cluster's switch is on
	visible := make(map[partition.UUID]bool)
	for _, t := range im.Topics {
		switch {
		case !v.hides(t.Config.Name):
			visible[t.ID] = true
		case x.kind == complete || x.created[t.ID]: // other changes are none of the client's business
			u.Hidden.Add(t.ID)
		}
	}
	for id, name := range x.names {
		visible[id] = !v.hides(name)
	}
	hidesTopic := func(id partition.UUID) bool { return !visible[id] }
	hidesPartition := func(id partition.ID) bool { return !visible[id.Topic] }
	u.States = without(u.States, func(p PartitionState) bool { return hidesPartition(p.ID) })
	im.Topics = without(im.Topics, func(t partition.Topic) bool { return hidesTopic(t.ID) })
	im.Replication = withoutKeys(im.Replication, hidesTopic)
	im.PartitionCounts = withoutKeys(im.PartitionCounts, hidesTopic)
	im.Placements = withoutKeys(im.Placements, hidesPartition)
	im.PinnedLeaders = without(im.PinnedLeaders, func(pin partition.PinLeader) bool { return hidesPartition(pin.ID) })
	im.Recovery.MinISRWaived = without(im.Recovery.MinISRWaived, hidesPartition)

	// Restored also has the IDs of deleted topics, which could have had any name.
	if len(im.Restored) > 0 && !v.ACLs.AllowsAll(v.Caller, acl.Describe, acl.Topic) {
		im.Restored = withoutKeys(im.Restored, hidesTopic)
	}
}

func without[E any](s []E, remove func(E) bool) []E {
	return slices.DeleteFunc(slices.Clone(s), remove)
}

func withoutKeys[K comparable, V any](m map[K]V, remove func(K) bool) map[K]V {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(k K, _ V) bool { return remove(k) })
	return m
}
