package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/transport"
)

// These are the bounds of the timeout for a metadata request, which is added to the request's
// long-poll time. On a busy connection a response queues behind record batches, so the timeout
// doubles each time it expires.
const (
	minPollTimeout = time.Second
	maxPollTimeout = 30 * time.Second
)

// Dial returns a router for a client that has no broker of its own. It bootstraps from any of
// addrs, and then keeps its metadata current until the router is closed. ctx applies only to the
// call of Dial. If every address is malformed, Dial fails at once.
func Dial(ctx context.Context, addrs []string, l transport.Node, logger *slog.Logger) (*Router, error) {
	v := newRemoteMetadataView(addrs, l, logger)
	if err := v.bootstrap(ctx); err != nil {
		return nil, err
	}
	r := New(v, func(ctx context.Context, to partition.Broker, f transport.Frame) (transport.Frame, error) {
		if relayed, ok := l.(RelayedNode); ok {
			return relayed.CallBroker(ctx, to.ID, f)
		}
		stamp := identity.Stamp{Cluster: v.Cluster(), To: to.ID, ToAddr: identity.DigestOf(to.Addr)}
		return v.caller.Call(ctx, l, to.Addr, &stamp, f)
	}, logger)
	if len(v.Brokers()) > 0 && v.snapshot.Load().Version == (delta.Version{}) && !r.IsKafka() { // they would skip settings without a word
		r.Close()
		return nil, responseError(partition.Unsupported, "the brokers are more than one release behind this client; upgrade them first")
	}
	r.Link, r.Silence = idle.ConditionOf(l), idle.SilenceLimitOf(l)
	r.goroutines.Go(func() { v.runPollLoop(r.ctx) })
	return r, nil
}

// A remoteMetadataView is the [View] of a dialled client. It keeps a copy of the cluster's metadata
// current by long-polling one broker at a time.
//
// The fields from lastPoll on need no lock, because only one poll runs at a time.
type remoteMetadataView struct {
	bootstrapAddrs []string
	link           transport.Node
	caller         Caller
	logger         *slog.Logger

	snapshot        atomic.Pointer[metadataSnapshot]
	disconnected    atomic.Bool           // true while no broker that knows a controller responds
	pollFailure     atomic.Pointer[error] // see connectionFailure
	lastPoll        *idle.Poll
	pollTimeout     time.Duration // for the next poll, in addition to its long-poll time
	unansweredPolls int           // polls since the last response from a broker of the known cluster
	lineage         identity.Lineage
	refusalLogged   bool // since the last response from the known cluster
	needsEverything bool // an update did not fit the snapshot

	// brokerAddrs has the last known address of each broker in the snapshot. A recovery from a lost
	// quorum erases all addresses from the metadata, and the seeds may be lost brokers.
	brokerAddrs map[partition.BrokerID]string
}

// A metadataSnapshot is an immutable version of the metadata, indexed for lookups.
type metadataSnapshot struct {
	*delta.View
	visibility
	topics   func() []partition.Topic // lists them at the first call, which most snapshots never get
	awaited  []partition.Topic        // see replaced_cluster.go
	changed  chan struct{}            // closed when a newer snapshot replaces this one
	outdated *atomic.Bool             // set just before that; a pointer, so that an idle producer does not retain the snapshot
}

func newMetadataSnapshot(view *delta.View) *metadataSnapshot {
	return &metadataSnapshot{
		View:     view,
		topics:   sync.OnceValue(view.Topics),
		changed:  make(chan struct{}),
		outdated: new(atomic.Bool),
	}
}

// image returns the snapshot's Head with its topics.
func (s *metadataSnapshot) image() partition.Image {
	image := s.Head
	image.Topics = s.topics()
	return image
}

func newRemoteMetadataView(seeds []string, l transport.Node, logger *slog.Logger) *remoteMetadataView {
	v := &remoteMetadataView{bootstrapAddrs: slices.Clone(seeds), link: l, caller: Caller{Logger: logger}, logger: logger, pollTimeout: minPollTimeout}
	v.snapshot.Store(newMetadataSnapshot(delta.NewView()))
	return v
}

// bootstrap tries the seed addresses in turn until one of them returns metadata with at least one
// broker.
func (v *remoteMetadataView) bootstrap(ctx context.Context) error {
	var errs []error
	start, warnAfter := time.Now(), 5*time.Second
	_, mayBeEmpty := v.link.(DiagnosticNode)
	for i := 0; ; i++ {
		addr := v.bootstrapAddrs[i%len(v.bootstrapAddrs)]
		err := v.pollMetadata(ctx, addr, 0)
		if _, known := v.Changed(); err == nil && known != nil && len(v.Brokers()) > 0 || mayBeEmpty && (err == nil || errors.Is(err, errStaleBrokerMetadata)) {
			return nil
		}
		if err != nil && (ctx.Err() == nil || len(errs) == 0) { // an earlier error says more than the expiry of ctx
			errs = append(errs[:min(len(errs), len(v.bootstrapAddrs)-1)], err)
		}
		if i == len(v.bootstrapAddrs)-1 && len(errs) == len(v.bootstrapAddrs) && !slices.ContainsFunc(errs, isRetriableDialError) {
			return fmt.Errorf("an address has the form host:port: %w", errors.Join(errs...))
		}
		if i%len(v.bootstrapAddrs) == len(v.bootstrapAddrs)-1 {
			if time.Since(start) >= warnAfter && len(errs) > 0 && ctx.Err() == nil {
				v.logger.Warn("no broker reached; trying again", "error", errors.Join(errs...))
				warnAfter *= 10
			}
			if !sleep.For(ctx, 10*time.Millisecond) {
				return errors.Join(append(errs, context.Cause(ctx))...)
			}
		}
	}
}

