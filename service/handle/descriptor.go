package handle

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// A group's descriptor is the metadata of its commit in "<group>.again". So it needs no request, topic
// or grant of its own, has one writer, is part of a backup, and is deleted with its group. It gives way
// while that commit lists unfinished records or refers to a wait topic.

// describe returns the descriptor of a call of Run, which is that of its process if it is part of one.
func describe(ctx context.Context, cfg Config, state *stateBinder) deploy.Descriptor {
	d, ok := ctx.Value(deploy.ProcessKey{}).(deploy.Descriptor)
	if ok && (cfg.Group == d.Name || cfg.Group == d.ProgressGroup()) {
		return d
	}
	d = deploy.Descriptor{Name: cfg.Group, Kind: deploy.Handler, Inputs: slices.Sorted(slices.Values(cfg.Topics))}
	if state != nil {
		d.State = state.names.State
	}
	return d
}

// A descriptorKeeper compares and replaces the stored descriptor, in the member that owns its partition.
type descriptorKeeper struct {
	own      deploy.Descriptor
	metadata atomic.Pointer[string] // to commit; nil until the partition has been assigned
}

// compare logs the warnings for the stored descriptor, if that is among the newly assigned positions.
func (k *descriptorKeeper) compare(m *member, positions []samsa.Position) {
	i := slices.IndexFunc(positions, k.stores)
	if i < 0 {
		return
	}
	stored := positions[i]
	former, ok := deploy.Parse(k.own.Name, stored.Metadata)
	if !ok {
		former = k.own
		if m.layout != nil && k.own.Kind == deploy.Handler && stored.Offset >= 0 { // the group may come from release 0.5.0
			former.State = m.layout.FormerState(m.readCtx)
		}
	}
	if m.hasPeerFor(deploy.Uncovered(former.Sources(), k.own.Sources())) {
		k.metadata.Store(&stored.Metadata) // the members of a group may handle different topics
		return
	}
	deploy.Change{Former: former, Current: k.own}.LogWarnings(m.cfg.Logger)
	k.metadata.Store(new(k.own.Encode()))
}

// stores reports whether pos belongs to the partition that has the descriptor.
func (k *descriptorKeeper) stores(pos samsa.Position) bool {
	return pos.Partition == 0 && pos.Topic == topics.RequeueTopic(k.own.Name)
}

// attach returns pos with the descriptor, if it belongs there and displaces no progress.
func (k *descriptorKeeper) attach(pos samsa.Position) samsa.Position {
	metadata := k.metadata.Load()
	if metadata == nil || !k.stores(pos) {
		return pos
	}
	c := window.ParseCommit(pos)
	unread := c.VisitOpen(func(samsa.Offset, backlog.State) {})
	if c.Checkpoint == nil && unread == pos.Offset {
		pos.Metadata = *metadata
	}
	return pos
}

// hasPeerFor reports whether another member is known to subscribe to one of the names or patterns.
func (m *member) hasPeerFor(sources []string) bool {
	if len(sources) == 0 {
		return false
	}
	info, _ := unexported.Router(m.client).Groups().Describe(m.readCtx, m.cfg.Group) // in doubt, warn
	return slices.ContainsFunc(info.Members, func(peer group.MemberInfo) bool {
		return len(deploy.Uncovered(sources, peer.Topics)) < len(sources)
	})
}
