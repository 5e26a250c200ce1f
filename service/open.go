package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/vfs"
)

const (
	// lockTimeout lets the previous process of an overlapping deploy use its whole shutdown timeout.
	lockTimeout      = host.DefaultShutdownTimeout + 5*time.Second
	lockPollInterval = 100 * time.Millisecond

	maxDefaultDiskHeadroom = 1 << 30
)

// Open opens the App's broker, or connects to its cluster. If another process has the directory or the
// broker's port, Open waits up to 30 s plus [Config.ShutdownDelay] for it to stop. ctx applies only to the
// call of Open. Call [App.Run] or [App.Close] afterwards.
//
// The broker joins its cluster and recovers from the backup in the background, so that the probes can
// respond meanwhile. Handlers, sends and reads wait for that; see [App.Client].
func Open(ctx context.Context, cfg Config) (*App, error) {
	d, err := newDeployment(cfg)
	if err != nil {
		return nil, fmt.Errorf("service: bad Config: %w", err)
	}
	a := &App{
		deployment: d, logger: cmp.Or(cfg.Logger, defaultLogger(cfg.Client)), shutdownTimeout: d.ShutdownTimeout,
		recoveryEnded: make(chan struct{}), stopped: make(chan struct{}), resources: make(map[any]*lazyResource),
	}
	a.middleware.Store(new(middlewareChain))
	a.handlerOptions, a.needs = slices.Clone(cfg.HandlerOptions), make(map[samsa.Grant]bool)
	a.processes = make(map[string]*processPlan)
	for _, v := range d.variables {
		if reason := d.whyIgnored(v); reason != "" {
			a.logger.Warn("variable ignored", "variable", v.Name, "reason", reason)
		} else if err := v.CheckText(); err != nil {
			a.logger.Warn("variable is probably mistaken", "variable", v.Name, "problem", err)
		}
	}
	if a.instance, err = a.openInstance(ctx, cfg.Client); err != nil {
		return nil, fmt.Errorf("service: %w", d.explain(err))
	}
	a.broker, a.client = a.instance.Broker, a.instance.Client
	if a.producer, err = a.client.NewProducer(samsa.ProducerConfig{}); err != nil {
		return nil, errors.Join(fmt.Errorf("service: %w", err), a.closeInstance(ctx))
	}
	a.stopping, a.requestStop = context.WithCancel(context.Background())
	a.lifetime, a.endLifetime = context.WithCancel(context.Background())
	a.attachProbes()
	a.page.config = a.pageConfig(cfg)
	go a.recoverCluster()
	return a, nil
}

// defaultLogger lets a test that has deployed the App report its messages, and omit those after a crash.
func defaultLogger(client *samsa.Client) *slog.Logger {
	if router := unexported.Router(client); router.TestObserver() != nil {
		return router.Logger
	}
	return slog.Default()
}

func (a *App) openInstance(ctx context.Context, client *samsa.Client) (_ *host.Instance, err error) {
	d := a.deployment
	namer := d.fieldNamer()
	d.Broker.Logger = namer.Logger(cmp.Or(d.Broker.Logger, slog.New(newQuietHandler(a.logger.Handler()))))
	cfg := host.Config{Options: &d.Options, Store: d.store, Logger: namer.Logger(a.logger), SharedClient: true}
	if d.mode == modeDial {
		if client, err = a.dial(ctx, cfg.Logger); err != nil {
			return nil, err
		}
	}
	if client != nil {
		return host.OnClient(cfg, client), nil
	}
	d.Broker.DiskHeadroom = cmp.Or(d.Broker.DiskHeadroom, defaultDiskHeadroom(d.Broker.FS, d.Broker.Dir))
	timeout := lockTimeout + d.ShutdownDelay
	for deadline, first := time.Now().Add(timeout), true; ; first = false {
		in, err := openBroker(ctx, cfg)
		if !errors.Is(err, samsa.ErrLocked) && !errors.Is(err, host.ErrPortInUse) || !time.Now().Before(deadline) {
			return in, err
		}
		if first {
			a.logger.Warn("waiting for another process to stop", "timeout", timeout, "problem", d.explain(err))
		}
		if !sleep.For(ctx, lockPollInterval) {
			return nil, errors.Join(err, context.Cause(ctx))
		}
	}
}

// openBroker makes one attempt to open the port, if there is one, and the broker.
func openBroker(ctx context.Context, cfg host.Config) (*host.Instance, error) {
	port := cfg.Options.Native // a copy, because the next attempt may get another port
	if err := port.Open(); err != nil {
		return nil, err
	}
	in, err := host.Open(ctx, cfg, cfg.Options.BrokerConfig(port.Advertise), port.Listener)
	if err != nil {
		port.Close()
	}
	return in, err
}

func (a *App) dial(ctx context.Context, logger *slog.Logger) (client *samsa.Client, err error) {
	d := a.deployment
	transport, err := d.Transport(nil, d.Broker.Logger)
	if err != nil {
		return nil, err
	}
	logger.Info("connecting to the cluster in SAMSA_ADDR", "addrs", d.addrs)
	err = host.Await(ctx, func(ctx context.Context) (err error) {
		client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: d.addrs, Transport: transport, Logger: d.Broker.Logger})
		return err
	}, func(reason string) { logger.Warn("cluster not reached yet", "problem", reason) })
	return client, err
}

// closeInstance makes the last backup point, and closes the broker or the client that Open has created.
func (a *App) closeInstance(ctx context.Context) error {
	err := a.deployment.explain(a.instance.Shutdown(ctx))
	if a.deployment.mode == modeDial {
		err = errors.Join(err, a.client.Close())
	}
	return err
}

// recoverCluster runs from Open until the cluster is usable, or the App stops.
func (a *App) recoverCluster() {
	defer close(a.recoveryEnded)
	_, err := a.instance.Start(a.stopping)
	a.fail("recovery", err)
	a.instance.Gate.Decide(cmp.Or(err, errStopped)) // unless Start has opened it
}

// awaitRecovery waits until the cluster has been restored from its backup, or compared with it.
func (a *App) awaitRecovery(ctx context.Context) error { return a.instance.Gate.Wait(ctx) }

// defaultDiskHeadroom returns the headroom for the disk on which dir is or will be, or 0 if the disk's size
// is unknown. A nil fsys is that of the operating system.
func defaultDiskHeadroom(fsys vfs.FS, dir string) int64 {
	if fsys == nil {
		fsys = vfs.OS()
	}
	disk, ok := fsys.(vfs.CapacityReporter)
	for child := ""; ok && dir != child; child, dir = dir, filepath.Dir(dir) {
		if capacity, err := disk.Capacity(dir); err == nil && capacity < math.MaxInt64 {
			return min(capacity/20, maxDefaultDiskHeadroom)
		}
	}
	return 0
}
