package costs

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/costs/steps"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A fixture is a cluster of two brokers. Broker 1 receives all requests: it is the only voter, has
// the Kafka listener, and leads the measured partitions. Broker 2 follows them.
type fixture struct {
	t       *testing.T
	network *transport.Network
	admin   *samsa.Client
	router  *cluster.Router

	asClient, asBroker transport.Node
	socket             net.Conn

	population

	row      row  // the running one
	measured cost // of its request
}

func startCluster(t *testing.T) *fixture {
	f := &fixture{t: t, network: transport.NewNetwork(), row: row{name: "setup"}}
	f.admin = f.openBroker(1).Client()
	f.router = unexported.Router(f.admin)
	f.openBroker(2)
	f.asClient = f.joinNetwork("", nil)
	f.asBroker = f.joinNetwork("peer", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{}, transport.ErrUnknownKind
	})

	near, far := net.Pipe()
	pipe := &pipeListener{conns: make(chan net.Conn, 1)}
	pipe.conns <- far
	listener, err := kafka.Listen(kafka.Config{
		Client: f.admin, Listener: pipe, Plain: true, Authorize: allowAll,
		VerifyToken: func(context.Context, string) (sasl.Identity, error) {
			return sasl.Identity{User: "user"}, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	f.socket = near
	logIn(f)
	return f
}

func allowAll(samsa.Request) error { return nil }

func (f *fixture) openBroker(id samsa.BrokerID) *samsa.Broker {
	b, err := samsa.Open(f.t.Context(), samsa.Config{
		ID: id, Dir: "data", FS: logtest.NewDisk(log.NewMemFS()), Addr: fmt.Sprint(id), Transport: f.network,
		Voters: []samsa.Voter{{ID: 1, Addr: "1"}}, DisableSelfHealing: true, Authorize: allowAll,
		VoterOnly: id > 2, // so that no replica moves to a further broker
		// The defaults depend on the machine.
		OpenFiles: 10 * many, MaxPartitions: -1, MaxGroups: -1, MaxMembers: -1, MaxOffsets: -1,
		MaxTransactionalIDs: -1,
	})
	f.must(err)
	f.t.Cleanup(func() { b.Close() })
	f.must(b.Ready(f.t.Context()))
	return b
}

func (f *fixture) joinNetwork(addr transport.Addr, h transport.Handler) transport.Node {
	node, err := f.network.Join(addr, h)
	f.must(err)
	f.t.Cleanup(func() { node.Close() })
	return node
}

type pipeListener struct {
	conns chan net.Conn
	once  sync.Once
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092} }

func (l *pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.conns) })
	return nil
}

func (f *fixture) must(err error) {
	if err != nil {
		require.NoError(f.t, err, f.row.name)
	}
}

func (f *fixture) run(r row) cost {
	f.row = r
	f.measured = nil
	r.script(f)
	require.NotNil(f.t, f.measured, "%s has sent no such request", r.name)
	return f.measured
}

// measure runs exchange, and waits for the work that follows the response.
func (f *fixture) measure(kind string, exchange func()) {
	synctest.Wait()
	if kind == f.row.kind() {
		steps.Take()
		defer func() { f.measured = steps.Take() }()
	}
	exchange()
	synctest.Wait()
}

func kafkaKind(key int16) string             { return "kafka." + kmsg.NameForKey(key) }
func samsaKind(m protocol.Descriptor) string { return "samsa." + m.Name }

// send sends a Kafka request. Its response must have exactly the given error codes.
func (f *fixture) send(req kmsg.Request, wantErrors ...int64) kmsg.Response {
	var body []byte
	f.measure(kafkaKind(req.Key()), func() {
		_, err := f.socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0))
		f.must(err)
		var size uint32
		f.must(binary.Read(f.socket, binary.BigEndian, &size))
		body = make([]byte, size)
		_, err = io.ReadFull(f.socket, body)
		f.must(err)
	})
	resp := req.ResponseKind()
	body = body[4:] // the correlation ID
	if resp.IsFlexible() {
		body = body[1:] // the header has no tagged fields
	}
	f.must(resp.ReadFrom(body))
	f.checkErrors(resp, wantErrors)
	return resp
}

// call sends a request of Samsa's protocol, which must succeed.
func call[Req, Resp any](f *fixture, m *protocol.Method[Req, Resp], req Req, data ...[]byte) Resp {
	resp, _ := callForData(f, m, req, data...)
	return resp
}

func callForData[Req, Resp any](f *fixture, m *protocol.Method[Req, Resp], req Req, data ...[]byte) (Resp, [][]byte) {
	node := f.asClient
	if protocol.ForBrokersOnly(m.Kind) {
		node = f.asBroker
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	frame := m.RequestFrame(req)
	frame.Data = data
	var err error
	f.measure(samsaKind(m.Descriptor), func() { frame, err = node.Call(ctx, "1", frame) })
	f.must(err)
	resp, err := m.DecodeResponse(frame.Head)
	f.must(err)
	f.checkErrors(resp, nil)
	return resp, frame.Data
}

func (f *fixture) checkErrors(resp any, want []int64) {
	require.Equal(f.t, want, errorCodes("", reflect.ValueOf(resp)), "%s: %T %+v", f.row.name, resp, resp)
}

// errorCodes returns the nonzero error codes at any depth of a field.
func errorCodes(name string, v reflect.Value) (codes []int64) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid() || v.IsZero():
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			codes = append(codes, errorCodes(field.Name, value)...)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(name, v.Index(i))...)
		}
	case strings.HasSuffix(name, "ErrorCode"),
		v.Type() == reflect.TypeFor[partition.Code](),
		v.Type() == reflect.TypeFor[classic.Error]():
		codes = append(codes, v.Convert(reflect.TypeFor[int64]()).Int())
	}
	return codes
}

// expect fails unless a response has content that proves that its request took effect.
func (f *fixture) expect(content any) { require.NotEmpty(f.t, content, f.row.name) }
