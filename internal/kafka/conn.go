package kafka

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"runtime/debug"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	idle        = 10 * time.Minute // until a silent connection is closed, as in Kafka
	loginWithin = 10 * time.Second
	maxOut      = 4 << 10
)

// A conn is the connection of one client. It serves one request after another, as Kafka's brokers do:
// producers rely on the order.
type conn struct {
	l       *Listener
	socket  net.Conn
	in      *bufio.Reader
	silence time.Duration // that the client may keep now
	peer    transport.Peer
	login   login
	failed  error  // the connection ends after the answer
	client  string // how the client calls itself
	keysMu  sync.Mutex
	keys    map[partition.UUID]int // how many records have been looked at in each topic; guarded by keysMu
	session *fetchSession          // nil: none
	limit   limit                  // of the request
	out     []byte                 // for small answers, up to maxOut bytes
	lease   lease                  // memory of the request and its response
	expires time.Time              // of the client's verified certificate; zero: it has none
}

func newConn(l *Listener, socket net.Conn) *conn {
	c := &conn{l: l, socket: socket, peer: transport.Peer{Remote: socket.RemoteAddr().String()}}
	c.login.done = l.cfg.Authenticate == nil && l.cfg.Secrets == nil && l.cfg.VerifyToken == nil
	return c
}

// run serves the connection until it ends.
func (c *conn) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	raw := c.socket
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	defer func() {
		if p := recover(); p != nil { // one request must not end the program
			c.log(slog.LevelError, "request failed", "error", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
		_ = c.socket.Close()
		c.endSession()
	}()
	err := c.secure(ctx)
	for err == nil {
		err = c.serve(ctx)
	}
	if !errors.Is(err, io.EOF) && ctx.Err() == nil {
		c.log(slog.LevelWarn, "connection closed", "error", err)
	}
}

func (c *conn) log(level slog.Level, event string, args ...any) {
	args = append(args, "remote", c.peer.Remote, "client", c.client, "user", c.peer.Name)
	c.l.cfg.Logger.Log(context.Background(), level, event, args...)
}

// secure does the TLS handshake, and learns the name of the client's certificate.
func (c *conn) secure(ctx context.Context) error {
	_ = c.socket.SetDeadline(time.Now().Add(loginWithin))
	if c.l.cfg.TLS != nil {
		secured := tls.Server(c.socket, c.l.cfg.TLS)
		if err := secured.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("TLS: %w", err)
		}
		state := secured.ConnectionState()
		c.peer.Name, c.peer.Certificates = certified(state)
		if len(state.VerifiedChains) > 0 {
			c.expires = state.PeerCertificates[0].NotAfter
		}
		c.socket = secured
	}
	c.in = bufio.NewReader(c)
	return nil
}

// Read reads from the socket. A client that has logged in may take its time, but it must go on. The time to log in is
// limited as a whole.
func (c *conn) Read(b []byte) (int, error) {
	if c.login.done {
		_ = c.socket.SetReadDeadline(time.Now().Add(c.silence))
	}
	return c.socket.Read(b)
}

// serve reads one request and answers it. io.EOF means that the client has gone.
func (c *conn) serve(ctx context.Context) error {
	defer c.l.room.resize(&c.lease, 0)
	c.silence = idle
	var size [4]byte
	if _, err := io.ReadFull(c.in, size[:]); err != nil {
		return gone(err)
	}
	c.silence = patience
	req, number, err := c.read(ctx, size)
	if err != nil {
		return err
	}
	if !c.expires.IsZero() && time.Now().After(c.expires) {
		return fmt.Errorf("the client's certificate expired at %s; it must connect again with a new one", c.expires.Format(time.RFC3339))
	}
	resp := c.handle(ctx, req)
	if resp == nil {
		return ctx.Err() // a producer that wants no answer
	}
	return cmp.Or(c.write(number, resp), c.failed)
}

// gone returns io.EOF for a connection that the client has closed, unless a request ended early.
func gone(err error) error {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || !errors.Is(err, io.ErrUnexpectedEOF) && !isTimeout(err) {
		return io.EOF
	}
	return err
}

func isTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// read reads and decodes the request of that size. It returns the request's number, which the answer bears.
func (c *conn) read(ctx context.Context, size [4]byte) (kmsg.Request, [4]byte, error) {
	n := int(int32(binary.BigEndian.Uint32(size[:])))
	limit := maxRequest
	if !c.login.done {
		limit = maxStranger
	}
	if n < headerSize || n > limit {
		return nil, [4]byte{}, fmt.Errorf("request of %d bytes; %d to %d are served: is this a client of Kafka, and does it use TLS as Config.TLS says?", n, headerSize, limit)
	}
	body, err := c.l.room.read(ctx, &c.lease, c.in, n)
	if err != nil {
		return nil, [4]byte{}, err
	}
	h, err := parseHeader(body)
	if err != nil {
		return nil, [4]byte{}, err
	}
	c.client = h.client
	if err := c.login.mayAsk(h.key); err != nil {
		return nil, h.number, err
	}
	if h.key != int16(kmsg.Produce) && n > maxOther {
		return nil, h.number, fmt.Errorf("request %s of %d bytes; the limit is %d", kmsg.NameForKey(h.key), n, maxOther)
	}
	weight, err := h.weight()
	if err == nil {
		err = c.l.room.take(ctx, &c.lease, claim{bytes: weight})
	}
	if err != nil {
		return nil, h.number, fmt.Errorf("request %s of %d bytes: %w", kmsg.NameForKey(h.key), n, err)
	}
	req, err := h.request()
	if f, ok := req.(*kmsg.FetchRequest); ok && err == nil { // it may wait for records, and its weight is known now
		c.l.room.resize(&c.lease, n+min(weight, weightOf(f)))
	}
	return req, h.number, err
}

