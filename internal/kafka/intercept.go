package kafka

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/group"
)

// A TestListener is a Config.Listener through which a test follows the requests of clients, and injects faults.
// It requires a Config.Client from samsa.Dial, with which no Produce request is pipelined.
type TestListener interface {
	net.Listener

	// Attach is called once, before the first Accept.
	Attach(*Listener)

	// DelaysFirstRebalance reports whether an empty group waits for more members, as in production.
	DelaysFirstRebalance() bool

	// NewInterceptor is called for each connection.
	NewInterceptor() Interceptor
}

// A ServeFunc handles a request. The response is nil if the client expects none. An error closes the connection.
type ServeFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

// An Interceptor handles the requests of one connection, usually by calling serve.
type Interceptor func(ctx context.Context, req kmsg.Request, serve ServeFunc) (kmsg.Response, error)

func (c *conn) dispatchIntercepted(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.intercept == nil {
		return c.dispatchUnderPolicy(ctx, req)
	}
	return c.intercept(ctx, req, c.dispatchUnderPolicy)
}

// RemoveMember makes a member leave its group. joinedBy is the request with which it has joined. If that fails, the
// member stays until its session ends.
func (l *Listener) RemoveMember(ctx context.Context, joinedBy kmsg.Key, groupID, memberID string) {
	switch joinedBy {
	case kmsg.JoinGroup:
		l.groups.LeaveGroup(ctx, trustedClient{}, &kmsg.LeaveGroupRequest{Group: groupID, MemberID: memberID})
	case kmsg.ConsumerGroupHeartbeat:
		leave := &kmsg.ConsumerGroupHeartbeatRequest{Group: groupID, MemberID: memberID, MemberEpoch: int32(group.Leave)}
		l.groups.ConsumerGroupHeartbeat(ctx, trustedClient{}, leave)
	default:
		_ = l.router.Groups().Evict(ctx, groupID, memberID)
	}
}

// trustedClient is the sender of the listener's own group requests.
type trustedClient struct{}

func (trustedClient) ID() string          { return "" }
func (trustedClient) Host() string        { return "" }
func (trustedClient) MayJoin(string) bool { return true }
func (trustedClient) MaySee(string) bool  { return true }
func (trustedClient) ReleaseMemory()      {}
