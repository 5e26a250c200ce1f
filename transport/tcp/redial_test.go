package tcp

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/transport"
)

func TestRedialReplacesAllConnectionsAndLetsCallsFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDialFixture(t, Config{})
		f.startPeer(Config{}, secondIP, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			time.Sleep(time.Minute)
			return transport.Frame{}, nil
		})
		f.set(dialConditions{record: secondIP})
		const calls = maxCallsPerConn + 1 // the last one needs an overflow connection
		results := make(chan error)
		for range calls {
			go func() { results <- f.call(classBulkRead) }()
		}
		go func() { results <- f.call(classUrgent) }()
		go func() { results <- f.call(classBulkWrite) }()
		synctest.Wait()

		f.set(dialConditions{record: firstIP})
		transport.Redial(f.client, peerName)
		for class := range numTrafficClasses {
			require.Zero(t, f.timeToConnect(class))
		}
		overflow := f.client.(*node).dialStates[connKey{peerName, classBulkRead, 1}].conn
		require.False(t, overflow.acceptsNewCalls(time.Now()))
		for range calls + 2 {
			require.NoError(t, <-results)
		}
	})
}

func TestRedialIsRateLimitedButNeverLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDialFixture(t, Config{})
		for range 9500 {
			require.NoError(t, f.call(classUrgent))
			transport.Redial(f.client, peerName)
			time.Sleep(time.Millisecond)
		}
		targets, _ := f.takeDials()
		require.Len(t, targets, 11)

		time.Sleep(redialInterval / 2)
		require.NoError(t, f.call(classUrgent))
		targets, _ = f.takeDials()
		require.Len(t, targets, 1)
	})
}

func TestRedialForgetsLastWorkingAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDialFixture(t, Config{})
		transport.Redial(f.client, peerName) // has no effect before the first dial
		require.NoError(t, f.call(classUrgent))
		f.set(dialConditions{lookupErr: errServerFailure})
		transport.Redial(f.client, peerName)
		require.ErrorIs(t, f.call(classUrgent), errServerFailure)
	})
}

func TestProbeUsesShortLivedConnectionOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDialFixture(t, Config{})
		probe := func() {
			_, err := f.client.Call(idle.WithProbe(t.Context()), peerName, transport.Frame{Bulk: true})
			require.NoError(t, err)
		}
		requireDials := func(n int) {
			targets, _ := f.takeDials()
			require.Len(t, targets, n)
		}
		require.NoError(t, f.call(classBulkRead))
		probe()
		probe()
		requireDials(2)

		time.Sleep(probeConnLifetime)
		require.NoError(t, f.call(classBulkRead))
		requireDials(0)
		probe()
		requireDials(1)
	})
}
