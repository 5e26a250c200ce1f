package adminsocket

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/transport"
)

// The socket carries the frames of package tcp, with a prefix in each head:
//
//	request   the ID of the target broker as a big-endian int32, or 0 for the socket's broker; then a byte
//	          for Frame.Bulk, which keeps relayed records from delaying the brokers' heartbeats
//	response  one byte: 0 for success, or else 1 + an index of relayedErrors, followed by the error's text
//
// The client needs the kind of an error to know whether it may repeat the request.

// relayedErrors is ordered from the most specific error on. The indexes are part of the protocol.
var relayedErrors = []error{transport.ErrUnknownKind, transport.ErrGone, transport.ErrRefused, transport.ErrBroken}

var errMalformed = errors.New("admin socket: malformed message")

func relayHandler(relay cluster.Relay) transport.Handler {
	return func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		r := wire.NewReader(req.Head)
		to, bulk := samsa.BrokerID(r.Int32()), r.Bool()
		if r.Err() != nil {
			return transport.Frame{}, errMalformed
		}
		req.Head, req.Bulk = req.Head[len(req.Head)-r.Left():], bulk
		resp, err := relay.Relay(ctx, to, req)
		if err == nil {
			resp.Head = append([]byte{0}, resp.Head...)
			return resp, nil
		}
		if i := slices.IndexFunc(relayedErrors, func(kind error) bool { return errors.Is(err, kind) }); i >= 0 {
			return transport.Frame{Kind: req.Kind, Head: append([]byte{byte(1 + i)}, err.Error()...)}, nil
		}
		return transport.Frame{}, err
	}
}

// A relayedNode sends the requests for all brokers to one socket.
type relayedNode struct{ transport.Node }

var _ cluster.RelayedNode = relayedNode{}

// Call implements [transport.Node]. It calls the socket's broker, whatever the address.
func (n relayedNode) Call(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
	return n.CallBroker(ctx, 0, req)
}

// CallBroker implements [cluster.RelayedNode].
func (n relayedNode) CallBroker(ctx context.Context, to samsa.BrokerID, req transport.Frame) (transport.Frame, error) {
	w := wire.NewWriter(nil)
	w.Int32(int32(to))
	w.Bool(req.Bulk)
	req.Head = append(w.Bytes(), req.Head...)
	// A separate address gives each broker its own connections, so that a slow one delays no other.
	resp, err := n.Node.Call(ctx, transport.Addr(fmt.Sprint("broker ", to)), req)
	switch {
	case err != nil:
		return transport.Frame{}, err
	case len(resp.Head) == 0 || int(resp.Head[0]) > len(relayedErrors):
		return transport.Frame{}, errMalformed
	case resp.Head[0] > 0:
		return transport.Frame{}, relayedError{relayedErrors[resp.Head[0]-1], string(resp.Head[1:])}
	}
	resp.Head = resp.Head[1:]
	return resp, nil
}

type relayedError struct {
	kind error
	text string
}

func (e relayedError) Error() string { return e.text }
func (e relayedError) Unwrap() error { return e.kind }
