package main

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/service/ops/page"
)

// newPages returns the page, on which a visitor may do all that the ACLs allow, as on the Kafka port.
func newPages(in *host.Instance) *host.VisitorPages {
	return host.NewVisitorPages(in.Broker, func(client *samsa.Client) http.Handler {
		return page.New(page.Config{
			Client: client, Broker: in.Broker, ShowRecords: true, EnableSend: true, EnableJobActions: true, EnablePause: true,
			Allow: func(*http.Request, page.Action) error { return in.Gate.Check() },
		})
	})
}

// pageHandler serves the page and the probes. users is nil if there is no login.
func pageHandler(broker *samsa.Broker, pages *host.VisitorPages, probes http.Handler, users *usersFile, logger *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/{$}", pages)
	mux.Handle("/", host.RestrictProbes(broker, probes))
	if users == nil {
		return rejectHostNames(mux)
	}
	return requireLogin(mux, users, logger)
}

// rejectHostNames protects a handler that has no login from DNS rebinding.
func rejectHostNames(next http.Handler) http.Handler {
	return host.RestrictHosts(next, nil, "This port has no login, so it answers only to localhost and to IP addresses. "+
		"To open the page by another name, start samsa serve with -users.")
}

// failedLoginDelay slows down password guessing.
const failedLoginDelay = 100 * time.Millisecond

// requireLogin protects a handler with HTTP basic authentication. A browser sends the password only
// to the origin for which it was typed, so DNS rebinding gains nothing.
func requireLogin(next http.Handler, users *usersFile, logger *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, given := r.BasicAuth()
		if given && users.verify(name, password) {
			next.ServeHTTP(w, host.WithLogin(r, name))
			return
		}
		if given {
			logger.Warn("page login failed", "remote", r.RemoteAddr, // without the name, which may be a misplaced password
				"remedy", "if this repeats, restrict access to the page's port")
			time.Sleep(failedLoginDelay)
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="Samsa", charset="UTF-8"`)
		http.Error(w, "Log in with a name and a password from the file that -users names.", http.StatusUnauthorized)
	})
}

// serveHTTP serves an open endpoint in the background, with TLS unless tlsConfig is nil. If the
// server fails, it calls fail. The returned function closes all connections.
func serveHTTP(e host.Endpoint, handler http.Handler, tlsConfig *tls.Config, logger *slog.Logger, fail func(error)) (stop func()) {
	server := &http.Server{
		Handler: handler, TLSConfig: tlsConfig.Clone(), // the server adds its protocols
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelInfo), // mostly failed TLS handshakes
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		var err error
		if tlsConfig != nil {
			err = server.ServeTLS(e.Listener, "", "")
		} else {
			err = server.Serve(e.Listener)
		}
		if err != http.ErrServerClosed {
			fail(fmt.Errorf("-%s: %w", e.Flag, err))
		}
	}()
	return func() {
		_ = server.Close()
		<-stopped
	}
}
