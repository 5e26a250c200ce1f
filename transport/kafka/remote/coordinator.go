package remote

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupIdleTimeout is the time after which the state of an unused group or member is evicted. It is
// far longer than the interval between heartbeats.
const groupIdleTimeout = 10 * time.Minute

// A coordinatorKey names a group or a transactional ID.
type coordinatorKey struct {
	name string
	kind int8 // the key type of FindCoordinator
}

func groupKey(name string) coordinatorKey       { return coordinatorKey{name, 0} }
func transactionKey(name string) coordinatorKey { return coordinatorKey{name, 1} }

// coordinatorState caches what Kafka has reported about one group or transactional ID. It is guarded
// by clusterConn.mu.
type coordinatorState struct {
	coordinator             int32 // node ID; -1 if unknown
	sessionTimeout          time.Duration
	sessionTimeoutFetchedAt time.Time
	lastUsed                time.Time
}

// coordinatorStateFor returns the state of key, creating it if necessary. The caller must hold l.mu.
func (l *clusterConn) coordinatorStateFor(key coordinatorKey) *coordinatorState {
	g := l.coordinators[key]
	if g == nil {
		g = &coordinatorState{coordinator: -1}
		l.coordinators[key] = g
	}
	g.lastUsed = time.Now()
	return g
}

// evictIdleGroups drops the state of groups and members that are no longer used. A member that was
// rejected or could not reach its coordinator never sends the heartbeat that would remove it.
func (l *clusterConn) evictIdleGroups(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.coordinators, func(_ coordinatorKey, g *coordinatorState) bool { return now.Sub(g.lastUsed) >= groupIdleTimeout })
	maps.DeleteFunc(l.members, func(_ string, m *memberState) bool { return now.Sub(m.lastUsed) >= groupIdleTimeout })
}

// sendToCoordinator sends a request to the coordinator of key, once. errorCode extracts the error
// that applies to the whole response.
//
// Heartbeats and commits cannot use franz-go's routing. It keeps sending heartbeats to a coordinator
// that has moved or died. It also retries commits, so that the rejection of a retry would hide an
// earlier attempt that took effect.
func sendToCoordinator[R kmsg.Response](ctx context.Context, l *clusterConn, key coordinatorKey, req kmsg.Request, errorCode func(R) int16) (resp R, err error) {
	l.mu.Lock()
	g := l.coordinatorStateFor(key)
	coordinator := g.coordinator
	l.mu.Unlock()
	if coordinator < 0 {
		if coordinator, err = l.findCoordinator(ctx, key); err != nil {
			return resp, err
		}
	}
	resp, err = sendRequest[R](ctx, l.client.Broker(int(coordinator)), req)
	if err != nil || toSamsaErrorCode(errorCode(resp)) == partition.NotCoordinator {
		coordinator = -1
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	g.coordinator = coordinator
	return resp, err
}

// findCoordinator returns the node ID of the coordinator of key. If Kafka responds with an error, the
// result wraps that *kerr.Error.
func (l *clusterConn) findCoordinator(ctx context.Context, key coordinatorKey) (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKeys = key.kind, []string{key.name}
	resp, err := req.RequestWith(ctx, l.client)
	if err == nil && len(resp.Coordinators) != 1 {
		err = errMismatchedResponse
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Coordinators[0].ErrorCode)
	}
	if err != nil {
		return -1, fmt.Errorf("%w: find the coordinator of %q: %w", transport.ErrRefused, key.name, err)
	}
	return resp.Coordinators[0].NodeID, nil
}
