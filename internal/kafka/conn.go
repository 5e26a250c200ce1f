package kafka

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/base/cork"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

const (
	idleTimeout = 10 * time.Minute // a connection without requests is closed after this, as in Kafka; see awaitRequest
	authTimeout = 10 * time.Second // for the TLS handshake and SASL together
)

// A conn is one client connection. It handles one request at a time, because clients rely on the
// order. Only the wait for a Produce request's acknowledgements overlaps with later requests; see
// [producePipeline].
type conn struct {
	listener           *Listener
	socket             net.Conn
	corkable           *cork.Socket // socket, or the one below it; nil if socket has vectored writes
	reader             *bufio.Reader
	abort              func()        // closes the socket and cancels all requests
	readTimeout        time.Duration // applies to each read once the client has authenticated
	peer               transport.Peer
	auth               authState
	closeErr           error  // if set, the connection is closed after the current response
	clientID           string // from the header of the latest request
	keySamplesMu       sync.Mutex
	sampledKeysByTopic map[partition.UUID]int // records sampled by warnIfKeysMispartitioned, by topic; guarded by keySamplesMu
	fetchSession       *fetchSession          // nil if the client has no fetch session
	requestDeadline    reusableDeadline       // times out the current request
	writeBuf           []byte                 // reused for responses that are too small for a pooled buffer
	requestMemory      requestMemory          // memory of the current request and its response
	pipeline           producePipeline
	certExpiry         time.Time   // zero if the client has no verified certificate
	intercept          Interceptor // nil without a TestListener

	fetchClient  *fetchbudget.Client
	fetchRecords *fetchbudget.Reservation // memory of the records in the current Fetch response

	// These are set by loadPolicy.
	policy         *acl.Policy  // applies to the current request
	policyIsLocal  bool         // the listener's own broker has the policy, so loading it cannot block
	caller         acl.Caller   // zero until a policy is enforced
	denialMessages atomic.Int32 // in the current response; see maxDenialMessages
}

func newConn(l *Listener, socket net.Conn) *conn {
	c := &conn{listener: l, socket: socket, peer: transport.Peer{Remote: socket.RemoteAddr().String()}}
	c.auth.authenticated = l.cfg.Authenticate == nil && l.cfg.Secrets == nil && l.cfg.VerifyToken == nil
	if test, ok := l.cfg.Listener.(TestListener); ok {
		c.intercept = test.NewInterceptor()
	}
	return c
}

// run serves the connection until it fails, the client closes it, or ctx is canceled.
func (c *conn) run(ctx context.Context) {
	connCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.abort = func() { cancel(nil) }
	c.fetchClient = c.listener.fetchBudget.NewClient(func() { cancel(fetchbudget.ErrStalled) })
	c.fetchRecords = c.fetchClient.NewProxyReservation()
	raw := c.socket
	defer context.AfterFunc(connCtx, func() { _ = raw.Close() })()
	err := c.serve(fetchbudget.NewContext(connCtx, c.fetchRecords))
	if cause := context.Cause(connCtx); errors.Is(cause, fetchbudget.ErrStalled) {
		err = cause
	}
	err = cmp.Or(c.pipeline.drain(), err) // the requests before a bad one still get their responses
	if !errors.Is(err, io.EOF) && !errors.Is(err, errHandlerPanicked) && ctx.Err() == nil {
		c.log(slog.LevelWarn, "connection closed", "error", err)
	}
	_ = c.socket.Close()
	c.closeFetchSession()
	c.releaseShareSessions(closeCause(ctx, err), c.listener.shareSessions.disconnect(c)...)
}

// closeCause explains to an operator why a connection has ended with err. ctx is that of the listener.
func closeCause(ctx context.Context, err error) string {
	switch {
	case ctx.Err() != nil:
		return "the listener is closing"
	case errors.Is(err, io.EOF):
		return "the client has closed the connection"
	}
	return fmt.Sprint("the listener has closed the connection: ", err)
}

// serve serves requests until one fails.
func (c *conn) serve(ctx context.Context) (err error) {
	defer c.recoverFromPanic(&err)
	err = c.initDeadlineAndTLS(ctx)
	for err == nil {
		err = c.serveRequest(ctx)
	}
	return err
}

var errHandlerPanicked = errors.New("a handler panicked")

// recoverFromPanic logs a panic and turns it into an error, because a bug in a handler must not
// crash the host program. It must be deferred.
func (c *conn) recoverFromPanic(err *error) {
	if p := recover(); p != nil {
		c.log(slog.LevelError, "request failed", "error", fmt.Sprint(p), "stack", string(debug.Stack()),
			"remedy", "unless a function of your Config.TLS has panicked, report this bug in Samsa with the stack")
		*err = errHandlerPanicked
	}
}