// isRetriableDialError reports whether a later call to the same address may succeed. It cannot if
// package net failed to parse the address or its port.
func isRetriableDialError(err error) bool {
	var address *net.AddrError
	var lookup *net.DNSError
	return !errors.As(err, &address) && (!errors.As(err, &lookup) || lookup.Err != "unknown port")
}

// runPollLoop keeps the metadata current until ctx is done.
func (v *remoteMetadataView) runPollLoop(ctx context.Context) {
	failures := 0          // since the last successful poll
	unreachable := 0       // since the last response
	var otherCluster error // of the current round; it says more than the silence of an address
	for i := 0; ctx.Err() == nil; {
		addrs := v.pollAddrs()
		err := v.pollMetadata(ctx, addrs[i%len(addrs)], metadataMaxWait)
		unreachable++
		if _, ok := errors.AsType[*otherClusterError](err); ok {
			otherCluster = cmp.Or(otherCluster, err)
		}
		if err == nil || errors.Is(err, errStaleBrokerMetadata) {
			unreachable = 0
			otherCluster = nil
			v.pollFailure.Store(nil)
		} else if unreachable >= len(addrs) && i%len(addrs) == 0 { // always the same address, so that the text is stable
			v.pollFailure.Store(new(cmp.Or(otherCluster, err)))
			otherCluster = nil
		}
		if err == nil {
			failures = 0
			v.disconnected.Store(false)
			continue
		}
		// Try the next broker. Even if this one responded, it may be partitioned from the others.
		v.logger.Debug("metadata", "broker", addrs[i%len(addrs)], "error", err)
		i++
		if failures++; failures < len(addrs) {
			continue
		}
		v.disconnected.Store(true)
		sleep.For(ctx, min(10*time.Millisecond*time.Duration(failures), 250*time.Millisecond))
	}
}

// connectionFailure returns the error of a metadata poll while no broker responds, and otherwise nil.
func (v *remoteMetadataView) connectionFailure() error {
	if err := v.pollFailure.Load(); err != nil {
		return *err
	}
	return nil
}

// pollAddrs returns the addresses to poll: unfenced brokers first, then fenced ones and the
// remaining seeds.
func (v *remoteMetadataView) pollAddrs() []string {
	var up, rest []string
	for _, b := range v.Brokers() {
		if b.Fenced {
			rest = append(rest, v.brokerAddrs[b.ID])
		} else {
			up = append(up, v.brokerAddrs[b.ID])
		}
	}
	for _, s := range v.bootstrapAddrs {
		if !slices.Contains(up, s) && !slices.Contains(rest, s) {
			rest = append(rest, s)
		}
	}
	return slices.DeleteFunc(append(up, rest...), func(addr string) bool { return addr == "" })
}

// pollMetadata requests newer metadata from one broker, which may delay its response for up to
// wait.
func (v *remoteMetadataView) pollMetadata(ctx context.Context, addr string, wait time.Duration) (err error) {
	poll := idle.NewPoll(ctx, wait+v.pollTimeout+busy.Slack(), idle.ConditionOf(v.link), v.lastPoll)
	detectLoss := v.pollTimeout >= longSilence && v.lastPoll.TimedOut() && idle.SilenceLimitOf(v.link) == 0
	v.lastPoll = poll
	defer func() { poll.End(err == nil) }()
	current := v.snapshot.Load()
	req := current.Poll(int32(wait / time.Millisecond))
	if v.needsEverything {
		req.Version = delta.Version{}
	}
	v.unansweredPolls++
	sent := time.Now()
	got, err := v.sendPoll(poll, addr, req, detectLoss)
	v.lineage.InContact(poll.RenewedAt())
	if err != nil {
		if poll.TimedOut() && ctx.Err() == nil {
			v.pollTimeout = min(2*v.pollTimeout, maxPollTimeout)
			return fmt.Errorf("call of %q: %w", addr, context.DeadlineExceeded)
		}
		return err
	}
	v.pollTimeout = max(minPollTimeout, min(v.pollTimeout, 2*time.Since(poll.SentAt(sent))))
	next, err := current.viewAfter(got)
	if err != nil {
		v.needsEverything = true
		return err
	}
	if err = v.chooseCluster(addr, next); err != nil {
		return err
	}
	if next.Supersedes(current.View) {
		v.install(next)
	} else if next.Head.Controller == partition.NoBroker || next.Head.Offset < current.Head.Offset {
		return errStaleBrokerMetadata
	}
	v.needsEverything = false
	return nil
}

