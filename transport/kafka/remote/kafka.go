package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Kafka is a [transport.Transport] to a cluster of Kafka. Clients that are dialled with one Kafka
// share their connections and metadata. Do not change its fields after the first Dial.
type Kafka struct {
	// AcceptWeaker says that the application accepts what Kafka promises less than Samsa. The
	// package comment lists it. Dial fails without it.
	AcceptWeaker bool

	// Options configure the connections, for example with kgo.DialTLSConfig or kgo.SASL. The
	// addresses come from DialConfig.Addrs.
	Options []kgo.Opt

	// XXHash64 names the topics with the key hash xxhash64. These are topics that were
	// copied from Samsa and had that hash there.
	//
	// Nil means that all topics have the hash of Kafka's clients.
	XXHash64 []string

	mu     sync.Mutex // guards all below
	shared *link      // nil while there is no node
	nodes  int
}

var _ transport.Transport = (*Kafka)(nil)

var errWeaker = errors.New("remote: Kafka acknowledges records before they are on a disk, and lets commits expire: " +
	"set Kafka.AcceptWeaker if the application accepts that")

// Join implements [transport.Transport]. Only clients can join.
func (k *Kafka) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	if addr != "" || handler != nil {
		return nil, errors.New("remote: a broker of Samsa cannot be part of a Kafka cluster: use samsa.Dial")
	}
	if !k.AcceptWeaker {
		return nil, errWeaker
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.shared == nil {
		l, err := newLink(k.Options, k.XXHash64)
		if err != nil {
			return nil, fmt.Errorf("remote: %w", err)
		}
		k.shared = l
	}
	k.nodes++
	n := &node{link: k.shared, kafka: k}
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	return n, nil
}

// leave closes the link with the last node.
func (k *Kafka) leave() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.nodes--; k.nodes == 0 {
		k.shared.close()
		k.shared = nil
	}
}

// A node is one client of Samsa.
type node struct {
	*link
	kafka  *Kafka
	ctx    context.Context
	cancel context.CancelCauseFunc
	once   sync.Once
}

// Close implements [transport.Node].
func (n *node) Close() error {
	n.once.Do(func() {
		n.cancel(transport.ErrClosed)
		n.kafka.leave()
	})
	return nil
}

// Call implements [transport.Node]: it translates a message of Samsa into requests of Kafka.
func (n *node) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if n.ctx.Err() != nil {
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrClosed, transport.ErrRefused)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.ctx, func() { cancel(transport.ErrClosed) })()
	got, err := n.serve(ctx, to, f)
	if err != nil {
		return transport.Frame{}, n.failure(ctx, err)
	}
	got.Kind = f.Kind // Kinds that have the same messages share one case, and one method.
	return got, nil
}

// failure says of an error whether the request was certainly not handled.
func (l *link) failure(ctx context.Context, err error) error {
	dial, isOp := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, partition.Unsupported):
		return fmt.Errorf("%w: %w", transport.ErrRefused, err)
	case ctx.Err() != nil:
		return l.trouble.explain(context.Cause(ctx))
	case errors.Is(err, kgo.ErrClientClosed):
		return fmt.Errorf("%w: %w", transport.ErrClosed, err)
	case errors.Is(err, transport.ErrRefused):
		return err
	case isOp && dial.Op == "dial":
		return fmt.Errorf("%w: %w", transport.ErrRefused, err)
	}
	return fmt.Errorf("%w: %w", transport.ErrBroken, err)
}

func (l *link) serve(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.Metadata.Kind:
		return answer(ctx, f, protocol.Metadata, func(ctx context.Context, r partition.MetadataRequest) (partition.Image, error) {
			return l.view.ask(ctx, to, r)
		})
	case protocol.Sync.Kind:
		resp, err := l.view.offset(l.view.refresh(ctx))
		return protocol.Sync.ResponseFrame(resp, nil), err
	case protocol.Produce.Kind:
		return answer(ctx, f, protocol.Produce, func(ctx context.Context, r partition.ProduceRequest) (partition.ProduceResponse, error) {
			if len(f.Data) != 1 {
				return partition.ProduceResponse{Code: partition.Malformed}, nil
			}
			return l.produce(ctx, to, r, f.Data[0])
		})
	case protocol.Read.Kind:
		req, err := protocol.Read.DecodeRequest(f.Head)
		if err != nil {
			return transport.Frame{}, err
		}
		resp, data, err := l.read(ctx, to, req)
		return protocol.Read.ResponseFrame(resp, data), err
	case protocol.Info.Kind:
		return answer(ctx, f, protocol.Info, l.info)
	case protocol.FindTime.Kind:
		return answer(ctx, f, protocol.FindTime, l.findTime)
	case protocol.DeleteBefore.Kind:
		return answer(ctx, f, protocol.DeleteBefore, l.deleteBefore)
	}
	if slices.Contains(groupKinds, f.Kind) {
		return l.serveGroup(ctx, f)
	}
	return l.administer(ctx, f)
}

// answer decodes a request, and encodes what do makes of it.
func answer[Q, A any](ctx context.Context, f transport.Frame, m *protocol.Method[Q, A], do func(context.Context, Q) (A, error)) (transport.Frame, error) {
	q, err := m.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	a, err := do(ctx, q)
	if err != nil {
		return transport.Frame{}, err
	}
	return m.ResponseFrame(a, nil), nil
}
