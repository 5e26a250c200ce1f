package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// Limits of the wait for an answer, beyond the time that the request may be parked. On a busy
// link an answer waits behind the records of others, so the limit grows after each time-out.
const (
	callTimeout    = time.Second
	longestTimeout = 30 * time.Second
)

// Dial returns a router for a client without a broker. It finds the cluster by one of the
// addresses, and follows its metadata until the router is closed. ctx bounds Dial alone. If every
// address is malformed, Dial returns an error at once.
func Dial(ctx context.Context, addrs []string, l transport.Node, logger *slog.Logger) (*Router, error) {
	v := newRemoteView(addrs, l, logger)
	if err := v.first(ctx); err != nil {
		return nil, err
	}
	r := New(v, func(ctx context.Context, to partition.Broker, f transport.Frame) (transport.Frame, error) {
		return l.Call(ctx, transport.Addr(to.Addr), f)
	}, logger)
	r.ended.Go(func() { v.run(r.ctx) })
	return r, nil
}

// A remoteView is a copy of the cluster's metadata that follows it: one request is
// always parked at some broker until there is something newer.
type remoteView struct {
	seeds  []string
	link   transport.Node
	logger *slog.Logger

	known   atomic.Pointer[known]
	lost    atomic.Bool   // no broker that has a controller answers
	limit   time.Duration // how long the next answer may take; one call at a time
	silence int           // how many were asked since one of the known cluster has answered
}

// A known is the content of one image. It never changes.
type known struct {
	*partition.Table
	image    partition.Image
	changed  chan struct{} // closed when there is a newer one
	outdated *atomic.Bool  // set just before; a pointer, so that an idle producer does not keep the image alive
}

func newRemoteView(seeds []string, l transport.Node, logger *slog.Logger) *remoteView {
	v := &remoteView{seeds: slices.Clone(seeds), link: l, logger: logger, limit: callTimeout}
	v.known.Store(&known{partition.NewTable(), partition.Image{Offset: -1}, make(chan struct{}), new(atomic.Bool)})
	return v
}

// first gets the first image, from any broker that answers.
func (v *remoteView) first(ctx context.Context) error {
	var errs []error
	begun, quiet := time.Now(), 5*time.Second
	for i := 0; ; i++ {
		addr := v.seeds[i%len(v.seeds)]
		err := v.ask(ctx, addr, 0)
		if _, known := v.Changed(); err == nil && known != nil && len(v.Brokers()) > 0 {
			return nil
		}
		if err != nil && (ctx.Err() == nil || len(errs) == 0) { // the end of ctx says less than the last answer
			errs = append(errs[:min(len(errs), len(v.seeds)-1)], err)
		}
		if i == len(v.seeds)-1 && len(errs) == len(v.seeds) && !slices.ContainsFunc(errs, mayPass) {
			return fmt.Errorf("an address has the form host:port: %w", errors.Join(errs...))
		}
		if i%len(v.seeds) == len(v.seeds)-1 {
			if time.Since(begun) >= quiet && len(errs) > 0 && ctx.Err() == nil {
				v.logger.Warn("no broker reached; trying again", "error", errors.Join(errs...))
				quiet *= 10
			}
			timer := time.NewTimer(10 * time.Millisecond)
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
				return errors.Join(append(errs, context.Cause(ctx))...)
			}
		}
	}
}

// mayPass reports whether a later call to the same address may succeed. Package net has an error of
// its own for an address that it cannot parse.
func mayPass(err error) bool {
	var address *net.AddrError
	var lookup *net.DNSError
	return !errors.As(err, &address) && (!errors.As(err, &lookup) || lookup.Err != "unknown port")
}

