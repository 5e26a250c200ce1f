package cluster

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

const (
	// longSilence is the silence of a broker after which the timeouts of retries have grown noticeably.
	longSilence = 10 * time.Second

	silentPingTimeout = 3 * time.Second // also the interval of pings that fail
	lateResponseGrace = time.Second     // for a request that was only held up, like the pings
)

var errLostInOutage = fmt.Errorf("%w: the request was lost while the broker was unreachable", transport.ErrBroken)

// A lossDetector sends requests to silent brokers, over a transport that does not report their loss. Their
// timeouts may have grown to minutes, in case the link is merely slow, and would outlast the outage.
type lossDetector struct {
	ctx   context.Context // of the pings
	send  BrokerCallFunc
	pings singleflight.Group // by address
}

// call fails with errLostInOutage if a ping fails together with the request, and a later ping overtakes it.
// A large request can cause that on a slow link, so the next attempt must bypass the detector.
func (d *lossDetector) call(ctx context.Context, b partition.Broker, f transport.Frame) (transport.Frame, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		failures := 0
		for ctx.Err() == nil && !d.respondsToPing(b) {
			failures++
		}
		if failures > 0 && sleep.For(ctx, lateResponseGrace) {
			cancel(errLostInOutage)
		}
	}()
	got, err := d.send(ctx, b, f)
	if !isResponse(err) && context.Cause(ctx) == errLostInOutage {
		return got, errLostInOutage
	}
	return got, err
}

// respondsToPing shares one ping among all concurrent requests to a broker.
func (d *lossDetector) respondsToPing(b partition.Broker) bool {
	_, err, _ := d.pings.Do(b.Addr, func() (any, error) {
		ctx, cancel := context.WithTimeout(d.ctx, silentPingTimeout)
		defer cancel()
		_, err := d.send(ctx, b, protocol.Ping.RequestFrame(protocol.PingRequest{}))
		if !isResponse(err) {
			<-ctx.Done()
		}
		return nil, err
	})
	return isResponse(err)
}