// log logs a message with the client's address, client ID and user name.
func (c *conn) log(level slog.Level, event string, args ...any) {
	args = append(args, "remote", c.peer.Remote, "client", c.clientID, "user", c.peer.Name)
	c.listener.cfg.Logger.Log(context.Background(), level, event, args...)
}

// initDeadlineAndTLS starts the authentication deadline, performs the TLS handshake if TLS is
// configured, and records the identity in the client's certificate.
func (c *conn) initDeadlineAndTLS(ctx context.Context) error {
	_ = c.socket.SetDeadline(time.Now().Add(authTimeout))
	if c.listener.cfg.TLS != nil {
		tlsConn, corkable := cork.TLSServer(c.socket, c.listener.cfg.TLS)
		if err := tlsConn.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("TLS: %w", err)
		}
		state := tlsConn.ConnectionState()
		c.peer.Name, c.peer.Certificates = certificateIdentity(state)
		if len(state.VerifiedChains) > 0 {
			c.certExpiry = state.PeerCertificates[0].NotAfter
		}
		c.socket, c.corkable = tlsConn, corkable
	}
	if c.corkable == nil && !hasVectoredWrites(c.socket) {
		c.corkable = &cork.Socket{Conn: c.socket}
		c.socket = c.corkable
	}
	c.reader = bufio.NewReader(c)
	return nil
}

// Read reads from the socket. After authentication each read gets a fresh deadline, so a client may
// be slow as long as it makes progress. Before that, the single deadline from initDeadlineAndTLS
// applies.
func (c *conn) Read(b []byte) (int, error) {
	if c.auth.authenticated {
		_ = c.socket.SetReadDeadline(time.Now().Add(c.readTimeout))
	}
	return c.socket.Read(b)
}

