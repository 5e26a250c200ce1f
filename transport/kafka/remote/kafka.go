package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka is a [transport.Transport] that connects to a Kafka cluster. Clients dialed with the same
// Kafka value share connections and metadata. Do not change its fields after the first Dial.
type Kafka struct {
	// AcceptWeaker confirms that the application accepts Kafka's weaker guarantees, which the
	// package documentation lists. Dial fails unless it is set.
	AcceptWeaker bool

	// Options configure the connections, for example with kgo.DialTLSConfig or kgo.SASL. The broker
	// addresses come from DialConfig.Addrs. Options for franz-go's own producer and consumer, such as
	// kgo.RequiredAcks, have no effect: use samsa.ProducerConfig and samsa.ConsumerConfig.
	Options []kgo.Opt

	// XXHash64 lists the topics whose keys are hashed with xxhash64. Use it for topics that had
	// that hash in Samsa before they were copied to Kafka.
	//
	// All other topics use murmur2, as Kafka's clients do.
	XXHash64 []string

	mu         sync.Mutex   // guards the fields below
	sharedConn *clusterConn // shared by all nodes; nil while no node is open
	openNodes  int
}

var _ transport.Transport = (*Kafka)(nil)

var errWeakerGuaranteesNotAccepted = errors.New("remote: Kafka acknowledges records before they are on a disk, and lets commits expire: " +
	"set Kafka.AcceptWeaker if the application accepts that")

// Join implements [transport.Transport]. Only clients can join, not brokers.
func (k *Kafka) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	if addr != "" || handler != nil {
		return nil, errors.New("remote: a broker of Samsa cannot be part of a Kafka cluster: use samsa.Dial")
	}
	if !k.AcceptWeaker {
		return nil, errWeakerGuaranteesNotAccepted
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.sharedConn == nil {
		l, err := newClusterConn(k.Options, k.XXHash64)
		if err != nil {
			return nil, fmt.Errorf("remote: %w", err)
		}
		k.sharedConn = l
	}
	k.openNodes++
	n := &node{clusterConn: k.sharedConn, kafka: k}
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	return n, nil
}

// releaseSharedConn is called when a node closes. The last node closes the shared clusterConn.
func (k *Kafka) releaseSharedConn() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.openNodes--; k.openNodes == 0 {
		k.sharedConn.close()
		k.sharedConn = nil
	}
}

// node is the transport endpoint of one Samsa client.
type node struct {
	*clusterConn
	kafka     *Kafka
	ctx       context.Context
	cancel    context.CancelCauseFunc
	closeOnce sync.Once
}

// Close implements [transport.Node].
func (n *node) Close() error {
	n.closeOnce.Do(func() {
		n.cancel(transport.ErrClosed)
		n.kafka.releaseSharedConn()
	})
	return nil
}

// Call implements [transport.Node] by translating a Samsa request into Kafka requests.
func (n *node) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if n.ctx.Err() != nil {
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrClosed, transport.ErrRefused)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.ctx, func() { cancel(transport.ErrClosed) })()
	resp, err := n.dispatchRequest(ctx, to, f)
	if err != nil {
		return transport.Frame{}, n.transportError(ctx, err)
	}
	resp.Kind = f.Kind // some kinds share a handler, which sets only its own kind
	return resp, nil
}

// transportError converts err to the transport error that callers expect. ErrRefused means that the
// request was certainly not handled, and ErrBroken that the outcome is unknown.
func (l *clusterConn) transportError(ctx context.Context, err error) error {
	opErr, isOp := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, partition.Unsupported):
		return fmt.Errorf("%w: %w", transport.ErrRefused, err)
	case ctx.Err() != nil && errors.Is(err, transport.ErrRefused):
		return fmt.Errorf("%w: %w", transport.ErrRefused, l.connectErrors.addLastConnectError(context.Cause(ctx)))
	case ctx.Err() != nil:
		return l.connectErrors.addLastConnectError(context.Cause(ctx))
	case errors.Is(err, kgo.ErrClientClosed):
		return fmt.Errorf("%w: %w", transport.ErrClosed, err)
	case errors.Is(err, transport.ErrRefused):
		return err
	case isOp && opErr.Op == "dial":
		return fmt.Errorf("%w: %w", transport.ErrRefused, err)
	}
	return fmt.Errorf("%w: %w", transport.ErrBroken, err)
}

// dispatchRequest dispatches a request by its kind. Only metadata, produce and read requests use
// the address.
func (l *clusterConn) dispatchRequest(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.Metadata.Kind:
		return decodeAndServeRequest(ctx, f, protocol.Metadata, func(ctx context.Context, r partition.MetadataRequest) (partition.Image, error) {
			return l.metadata.serveMetadata(ctx, to, r)
		})
	case protocol.SyncMetadata.Kind:
		return decodeAndServeRequest(ctx, f, protocol.SyncMetadata, l.syncMetadata)
	case protocol.Produce.Kind:
		return decodeAndServeRequest(ctx, f, protocol.Produce, func(ctx context.Context, r partition.ProduceRequest) (partition.ProduceResponse, error) {
			if len(f.Data) != 1 || len(f.Data[0]) < log.BatchOverhead {
				return partition.ProduceResponse{Code: partition.Malformed}, nil
			}
			return l.produce(ctx, to, r, f.Data[0])
		})
	case protocol.Read.Kind:
		req, err := protocol.Read.DecodeRequest(f.Head)
		if err != nil {
			return transport.Frame{}, err
		}
		resp, data, err := l.fetchRecords(ctx, to, req)
		return protocol.Read.ResponseFrame(resp, data), err
	case protocol.PartitionInfo.Kind:
		return decodeAndServeRequest(ctx, f, protocol.PartitionInfo, l.partitionInfo)
	case protocol.FindTime.Kind:
		return decodeAndServeRequest(ctx, f, protocol.FindTime, l.findOffsetByTimestamp)
	case protocol.DeleteBefore.Kind:
		return decodeAndServeRequest(ctx, f, protocol.DeleteBefore, l.deleteRecordsBefore)
	}
	if slices.Contains(groupRequestKinds, f.Kind) {
		return l.serveGroupRequest(ctx, f)
	}
	if slices.Contains(transactionRequestKinds, f.Kind) {
		return l.serveTransactionRequest(ctx, f)
	}
	return l.serveAdminRequest(ctx, f)
}

// decodeAndServeRequest decodes a request of method m, passes it to handle and encodes the response.
func decodeAndServeRequest[Q, A any](ctx context.Context, f transport.Frame, m *protocol.Method[Q, A], handle func(context.Context, Q) (A, error)) (transport.Frame, error) {
	req, err := m.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	resp, err := handle(ctx, req)
	if err != nil {
		return transport.Frame{}, err
	}
	return m.ResponseFrame(resp, nil), nil
}
