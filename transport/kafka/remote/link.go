package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// clusterConn holds the connections to one Kafka cluster and the cached state of that cluster. Its
// methods translate Samsa requests into Kafka requests.
type clusterConn struct {
	client        *kgo.Client // for all requests but produce and fetch
	pool          *connPool
	metadata      metadataCache
	sequencer     sequencer
	connectErrors connectErrorHook
	stopEviction  context.CancelFunc
	eviction      sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	members      map[string]*memberState
	coordinators map[coordinatorKey]*coordinatorState
}

// evictionInterval is the time between two scans for unused connections and state.
const evictionInterval = time.Minute

func newClusterConn(options []kgo.Opt, xxhash64 []string) (*clusterConn, error) {
	l := &clusterConn{members: make(map[string]*memberState), coordinators: make(map[coordinatorKey]*coordinatorState)}
	var err error
	l.client, err = kgo.NewClient(append(slices.Clone(options), kgo.WithHooks(&l.connectErrors))...) // connects on the first request
	if err != nil {
		return nil, err
	}
	l.pool = newConnPool(connectionOptions(l.client))
	l.metadata.start(l.client, slices.Clone(xxhash64))
	ctx, cancel := context.WithCancel(context.Background())
	l.stopEviction = cancel
	l.eviction.Go(func() { l.evictionLoop(ctx) })
	return l, nil
}

func (l *clusterConn) close() {
	l.stopEviction()
	l.eviction.Wait()
	l.metadata.close()
	l.pool.close()
	l.client.Close()
}

func (l *clusterConn) evictionLoop(ctx context.Context) {
	ticker := time.NewTicker(evictionInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			l.pool.evictIdle(now)
			l.sequencer.evictIdle(now)
			l.evictIdleGroups(now)
		}
	}
}

// checkBroker returns an error unless Kafka's metadata lists a broker with the given address.
func (l *clusterConn) checkBroker(addr transport.Addr) error {
	l.metadata.mu.Lock()
	defer l.metadata.mu.Unlock()
	if _, known := l.metadata.nodeIDs[addr]; !known {
		return fmt.Errorf("%w: Kafka has no broker at %s now", transport.ErrRefused, addr)
	}
	return nil
}

// sendRequest sends a request to one broker and returns the typed response.
func sendRequest[R kmsg.Response](ctx context.Context, b *kgo.Broker, req kmsg.Request) (R, error) {
	resp, err := b.Request(ctx, req)
	if err != nil {
		var zero R
		return zero, err
	}
	return resp.(R), nil
}

// connectErrorHook records why the latest connection attempt failed, for example because of a wrong
// password. Requests do not return that error, because franz-go retries until their deadline.
type connectErrorHook struct {
	mu  sync.Mutex
	err error // nil if the latest attempt succeeded
}

var _ kgo.HookBrokerConnect = (*connectErrorHook)(nil)

// OnBrokerConnect implements [kgo.HookBrokerConnect].
func (h *connectErrorHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if errors.Is(err, context.Canceled) {
		return // the request was canceled; the connection did not fail
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil || !errors.Is(err, context.DeadlineExceeded) { // a timeout must not hide a more specific error
		h.err = err
	}
}

// addLastConnectError adds the latest connection error, if any, to cause if cause is an expired
// deadline.
func (h *connectErrorHook) addLastConnectError(cause error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil || !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return fmt.Errorf("%w; the newest connection to Kafka failed: %w", cause, h.err)
}
