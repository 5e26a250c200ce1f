package broker

import (
	"context"

	"github.com/samsalog/samsa/internal/acl"
	"github.com/samsalog/samsa/internal/delta"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

// A metadataRoute sends updates (see package delta) to the clients that accept them, and plain images
// to those of release 0.7.0 and earlier.
type metadataRoute struct {
	node  *node.Node
	plain *methodRoute[partition.MetadataRequest, partition.Image]
}

func (r metadataRoute) kind() transport.Kind { return r.plain.kind() }

func (r metadataRoute) serve(ctx context.Context, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error) {
	poll, err := protocol.MetadataPoll.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	if !poll.AcceptsUpdates {
		return r.plain.serve(ctx, f, newAuthorizer)
	}
	if auth, d := r.plain.decide(ctx, poll.MetadataRequest, newAuthorizer); !d.allowed {
		return r.plain.rejectionFrame(auth, d), nil
	}
	source := func(req partition.MetadataRequest, lineage uint64) (partition.Image, delta.Extent) {
		return r.node.PollMetadata(ctx, req, lineage)
	}
	update := delta.Respond(poll, source, func() delta.Viewer { return viewerOf(newAuthorizer(ctx)) })
	return protocol.MetadataPoll.ResponseFrame(update, nil), nil
}

// viewerOf accepts the nil authorizer of a trusted caller.
func viewerOf(a *authorizer) delta.Viewer {
	if a == nil {
		return delta.Viewer{}
	}
	return delta.Viewer{ACLs: a.acls, Caller: a.caller}
}

// filterMetadata filters a plain image. A change of the ACLs advances the metadata offset, so every
// client then gets a new one.
func filterMetadata(a *authorizer, _ partition.MetadataRequest, im partition.Image, _ [][]byte) (partition.Image, [][]byte) {
	if a.acls == nil {
		return im, nil
	}
	filtered, hidden := viewerOf(a).Filter(im)
	filtered.Topics = without(im.Topics, func(t partition.Topic) bool {
		return hidden.Contains(t.ID) && !a.ownsWaitTopic(t.Config.Name)
	})
	return filtered, hidden.Encode()
}

// ownsWaitTopic reports whether name is a wait topic of a group that the client may join. Such a topic stays in
// the image even if it is hidden. Handlers of release 0.3.0 retry after a denial, but report a missing topic's
// records as lost, and do not look for them again. Later releases remove it from the image themselves.
func (a *authorizer) ownsWaitTopic(name string) bool {
	owner, role := topics.ParseName(name)
	return role == topics.Wait && a.acls.Allows(a.caller, acl.Read, groupResource(owner))
}