// serveRequest reads and handles one request, and writes the response or leaves that to the
// pipeline. It returns io.EOF if the client has disconnected.
func (c *conn) serveRequest(ctx context.Context) error {
	defer c.listener.memory.release(&c.requestMemory)
	if err := c.awaitRequest(); err != nil {
		return eofIfDisconnected(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(c.reader, size[:]); err != nil {
		return eofIfDisconnected(err)
	}
	c.readTimeout = stalledRequestTimeout
	n := int(int32(binary.BigEndian.Uint32(size[:])))
	if c.auth.expectsBareMessage() {
		return c.serveBareSASLMessage(ctx, n)
	}
	req, correlationID, err := c.readRequest(ctx, n)
	if err != nil {
		return err
	}
	if !c.certExpiry.IsZero() && time.Now().After(c.certExpiry) {
		return fmt.Errorf("the client's certificate expired at %s; it must connect again with a new one", c.certExpiry.Format(time.RFC3339))
	}
	if req.Key() == int16(kmsg.Fetch) || req.Key() == int16(kmsg.ShareFetch) {
		c.fetchRecords.Open()
		defer c.fetchRecords.Release()
	}
	response, err := c.dispatchIntercepted(ctx, req)
	if err != nil {
		return err
	}
	switch resp := response.(type) {
	case nil:
		return ctx.Err() // Produce with acks=0 has no response
	case *pendingProduce:
		c.enqueueProduce(ctx, correlationID, resp)
		return ctx.Err()
	default:
		if err := c.pipeline.drain(); err != nil { // it is empty, but an earlier response may be missing
			return err
		}
		return cmp.Or(c.writeResponse(correlationID, resp, &c.requestMemory), c.closeErr)
	}
}

// awaitRequest waits for the first byte of a request. It waits beyond idleTimeout while a share session may have locks,
// which would end with the connection: a worker sends nothing on it during a job.
func (c *conn) awaitRequest() error {
	c.readTimeout = idleTimeout
	for {
		_, err := c.reader.Peek(1)
		if err == nil || !isTimeout(err) || !c.listener.shareSessions.mayHaveLocks(c, time.Now()) {
			return err
		}
	}
}

// eofIfDisconnected maps the I/O errors that mean that the client has disconnected to io.EOF, which
// is not logged. It returns timeouts and truncated reads unchanged.
func eofIfDisconnected(err error) error {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || !errors.Is(err, io.ErrUnexpectedEOF) && !isTimeout(err) {
		return io.EOF
	}
	return err
}

func isTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// samsaPrefaceAsSize is "SMSA", with which a connection of package tcp begins.
const samsaPrefaceAsSize = 0x534d5341

// readRequest reads and decodes a request of n bytes whose size prefix has been read, and reserves
// memory for it. It also returns the request's correlation ID.
func (c *conn) readRequest(ctx context.Context, n int) (kmsg.Request, [4]byte, error) {
	limit := maxProduceBytes
	if !c.auth.authenticated {
		limit = maxPreAuthBytes
	}
	if n == samsaPrefaceAsSize {
		return nil, [4]byte{}, errors.New("the client is one of Samsa, and this is the port for Kafka's clients; let it dial the broker's own address")
	}
	if n < minHeaderSize || n > limit {
		return nil, [4]byte{}, fmt.Errorf("request of %d bytes; %d to %d are served: is this a client of Kafka, and does it use TLS as Config.TLS says?", n, minHeaderSize, limit)
	}
	body, err := c.readRequestBytes(ctx, n)
	if err != nil {
		return nil, [4]byte{}, err
	}
	h, err := parseHeader(body)
	if err != nil {
		return nil, [4]byte{}, err
	}
	if h.clientID != c.clientID {
		if err := c.pipeline.drain(); err != nil { // the pipeline logs the client ID
			return nil, h.correlationID, err
		}
		c.clientID = h.clientID
	}
	if err := c.auth.checkRequestAllowed(h.key); err != nil {
		return nil, h.correlationID, err
	}
	if h.key != int16(kmsg.Produce) && n > maxRequestBytes {
		return nil, h.correlationID, fmt.Errorf("request %s of %d bytes; the limit is %d", kmsg.NameForKey(h.key), n, maxRequestBytes)
	}
	cost, err := h.estimateDecodeMemory()
	if err == nil {
		err = c.listener.memory.reserve(ctx, &c.requestMemory.memoryReservation, memoryClaim{bytes: cost})
	}
	if err != nil {
		return nil, h.correlationID, fmt.Errorf("request %s of %d bytes: %w", kmsg.NameForKey(h.key), n, err)
	}
	req, err := h.decodeBody()
	if f, ok := req.(*kmsg.FetchRequest); ok && err == nil { // a fetch may wait, so release the overestimate
		c.listener.memory.resizeReservation(&c.requestMemory.memoryReservation, n+min(cost, estimateFetchMemory(f)))
	}
	return req, h.correlationID, err
}

// readRequestBytes reads a request of n bytes, once the pipeline allows it. Only Produce uses a pooled
// buffer: decoded requests refer to their bytes, and other handlers keep parts of them.
func (c *conn) readRequestBytes(ctx context.Context, n int) ([]byte, error) {
	memory := c.listener.memory
	key, err := c.reader.Peek(2)
	if err != nil {
		return nil, fmt.Errorf("request of %d bytes ended early: %w", n, err)
	}
	if kmsg.Key(binary.BigEndian.Uint16(key)) != kmsg.Produce {
		if err := c.pipeline.drain(); err != nil {
			return nil, err
		}
		return memory.readRequest(ctx, &c.requestMemory.memoryReservation, c.reader, n)
	}
	if err := c.pipeline.awaitCapacity(memory); err != nil {
		return nil, err
	}
	return memory.readPooledRequest(ctx, &c.requestMemory, c.reader, n)
}

// dispatchRequest passes a decoded request to its handler, and prepares the response for encoding. It
// returns nil if the client expects no response.
func (c *conn) dispatchRequest(ctx context.Context, req kmsg.Request) kmsg.Response {
	resp := findAPIHandler(req.Key()).handle(c, ctx, req)
	if resp == nil {
		return nil
	}
	resp.SetVersion(req.GetVersion())
	switch resp.(type) {
	case *kmsg.FetchResponse, *kmsg.ProduceResponse, *pendingProduce, *kmsg.HeartbeatResponse: // hot paths, whose handlers leave no nil slices
	default:
		replaceNilSlices(reflect.ValueOf(resp))
	}
	return resp
}

// replaceNilSlices replaces every nil slice in a response with an empty one. A nil slice can be
// encoded as a null array, on which the Java client fails unless it expects one.
func replaceNilSlices(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			replaceNilSlices(v.Elem())
		}
	case reflect.Struct:
		for _, f := range v.Fields() {
			if f.CanSet() {
				replaceNilSlices(f)
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		if k := v.Type().Elem().Kind(); k == reflect.Struct || k == reflect.Pointer {
			for i := range v.Len() {
				replaceNilSlices(v.Index(i))
			}
		}
	default:
	}
}

// groupClient presents a connection to the group manager. It implements [groups.Client].
type groupClient struct{ c *conn }

func (g groupClient) ID() string     { return g.c.clientID }
func (g groupClient) Host() string   { return g.c.peer.Remote }
func (g groupClient) ReleaseMemory() { g.c.listener.memory.release(&g.c.requestMemory) }

func (g groupClient) MayJoin(groupID string) bool {
	return g.c.authorize(onGroup(acl.Read, groupID)) == 0
}
func (g groupClient) MaySee(topic string) bool { return g.c.aclAllows(onTopic(acl.Describe, topic)) }
