package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// stallTimeout is how long a connection may make no progress. A limit on whole requests would depend
// on the bandwidth, and without any limit, a hung server would stop the backup for ever.
const stallTimeout = time.Minute

func newTransport(tlsConfig *tls.Config) http.RoundTripper {
	dialer := net.Dialer{Timeout: 10 * time.Second}
	return s3Transport{&http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{conn}, nil
		},
		TLSClientConfig:     tlsConfig.Clone(),
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     15 * time.Second, // short, because an upload fails if the server closes the connection first
		DisableCompression:  true,
	}}
}

// s3Transport rejects web pages. minio would take one, such as a server's console on the neighboring
// port, for an empty listing or a successful upload.
type s3Transport struct{ http.RoundTripper }

func (t s3Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusOK && resp.ContentLength != 0 && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		resp.Body.Close()
		return nil, errors.New("the response is a web page, not that of an S3 server: check the endpoint")
	}
	return resp, err
}

// A stallConn fails if neither a read nor a write starts for stallTimeout.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // fails only if the read will
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(p)
}

// An uploadBody lends a caller's buffer to net/http, which may go on reading a request's body after the
// call has returned, for example if the server responds early.
//
// It must not implement io.Seeker. Otherwise minio would repeat an upload whose response was lost, and
// report that the object, which it has just created, exists already.
type uploadBody struct {
	mu       sync.Mutex
	data     []byte // the unread part
	released bool
}

func (b *uploadBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case len(b.data) == 0:
		return 0, io.EOF
	case b.released:
		return 0, errors.New("s3: the upload was abandoned")
	}
	n := copy(p, b.data)
	b.data = b.data[n:]
	return n, nil
}

// release ends all access to the buffer.
func (b *uploadBody) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.released = true
}
