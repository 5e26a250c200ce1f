package service

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/service/handle"
)

var errStopped = fmt.Errorf("service: %w: the App has stopped", samsa.ErrClosed)

// An App owns the lifecycle of a service. It is safe for concurrent use.
type App struct {
	logger          *slog.Logger
	shutdownTimeout time.Duration // negative for no limit
	deployment      *deployment
	instance        *host.Instance
	broker          *samsa.Broker
	client          *samsa.Client
	producer        *samsa.Producer
	stats           handle.Stats
	probes          host.Probes
	page            lazyPage

	stopping      context.Context // ends when a part fails, or Config.ShutdownDelay after the App is asked to stop
	requestStop   context.CancelFunc
	lifetime      context.Context // ends once all parts have stopped
	endLifetime   context.CancelFunc
	recoveryEnded chan struct{}
	stopped       chan struct{} // closed when everything is closed

	middleware     atomic.Pointer[middlewareChain] // never nil; replaced while mu is held
	handlerOptions []HandlerOption                 // of the Config

	topics       sync.Map    // of *declaredTopic, by name
	partsPending atomic.Bool // parts are registered, and Run has not started all of them
	started      atomic.Bool // Run has started all parts
	leaving      atomic.Bool // the App has been asked to stop, and Config.ShutdownDelay has begun
	disconnected atomic.Bool // the stop has given up on the cluster

	mu         sync.Mutex // guards the fields below
	sealed     bool       // Run or Close has been called
	stages     [stageCount]stageState
	groups     []string        // of the registered handlers
	shortStops []handle.Config // of those whose Grace does not fit in a stop
	states     map[string]stateHandler
	processes  map[string]*processPlan
	needs      map[samsa.Grant]bool // without principals, and without those of the topics' senders
	resources  map[any]*lazyResource
	closers    []func() error // of the open resources, oldest first
	failures   []error
}

// Client returns the App's client. The App closes it, unless it is [Config.Client].
//
// The calls that read or change records, topics or a group's offsets wait for the recovery from the
// backup. If that fails, so do sends, and the calls for a topic that is missing. Consumers wait only
// for their topics. Health checks, metrics and the page do not wait. Neither do the calls that manage
// brokers and replicas, which a recovery may need.
//
// The waiting calls fail if the App stops first. Only a send through [App.Producer] gives up sooner, after its
// DeliveryTimeout.
func (a *App) Client() *samsa.Client { return a.client }

// Logger returns [Config.Logger], or the default that replaces it.
func (a *App) Logger() *slog.Logger { return a.logger }

// Broker returns the embedded broker, or nil if the App runs as a client.
func (a *App) Broker() *samsa.Broker { return a.broker }

// Producer returns the producer that [Topic.Send] uses outside handlers. The App flushes and closes it.
func (a *App) Producer() *samsa.Producer { return a.producer }