// viewAfter returns the view that a response to the snapshot's poll describes.
func (s *metadataSnapshot) viewAfter(response transport.Frame) (*delta.View, error) {
	update, err := protocol.MetadataPoll.DecodeResponse(response.Head)
	if err != nil {
		return nil, err
	}
	for i, b := range update.Image.Brokers {
		if b.Addr == identity.WithheldAddr {
			update.Image.Brokers[i].Addr = ""
		}
	}
	return s.Apply(update)
}

// errStaleBrokerMetadata is the result of a poll whose response has no update, from a broker that
// either knows no controller or has older metadata than the client.
var errStaleBrokerMetadata = errors.New("no news, and no controller or old ones")

// install replaces the current snapshot. Calls must not overlap.
func (v *remoteMetadataView) install(view *delta.View) {
	addrs := make(map[partition.BrokerID]string, len(view.Head.Brokers))
	for _, b := range view.Head.Brokers {
		addrs[b.ID] = cmp.Or(b.Addr, v.brokerAddrs[b.ID])
	}
	v.brokerAddrs = addrs
	current, next := v.snapshot.Load(), newMetadataSnapshot(view)
	next.visibility = current.visibilityIn(view)
	next.awaited = current.topicsAwaitedIn(next)
	current.outdated.Store(true)
	v.snapshot.Store(next)
	close(current.changed)
}

func (v *remoteMetadataView) Topic(name string) (partition.Topic, bool) {
	s := v.snapshot.Load()
	if id, ok := s.retainedIDs[name]; ok {
		return s.retained[id], true
	}
	return s.Topic(name)
}
func (v *remoteMetadataView) TopicByID(id partition.UUID) (partition.Topic, bool) {
	s := v.snapshot.Load()
	if t, ok := s.retained[id]; ok {
		return t, true
	}
	return s.TopicByID(id)
}
func (v *remoteMetadataView) Topics() []partition.Topic { return v.snapshot.Load().topics() }
func (v *remoteMetadataView) State(id partition.ID) (partition.State, bool) {
	s := v.snapshot.Load()
	if st, ok := s.Partition(id); ok {
		return *st, true
	}
	if states := s.retained[id.Topic].Partitions; id.Partition >= 0 && int(id.Partition) < len(states) {
		return *states[id.Partition], true
	}
	return partition.State{}, false
}
func (v *remoteMetadataView) Broker(id partition.BrokerID) (partition.Broker, bool) {
	return v.snapshot.Load().Broker(id)
}
func (v *remoteMetadataView) Brokers() []partition.Broker { return v.snapshot.Load().Head.Brokers }
func (v *remoteMetadataView) Controller() partition.BrokerID {
	return v.snapshot.Load().Head.Controller
}
func (v *remoteMetadataView) Voters() []partition.BrokerID { return v.snapshot.Load().Head.Voters }
func (v *remoteMetadataView) Cluster() partition.UUID      { return v.snapshot.Load().Head.Cluster }
func (v *remoteMetadataView) InTouch() bool                { return !v.disconnected.Load() }
func (v *remoteMetadataView) Outdated() *atomic.Bool       { return v.snapshot.Load().outdated }
func (v *remoteMetadataView) Changed() (log.Offset, <-chan struct{}) {
	current := v.snapshot.Load()
	return current.Head.Offset, current.changed
}

func (v *remoteMetadataView) MetadataLevel() int32     { return max(v.snapshot.Load().Head.Level, 1) }
func (v *remoteMetadataView) Image() partition.Image   { return v.snapshot.Load().image() }
func (v *remoteMetadataView) Resize() partition.Resize { return v.snapshot.Load().Head.Resize }
func (v *remoteMetadataView) PinnedLeader(id partition.ID) partition.BrokerID {
	return v.snapshot.Load().PinnedLeader(id)
}

func (v *remoteMetadataView) ImageWithTopic(name string) partition.Image {
	s := v.snapshot.Load()
	image := s.Head
	if t, ok := s.Topic(name); ok {
		image.Topics = []partition.Topic{t}
	}
	return image
}

func (v *remoteMetadataView) Mismatch(topic partition.Topic, want partition.TopicConfig) error {
	return v.snapshot.Load().Mismatch(topic, want)
}

func (v *remoteMetadataView) MinISRWaived(id partition.ID) bool {
	return v.snapshot.Load().MinISRWaived(id)
}

func (v *remoteMetadataView) RestoreMark(topic partition.UUID) (mark string, exists bool) {
	s := v.snapshot.Load()
	_, exists = s.TopicByID(topic)
	return s.Head.Restored[topic], exists
}
