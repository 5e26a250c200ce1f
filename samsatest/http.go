package samsatest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// RoundTripper returns a transport for an [http.Client] that passes each request to h, as a [Request], whatever its URL.
// It uses no socket, so it works in virtual time. The service's real client code can thus call a fake API, or the real
// handler of another service:
//
//	client := &http.Client{Transport: samsatest.RoundTripper(bankAPI)}
//
// A request that [Explore] refuses gets the status 503, without reaching h. GET and HEAD are assumed to have no effect.
// The client gets the response once h has returned, so it cannot be a stream.
func RoundTripper(h http.Handler) http.RoundTripper {
	return &roundTripper{handler: h, creator: ownerOf(context.Background())}
}

type roundTripper struct {
	handler http.Handler
	creator string // the owner of requests that have no other
}

func (t *roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	received, err := asReceived(req)
	if err != nil {
		return nil, err
	}
	q := request{
		owner:    cmp.Or(ownerOf(ctx), t.creator),
		name:     received.Method + " " + req.URL.Hostname(),
		key:      received.URL.Path,
		readOnly: received.Method == http.MethodGet || received.Method == http.MethodHead,
	}
	recorder := httptest.NewRecorder()
	err = q.do(ctx, func() error { return t.serve(ctx, recorder, received) })
	if errors.Is(err, errRefused) {
		http.Error(recorder, testhook.ErrInjected.Error(), http.StatusServiceUnavailable)
	} else if err != nil {
		return nil, err
	}
	resp := recorder.Result()
	resp.Request = req
	if received.Method == http.MethodHead {
		resp.Body = http.NoBody
	}
	return resp, nil
}

// asReceived returns a request as a server would read it from a connection. It closes the body of req.
func asReceived(req *http.Request) (*http.Request, error) {
	var wire bytes.Buffer
	if err := req.Write(&wire); err != nil {
		return nil, err
	}
	received, err := http.ReadRequest(bufio.NewReader(&wire))
	if err == nil {
		received.RemoteAddr = "127.0.0.1:1"
	}
	return received, err
}

// serve calls the handler, which continues if the client gives up. It gets none of the values of ctx.
func (t *roundTripper) serve(ctx context.Context, w http.ResponseWriter, req *http.Request) error {
	connected, disconnect := context.WithCancel(context.Background())
	defer disconnect()
	done := make(chan error, 1)
	go func() {
		err := errors.New("its goroutine has exited")
		defer func() { done <- err }()
		err = callback.Call("the HTTP handler", func() error {
			t.handler.ServeHTTP(w, req.WithContext(connected))
			return nil
		})
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-done:
		if err != nil {
			// The error is not wrapped, because the panic is not the client's own.
			return fmt.Errorf("samsatest: the server has closed the connection: %s", err.Error())
		}
		return nil
	}
}