// write sends an answer.
func (c *conn) write(number [4]byte, resp kmsg.Response) error {
	b := append(append(c.out[:0], 0, 0, 0, 0), number[:]...)
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		b = append(b, 0) // no tags
	}
	b = resp.AppendTo(b)
	if binary.BigEndian.PutUint32(b, uint32(len(b)-4)); cap(b) <= maxOut {
		c.out = b
	}
	if n := min(len(b), maxAnswer); n > c.lease.bytes { // the client may read slowly
		c.l.room.resize(&c.lease, n)
	}
	for len(b) > 0 { // a client that reads slowly is served, and one that does not read is not
		piece := b[:min(len(b), 1<<20)]
		_ = c.socket.SetWriteDeadline(time.Now().Add(patience))
		if _, err := c.socket.Write(piece); err != nil {
			return fmt.Errorf("answer not sent: %w", gone(err))
		}
		b = b[len(piece):]
	}
	return nil
}

// allowed reports whether the client may do something. A client that may read a topic, or join a group,
// may describe it too.
func (c *conn) allowed(op samsa.Operation, topic, group string) bool {
	ask := func(op samsa.Operation) bool {
		switch {
		case c.l.cfg.Authorize != nil:
			return c.l.cfg.Authorize(samsa.Request{Peer: c.peer, Operation: op, Topic: topic, Group: group}) == nil
		case c.l.behind.Authorize != nil:
			return c.l.behind.Authorize(c.peer, string(op), topic, group) == nil
		}
		return true
	}
	return ask(op) || op == samsa.OpDescribe && (topic != "" && ask(samsa.OpRead) || group != "" && ask(samsa.OpJoin))
}

// handle answers a request. It returns nil if the client wants no answer.
func (c *conn) handle(ctx context.Context, req kmsg.Request) kmsg.Response {
	resp := c.answer(ctx, req)
	if resp == nil {
		return nil
	}
	resp.SetVersion(req.GetVersion())
	switch resp.(type) {
	case *kmsg.FetchResponse, *kmsg.ProduceResponse, *kmsg.HeartbeatResponse: // they are frequent, and have no nil arrays
	default:
		fill(reflect.ValueOf(resp))
	}
	return resp
}

// answer is the table from requests to what handles them.
func (c *conn) answer(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.ApiVersionsRequest:
		a := c.versions()
		if r.Version > offeredHigh(kmsg.ApiVersions) {
			a.ErrorCode, r.Version = unsupportedVersion, 0 // each client knows that version
		}
		return a
	case *kmsg.SASLHandshakeRequest:
		return c.handshake(r)
	case *kmsg.SASLAuthenticateRequest:
		return c.authenticate(ctx, r)
	case *kmsg.MetadataRequest:
		return c.metadata(ctx, r)
	case *kmsg.FindCoordinatorRequest:
		return c.findCoordinator(r)
	case *kmsg.InitProducerIDRequest:
		return initProducer(r)
	case *kmsg.ListOffsetsRequest:
		return c.listOffsets(ctx, r)
	case *kmsg.ProduceRequest:
		return c.produce(ctx, r)
	case *kmsg.FetchRequest:
		return c.fetch(ctx, r)
	case *kmsg.OffsetCommitRequest:
		return c.commit(ctx, r)
	case *kmsg.OffsetFetchRequest:
		return c.committed(ctx, r)
	case *kmsg.JoinGroupRequest:
		return c.joinGroup(ctx, r)
	case *kmsg.SyncGroupRequest:
		return c.syncGroup(ctx, r)
	case *kmsg.HeartbeatRequest:
		return c.heartbeat(ctx, r)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return c.groupHeartbeat(ctx, r)
	case *kmsg.LeaveGroupRequest:
		return c.leaveGroup(ctx, r)
	case *kmsg.CreateTopicsRequest:
		return c.createTopics(ctx, r)
	}
	return c.administer(ctx, req)
}

// administer answers the requests of tools.
func (c *conn) administer(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.DeleteTopicsRequest:
		return c.deleteTopics(ctx, r)
	case *kmsg.CreatePartitionsRequest:
		return c.createPartitions(ctx, r)
	case *kmsg.DeleteRecordsRequest:
		return c.deleteRecords(ctx, r)
	case *kmsg.DescribeConfigsRequest:
		return c.describeConfigs(ctx, r)
	case *kmsg.IncrementalAlterConfigsRequest:
		return c.alterConfigs(ctx, r)
	case *kmsg.AlterConfigsRequest:
		return c.replaceConfigs(ctx, r)
	case *kmsg.DescribeTopicPartitionsRequest:
		return c.describePartitions(ctx, r)
	case *kmsg.OffsetForLeaderEpochRequest:
		return c.epochEnds(ctx, r)
	case *kmsg.ConsumerGroupDescribeRequest:
		return c.describeModern(ctx, r)
	case *kmsg.DescribeClusterRequest:
		return c.describeCluster()
	case *kmsg.DescribeLogDirsRequest:
		return c.describeLogDirs(ctx, r)
	case *kmsg.DescribeACLsRequest:
		return describeACLs()
	case *kmsg.ListGroupsRequest:
		return c.listGroups(ctx, r)
	case *kmsg.DescribeGroupsRequest:
		return c.describeGroups(ctx, r)
	case *kmsg.DeleteGroupsRequest:
		return c.deleteGroups(ctx, r)
	case *kmsg.OffsetDeleteRequest:
		return c.deleteOffsets(ctx, r)
	}
	return c.operate(ctx, req)
}
