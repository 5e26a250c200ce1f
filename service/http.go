package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/service/internal/sharedport"
	"github.com/samsalog/samsa/service/ops"
	"github.com/samsalog/samsa/service/ops/page"
)

// Handler returns a handler for the probes "live" and "ready", the Prometheus "metrics", and the page. Mount
// it under any prefix that ends in a slash, such as "/samsa/", which is then the address of the page.
//
// It has no login. By default, the page shows names and numbers, and changes nothing; see
// [Config.ShowRecords], [Config.Allow] and [Config.Hosts].
func (a *App) Handler() http.Handler {
	return a.newHTTPHandler(func(w http.ResponseWriter, r *http.Request) { a.page.get().ServeHTTP(w, r) })
}

// Probes is like [App.Handler] without the page: it serves only "live", "ready" and "metrics". A program that never
// calls Handler is several megabytes smaller, because the linker can then remove unused methods, including its own.
func (a *App) Probes() http.Handler {
	return a.newHTTPHandler(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "not found; the paths end in /live, /ready and /metrics, and only App.Handler serves the page", http.StatusNotFound)
	})
}

func (a *App) newHTTPHandler(servePage http.HandlerFunc) http.Handler {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { a.serveHTTP(w, r, servePage) })
	if len(a.deployment.hosts) == 0 {
		return handler
	}
	return host.RestrictHosts(handler, a.deployment.hosts, "This page answers only to localhost, to IP addresses and to the names in the App's Config.Hosts.")
}

func (a *App) serveHTTP(w http.ResponseWriter, r *http.Request, servePage http.HandlerFunc) {
	name := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	stopping := a.stopping.Err() != nil
	if name != "live" && stopping || name == "ready" && a.leaving.Load() {
		unavailable(w, "the service is shutting down")
		return
	}
	// A request that waits for the cluster must not delay the drain of the application's server.
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.stopping, cancel)()
	r = r.Clone(ctx)

	switch {
	case name == "":
		servePage(w, r)
	case name == "ready" && a.partsPending.Load():
		unavailable(w, "the service is starting: "+a.startupDelay(ctx))
	case name == "live", name == "ready", name == "metrics":
		r.URL.Path, r.URL.RawPath = "/"+name, ""
		a.probes.ServeHTTP(w, r)
	default: // a misspelled probe must not succeed
		http.Error(w, "not found; the paths end in /live, /ready and /metrics, and that of the page in a slash", http.StatusNotFound)
	}
}

func unavailable(w http.ResponseWriter, reason string) {
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, reason, http.StatusServiceUnavailable)
}

// startupDelay says why the handlers have not started.
func (a *App) startupDelay(ctx context.Context) string {
	if a.broker != nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := a.broker.Ready(ctx); err != nil {
			return err.Error()
		}
	}
	if err := a.instance.Gate.Check(); err != nil {
		return err.Error()
	}
	return "Run has not prepared the topics yet"
}

// attachProbes makes the metrics cover the groups that are registered by now. A client omits other groups,
// because its cluster may be shared with many services.
func (a *App) attachProbes() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.probes.Attach(a.instance, ops.MetricsConfig{Groups: a.groups, AllGroups: a.broker != nil, Handlers: &a.stats})
}

// A lazyPage builds the page on first use.
type lazyPage struct {
	config  page.Config
	once    sync.Once
	handler http.Handler
}

// get must be reachable only from [App.Handler]. The page's templates look up methods by reflection,
// so the linker keeps all exported methods in a program that can reach them.
func (p *lazyPage) get() http.Handler {
	p.once.Do(func() { p.handler = page.New(p.config) })
	return p.handler
}

func (a *App) pageConfig(cfg Config) page.Config {
	pageCfg := page.Config{Client: a.client, Broker: a.broker, Handlers: &a.stats, ShowRecords: cfg.ShowRecords, EnableJobActions: true, EnablePause: true}
	if cfg.Allow != nil {
		pageCfg.Allow = func(r *http.Request, action page.Action) error {
			return cmp.Or(cfg.Allow(r, action), a.instance.Gate.Check())
		}
	}
	return pageCfg
}

