package service

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

var (
	inbox  = JSON("inbox", func(s string) string { return s })
	outbox = JSON[string]("outbox", nil)
)

func ignoreValue(context.Context, string) error { return nil }

// An appFixture is an App with its log.
type appFixture struct {
	*App
	t *testing.T

	logMu sync.Mutex
	log   strings.Builder
}

// openFixture opens an App, on a new disk in memory unless cfg has storage or variables.
func openFixture(t *testing.T, cfg Config) *appFixture {
	t.Helper()
	f := &appFixture{t: t}
	cfg.Logger = slog.New(slog.NewTextHandler(f, nil))
	if cfg.Client == nil && cfg.Dir == "" && cfg.Broker.FS == nil && cfg.Env == nil {
		cfg.Broker.FS = vfs.NewMemFS()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // no test may depend on the context of Open
	var err error
	f.App, err = Open(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func (f *appFixture) Write(p []byte) (int, error) {
	f.logMu.Lock()
	defer f.logMu.Unlock()
	return f.log.Write(p)
}

func (f *appFixture) logged() string {
	f.logMu.Lock()
	defer f.logMu.Unlock()
	return f.log.String()
}

// goRun calls Run in the background. The result cancels it, and returns its error.
func (f *appFixture) goRun() (stop func() error) {
	ctx, cancel := context.WithCancel(f.t.Context())
	result := make(chan error, 1)
	go func() { result <- f.Run(ctx) }()
	return func() error { cancel(); return <-result }
}

func (f *appFixture) get(path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	f.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/any/prefix/"+path, nil))
	return w
}

func (f *appFixture) requireGet(path string, status int, text string) {
	f.t.Helper()
	w := f.get(path)
	require.Equal(f.t, status, w.Code, "%s: %s", path, w.Body)
	require.Contains(f.t, w.Body.String(), text)
}

// storedSettings uses a topic, and returns its stored settings.
func (f *appFixture) storedSettings(topic Topic[string]) samsa.TopicConfig {
	f.t.Helper()
	require.NoError(f.t, f.ensureForUse(f.t.Context(), topic.declaration(), usedToSend))
	info, err := f.Client().Topic(topic.Codec.Name).Info(f.t.Context())
	require.NoError(f.t, err)
	return info.Config
}

// values returns the sorted values of a topic.
func (f *appFixture) values(topic Topic[string]) (all []string) {
	f.t.Helper()
	require.NoError(f.t, f.ensureForUse(f.t.Context(), topic.declaration(), usedToSend))
	for _, p := range unexported.KnownPartitions(f.Client(), topic.Codec.Name) {
		start, end, err := p.Bounds(f.t.Context())
		require.NoError(f.t, err)
		for m, err := range topic.Codec.Read(p.Range(f.t.Context(), start, end.Offset)) {
			require.NoError(f.t, err)
			all = append(all, m.Value)
		}
	}
	slices.Sort(all)
	return all
}

// serveOnPipes registers an HTTP server that works in a bubble. The result requests a path, and returns the
// status, or 0 if the connection fails.
func (f *appFixture) serveOnPipes(handler http.Handler) (get func(path string) int) {
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Addr: "pipe", Handler: handler}
	f.registerServer(server, func() error { return server.Serve(l) })
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: l.dial}}
	return func(path string) int {
		resp, err := client.Get("http://pipe" + path)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.conns <- server
	return client, nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { close(l.closed); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// voterOfThree configures one broker of a cluster on an in-process network.
func voterOfThree(network *transport.Network, id samsa.BrokerID) samsa.Config {
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	return samsa.Config{ID: id, Addr: voters[id-1].Addr, Voters: voters, Transport: network}
}
