package host

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// A visitor is the sender of an HTTP request.
type visitor struct{ login, host string }

type loginKey struct{}

// WithLogin marks a request whose login has been verified. All others are anonymous.
func WithLogin(r *http.Request, login string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), loginKey{}, login))
}

func visitorOf(r *http.Request) (v visitor) {
	v.login, _ = r.Context().Value(loginKey{}).(string)
	v.host, _, _ = net.SplitHostPort(r.RemoteAddr) // empty if unknown
	return v
}

func (v visitor) caller() acl.Caller { return acl.Caller{Principal: acl.User(v.login), Host: v.host} }

// dial returns a client that reaches the cluster through broker, and to which the visitor's ACLs apply.
func (v visitor) dial(ctx context.Context, broker *samsa.Broker) (*samsa.Client, error) {
	link := visitorLink{unexported.Client(broker.Client()).Relay, transport.Peer{Name: v.login, Remote: net.JoinHostPort(v.host, "0")}}
	silent := slog.New(slog.DiscardHandler) // the page shows the client's errors to its visitor
	return samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"this broker"}, Transport: link, Logger: silent})
}

// A visitorLink is the transport of a visitor's client, and also its node.
type visitorLink struct {
	relay cluster.Relay
	user  transport.Peer
}

var _ cluster.DiagnosticNode = visitorLink{}

func (visitorLink) AcceptsEmptyMetadata() {}

func (l visitorLink) Join(transport.Addr, transport.Handler) (transport.Node, error) { return l, nil }

func (l visitorLink) Close() error { return nil }

func (l visitorLink) Call(ctx context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
	return l.CallBroker(ctx, 0, f)
}

func (l visitorLink) CallBroker(ctx context.Context, to samsa.BrokerID, f transport.Frame) (transport.Frame, error) {
	resp, err := l.relay.RelayAs(ctx, l.user, to, f)
	return resp, cmp.Or(err, ctx.Err()) // a local handler responds even if it was interrupted
}
