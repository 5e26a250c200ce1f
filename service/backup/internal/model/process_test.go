package model

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
	"github.com/samsalog/samsa/transport"
)

// These are the values of call.op.
const (
	opCreate = "create"
	opRead   = "read"
	opList   = "list"
	opDelete = "delete"

	opCommits  = "commits"  // the first request for the commits of a cut
	opEnd      = "end"      // a request for the end of a partition
	opFetch    = "fetch"    // a request for records
	opMetadata = "metadata" // a response with metadata
	opOther    = "other"    // any other request to a broker
)

// A call is a request of a process to the store or to a broker.
type call struct {
	op     string
	object string // the name of the object or the topic
}

func (c call) createsPoint() bool {
	return c.op == opCreate && strings.HasPrefix(c.object, archive.PointDir)
}

func (c call) usesStore() bool {
	return c.op == opCreate || c.op == opRead || c.op == opList || c.op == opDelete
}

// A hook runs before a call. It may block, and its error becomes that of the call.
type hook func(*process, call) error

// A process is a user of package backup. It is also the transport of its client, unless that is embedded.
type process struct {
	w        *world
	site     *site
	embedded bool
	ownHook  hook // replaces the world's
	client   atomic.Pointer[samsa.Client]
	crashed  atomic.Bool // all further calls fail
}

// withHook applies h to the calls of all writers while f runs.
func (w *world) withHook(h hook, f func()) {
	w.hook.Store(&h)
	defer w.hook.Store(nil)
	f()
}

func (p *process) intercept(c call) (err error) {
	time.Sleep(upTo(p.w.noise, 2*time.Millisecond))
	if p.ownHook != nil {
		err = p.ownHook(p, c)
	} else if h := p.w.hook.Load(); h != nil {
		err = (*h)(p, c)
	}
	if p.crashed.Load() {
		return errInjected
	}
	return err
}

func (p *process) dial() (*samsa.Client, error) {
	client, err := p.site.dial(p)
	p.client.Store(client)
	return client, err
}

func (p *process) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := p.site.network.Join(addr, h)
	return interceptedNode{n, p}, err
}

type interceptedNode struct {
	transport.Node
	p *process
}

func (n interceptedNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	c := n.describe(req)
	if err := n.p.intercept(c); err != nil {
		return transport.Frame{}, transport.ErrRefused
	}
	resp, err := n.Node.Call(ctx, to, req)
	switch {
	case err != nil:
	case req.Kind == protocol.Metadata.Kind:
		_ = n.p.intercept(call{op: opMetadata}) // a hook can only delay it
	case c.op == opFetch && n.p.w.oldLeader:
		r, err := wire.Decode[partition.ReadResponse](resp.Head)
		for i := range r.Partitions {
			r.Partitions[i].Removed, r.Partitions[i].RemovedKnown = 0, false
		}
		return protocol.Read.ResponseFrame(r, resp.Data), err
	}
	return resp, err
}

func (n interceptedNode) describe(req transport.Frame) call {
	topicOf := func(id partition.ID) string {
		t, _ := unexported.Router(n.p.client.Load()).View.TopicByID(id.Topic)
		return t.Config.Name
	}
	switch req.Kind {
	case protocol.ListGroups.Kind:
		return call{op: opCommits}
	case protocol.PartitionInfo.Kind:
		if r, err := wire.Decode[partition.InfoRequest](req.Head); err == nil && !r.Size { // upkeep asks for the size
			return call{opEnd, topicOf(r.ID)}
		}
	case protocol.Read.Kind:
		if r, err := wire.Decode[partition.ReadRequest](req.Head); err == nil {
			return call{opFetch, topicOf(r.Partitions[0].ID)}
		}
	}
	return call{op: opOther}
}