// Serve registers an HTTP server, which [App.Run] starts first and stops first. It uses TLS if it has a
// TLSConfig, which must then supply the certificate.
//
// At the stop, requests have 30% of [Config.ShutdownTimeout] to finish. Their connections are then closed,
// and Run reports that. End endless responses from [http.Server.RegisterOnShutdown]. Connections without a
// request are closed at once. During [Config.ShutdownDelay], each response closes its connection, so that
// clients move to other instances. For these two purposes, Run wraps the server's ConnState and Handler.
//
// If the broker's transport uses the server too, call [App.ServeWithTransport] instead.
func (a *App) Serve(server *http.Server) {
	if server == nil {
		a.fail("HTTP server", errNilServer)
		return
	}
	a.registerServer(server, func() error { return listenAndServe(server) })
}

// ServeWithTransport is like [App.Serve] for a server whose port also carries the Transport of
// [Config.Broker]. Requests for path go to route instead of the server's Handler, so route must authenticate
// them. A path that ends in a slash includes all paths below it.
//
// The route is served until the broker has handed over its partitions. All other requests stop first, as
// with Serve, except that new ones get status 503 instead of finding the port closed.
//
// Run listens with a copy of the server, so calling the server's Close or Shutdown does not close the port.
func (a *App) ServeWithTransport(server *http.Server, path string, route http.Handler) {
	switch {
	case server == nil:
		a.fail("HTTP server", errNilServer)
	case route == nil:
		a.fail(serverName(server), errors.New("the transport's route is nil"))
	case !strings.HasPrefix(path, "/"):
		a.fail(serverName(server), fmt.Errorf("the transport's path is %q; it must begin with a slash", path))
	default:
		a.registerSharedServer(server, path, route, listenAndServe)
	}
}

var (
	errNilServer      = errors.New("the server is nil")
	errRequestsCutOff = fmt.Errorf("requests were cut off: %w", errStopTimeout)
)

func listenAndServe(server *http.Server) error {
	if server.TLSConfig != nil {
		return server.ListenAndServeTLS("", "")
	}
	return server.ListenAndServe()
}

func serverName(server *http.Server) string {
	name := fmt.Sprintf("HTTP server %q", server.Addr)
	if strings.HasSuffix(server.Addr, ":0") { // each gets another port
		name += fmt.Sprintf(" (%p)", server)
	}
	return name
}

func (a *App) registerServer(server *http.Server, serve func() error) {
	name := serverName(server)
	a.register(name, stageServers, func(ctx context.Context) error {
		a.prepareServer(server)
		served := a.startServing(name, serve)
		<-ctx.Done()
		err := a.drain(server, drainPercent)
		<-served
		return err
	})
}

// registerSharedServer adds two parts. One drains the application's requests together with the other
// servers, and one keeps the port open until the broker has closed.
func (a *App) registerSharedServer(server *http.Server, path string, route http.Handler, serve func(*http.Server) error) {
	name := serverName(server)
	gate := sharedport.NewGate()
	a.register(name, stageServers, func(ctx context.Context) error {
		<-ctx.Done()
		limit, cancel := a.stopLimit(time.Now(), drainPercent)
		defer cancel()
		gate.Close()
		err := server.Shutdown(limit) // only starts the functions of RegisterOnShutdown, since the copy has the port
		if !gate.Drain(limit) {
			return errRequestsCutOff
		}
		return err
	})
	a.register("port of "+name, stageTransports, func(ctx context.Context) error {
		listening := sharedport.CopyServer(server)
		a.prepareServer(listening)
		gate.Install(listening, path, route)
		served := a.startServing(name, func() error { return serve(listening) })
		<-ctx.Done()
		_ = a.drain(listening, flushPercent) // the other part has reported the application's unfinished requests
		<-served
		return nil
	})
}

func (a *App) prepareServer(server *http.Server) {
	closeUnusedConnsAtShutdown(server)
	if a.deployment.ShutdownDelay > 0 {
		endKeepAlivesWhile(server, a.leaving.Load)
	}
}

// startServing calls serve in the background. The result is closed when serve returns, which is before the
// requests have finished, also after a failure.
func (a *App) startServing(name string, serve func() error) <-chan struct{} {
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := callback.Call("Serve", serve); !errors.Is(err, http.ErrServerClosed) {
			a.fail(name, err)
		}
	}()
	return served
}

func (a *App) drain(server *http.Server, percent int) error {
	limit, cancel := a.stopLimit(time.Now(), percent)
	defer cancel()
	err := server.Shutdown(limit)
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.Join(errRequestsCutOff, server.Close())
	}
	return err
}