// run keeps the image new until ctx ends.
func (v *remoteView) run(ctx context.Context) {
	failures := 0
	for i := 0; ctx.Err() == nil; {
		addrs := v.addrs()
		err := v.ask(ctx, addrs[i%len(addrs)], metadataWait)
		if err == nil {
			failures = 0
			v.lost.Store(false)
			continue
		}
		// One that is cut off answers, and has no news: another may have some.
		v.logger.Debug("metadata", "broker", addrs[i%len(addrs)], "error", err)
		i++
		if failures++; failures < len(addrs) {
			continue
		}
		v.lost.Store(true)
		timer := time.NewTimer(min(10*time.Millisecond*time.Duration(failures), 250*time.Millisecond))
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// addrs are the brokers to ask, those that are known to serve first.
func (v *remoteView) addrs() []string {
	var up, rest []string
	for _, b := range v.Brokers() {
		if b.Fenced {
			rest = append(rest, b.Addr)
		} else {
			up = append(up, b.Addr)
		}
	}
	for _, s := range v.seeds {
		if !slices.Contains(up, s) && !slices.Contains(rest, s) {
			rest = append(rest, s)
		}
	}
	return append(up, rest...)
}

// ask asks one broker for newer metadata. The broker may park the request for wait.
func (v *remoteView) ask(ctx context.Context, addr string, wait time.Duration) error {
	asking, cancel := context.WithTimeout(ctx, wait+v.limit)
	defer cancel()
	now := v.known.Load().image
	req := partition.MetadataRequest{After: now.Offset, Controller: now.Controller, MaxWaitMs: int32(wait / time.Millisecond), Cluster: now.Cluster}
	v.silence++
	sent := time.Now()
	got, err := v.link.Call(asking, transport.Addr(addr), protocol.Metadata.RequestFrame(req))
	if err != nil {
		if asking.Err() != nil && ctx.Err() == nil {
			v.limit = min(2*v.limit, longestTimeout)
		}
		return err
	}
	v.limit = max(callTimeout, min(v.limit, 2*time.Since(sent)))
	image, err := protocol.Metadata.DecodeResponse(got.Head)
	if err != nil {
		return err
	}
	if image.Cluster == now.Cluster && image.Offset == now.Offset {
		image.Brokers, image.Topics = now.Brokers, now.Topics
	}
	news, err := v.take(image)
	if err == nil && !news && (image.Controller == partition.NoBroker || image.Offset < now.Offset) {
		return errNoNews
	}
	return err
}

// errNoNews stands for the answer of a broker that knows nothing new, and no
// controller either, or less than others did.
var errNoNews = errors.New("no news, and no controller or old ones")

// take replaces the known image by a newer one, and reports whether it was newer. If all
// brokers have lost their data, they may have begun another cluster. take accepts the image of
// another cluster once no broker of the known cluster answers. One call at a time.
func (v *remoteView) take(image partition.Image) (news bool, err error) {
	now := v.known.Load()
	news, err = image.News(now.image)
	if err == nil {
		v.silence = 0
	}
	if err == nil && !news || err != nil && v.silence < len(v.addrs()) {
		return false, err
	}
	table, err := partition.Restore(image)
	if err != nil {
		return false, err
	}
	now.outdated.Store(true)
	v.known.Store(&known{table, image, make(chan struct{}), new(atomic.Bool)})
	close(now.changed)
	return true, nil
}

func (v *remoteView) Topic(name string) (partition.Topic, bool) { return v.known.Load().Topic(name) }
func (v *remoteView) TopicByID(id partition.UUID) (partition.Topic, bool) {
	return v.known.Load().TopicByID(id)
}
func (v *remoteView) Topics() []partition.Topic { return v.known.Load().image.Topics }
func (v *remoteView) State(id partition.ID) (partition.State, bool) {
	if s, ok := v.known.Load().Partition(id); ok {
		return *s, true
	}
	return partition.State{}, false
}
func (v *remoteView) Broker(id partition.BrokerID) (partition.Broker, bool) {
	return v.known.Load().Broker(id)
}
func (v *remoteView) Brokers() []partition.Broker    { return v.known.Load().image.Brokers }
func (v *remoteView) Controller() partition.BrokerID { return v.known.Load().image.Controller }
func (v *remoteView) Voters() []partition.BrokerID   { return v.known.Load().image.Voters }
func (v *remoteView) Cluster() partition.UUID        { return v.known.Load().image.Cluster }
func (v *remoteView) InTouch() bool                  { return !v.lost.Load() }
func (v *remoteView) Outdated() *atomic.Bool         { return v.known.Load().outdated }
func (v *remoteView) Changed() (log.Offset, <-chan struct{}) {
	now := v.known.Load()
	return now.image.Offset, now.changed
}

func (v *remoteView) MetadataLevel() int32 { return v.known.Load().Level() }
