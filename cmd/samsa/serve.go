package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/service/ops"
)

// serveBroker runs a broker until the program is interrupted or the broker fails.
func serveBroker(f *flagSet) func(*invocation) error {
	s := new(server)
	s.defineFlags(f)
	return func(c *invocation) error {
		applied := slices.DeleteFunc(host.Variables(os.Environ()), func(v host.Variable) bool { return f.Lookup(v.Flag) == nil || isFlagSet(f, v.Flag) })
		unknown, err := setFlagsFromEnvironment(f, os.Environ())
		if err != nil {
			return err
		}
		for _, variable := range unknown {
			c.Warn("%s is ignored; samsa serve -help lists the variables", variable)
		}
		for _, v := range applied {
			c.warnOfMistakenVariable(v)
		}
		if err = s.complete(); err == nil {
			err = flagNamer.RenameFields(s.run(c))
		}
		return nameVariables(err, applied)
	}
}

// flagNamer makes the engine's messages recommend flags instead of fields.
var flagNamer = host.SettingNamer(func(flag string) string { return "-" + flag })

// A server is a broker with the ports around it.
type server struct {
	serveOptions
	logger    *slog.Logger
	users     *usersFile  // nil without -users
	tlsConfig *tls.Config // for the Kafka port and the page; nil without -certs
	probes    host.Probes
	instance  *host.Instance
}

// run starts the server, and stops it when c is interrupted or a part fails. The options must be
// complete.
func (s *server) run(c *invocation) error {
	s.logger = flagNamer.Logger(s.newLogger(c))
	if err := s.loadCredentials(); err != nil {
		return err
	}
	if s.localBrokers > 1 {
		return s.runLocalCluster(c)
	}
	if err := checkBrokerCount(s.Broker.Dir, 1); err != nil {
		return err
	}
	for _, e := range s.endpoints() { // a port in use must not cost a log recovery
		if err := e.Open(); err != nil {
			return err
		}
		defer e.Close()
	}
	ctx, stop := context.WithCancelCause(c.interruptCtx)
	defer stop(nil)
	defer s.serveHealth(stop)()
	if err := s.openBroker(); err != nil {
		return err
	}
	setDefaultGoMemoryLimit()
	go s.watchBroker(stop)
	s.probes.Attach(s.instance, ops.MetricsConfig{AllGroups: true})
	defer s.servePage(stop)()

	err := s.serve(ctx, c)
	if c.interruptCtx.Err() == nil {
		err = cmp.Or(err, context.Cause(ctx))
	}
	limit, cancel := withOptionalTimeout(s.ShutdownTimeout)
	defer cancel()
	shutdownErr := s.instance.Shutdown(limit)
	return errors.Join(cmp.Or(s.instance.Broker.Err(), err), shutdownErr)
}

// watchBroker calls stop when the broker has stopped.
func (s *server) watchBroker(stop func(error)) {
	<-s.instance.Broker.Done()
	stop(s.instance.Broker.Err())
}

// serveHealth is [serveHTTP] for -health, which may be off.
func (s *server) serveHealth(fail func(error)) (stop func()) {
	if s.health.Listener == nil {
		return func() {}
	}
	handler := http.Handler(&s.probes)
	if !s.health.IsRemote() {
		handler = rejectHostNames(handler)
	}
	return serveHTTP(s.health, handler, nil, s.logger, fail)
}

// servePage is [serveHTTP] for -page, which may be off. The broker must be open.
func (s *server) servePage(fail func(error)) (stop func()) {
	if s.page.Listener == nil {
		return func() {}
	}
	pages := newPages(s.instance)
	handler := pageHandler(s.instance.Broker, pages, &s.probes, s.users, s.logger)
	stopHTTP := serveHTTP(s.page, handler, s.tlsConfig, s.logger, fail)
	return func() {
		stopHTTP()
		pages.Close()
	}
}

// serve announces the broker, and serves Kafka clients from the time that it is ready and has recovered
// until ctx ends. Clients that connect earlier wait in the listen queue, so none sees a cluster without
// an ID, or without its topics.
func (s *server) serve(ctx context.Context, c *invocation) error {
	if err := s.addresses().print(c); err != nil {
		return err
	}
	defer s.probes.BeginShutdown()
	if started, err := s.instance.Start(ctx); err != nil {
		return fmt.Errorf("-backup: %w", err)
	} else if !started {
		return nil
	}
	if s.kafka.Listener != nil {
		listener, err := kafka.Listen(s.kafkaConfig())
		if err != nil {
			return err
		}
		defer func() { _ = listener.Close() }()
	}
	return s.reportReadyAndWait(ctx, c)
}

// reportReadyAndWait prints the ready line, and returns when the Kafka port should close.
func (s *server) reportReadyAndWait(ctx context.Context, c *invocation) error {
	if err := c.PrintJSONOrTable(struct{ Ready bool }{true}, func(row func(...any)) { row("ready") }); err != nil {
		return err
	}
	<-ctx.Done()
	s.probes.BeginShutdown() // before the Kafka port closes
	if c.interruptCtx.Err() != nil {
		s.delayShutdown()
	}
	return nil
}

// delayShutdown gives load balancers time to stop routing new connections to this broker.
func (s *server) delayShutdown() {
	if s.ShutdownDelay == 0 {
		return
	}
	s.logger.Info("stop delayed", "delay", s.ShutdownDelay)
	select {
	case <-time.After(s.ShutdownDelay):
	case <-s.instance.Broker.Done():
	}
}

func (s *server) newLogger(c *invocation) *slog.Logger {
	level, _ := s.level() // complete has validated it
	options := &slog.HandlerOptions{Level: level}
	if c.JSON {
		return slog.New(slog.NewJSONHandler(c.Err, options))
	}
	return slog.New(slog.NewTextHandler(c.Err, options))
}

// loadCredentials sets s.users and s.tlsConfig.
func (s *server) loadCredentials() (err error) {
	if s.usersFile != "" {
		if s.users, err = openUsersFile(s.usersFile, s.logger); err != nil {
			return err
		}
	}
	if s.Certs == "" {
		return nil
	}
	load, err := host.LoadCertificates(s.Certs)
	if err != nil {
		return err
	}
	first, _ := load()
	if host, _, _ := net.SplitHostPort(s.kafka.Advertise); host != "" {
		if err := first.Certificates[0].Leaf.VerifyHostname(host); err != nil {
			s.logger.Warn("certificate lacks the Kafka host; clients will reject it", "host", host, "error", err,
				"remedy", "issue a certificate that also names this host, or correct -kafka-advertise")
		}
	}
	s.tlsConfig = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		current, _ := load() // a failed reload returns the last valid files, and the broker's transport logs it
		return &current.Certificates[0], nil
	}}
	return nil
}

func (s *server) openBroker() (err error) {
	cfg := host.Config{Options: &s.Options, Store: s.store, Logger: s.logger, Explain: backupcmd.Explain}
	// An interrupt takes effect once the broker is open, so that it leaves a clean directory.
	if s.instance, err = host.Open(context.Background(), cfg, s.brokerConfig(), s.Native.Listener); err != nil {
		return errors.New(err.Error()) // the causes must not choose the exit code
	}
	return nil
}

func (s *server) kafkaConfig() kafka.Config {
	cfg := kafka.Config{
		Client: s.instance.Client, Listener: s.kafka.Listener, Advertise: s.kafka.Advertise, Peers: s.kafkaPeers.Without(s.BrokerID()),
		TLS: s.tlsConfig, Plain: s.Insecure, AutoCreate: s.autoCreate, DefaultPartitions: s.defaultPartitions, Logger: s.logger,
		Authorize: func(samsa.Request) error { return nil }, // -clients lists certificates, not users
	}
	if s.users != nil {
		cfg.Secrets = s.users.scramSecret
	}
	return cfg
}

// withOptionalTimeout returns a context that ends after d, unless d is not positive.
func withOptionalTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return context.WithCancel(context.Background())
	}
	return context.WithTimeout(context.Background(), d)
}

// serverAddresses is the JSON form of the start-up message. A port that is off has no address.
type serverAddresses struct {
	ID     int
	Dir    string
	Addr   string
	Kafka  string
	Page   string // a URL
	Health string // the URL below which /live, /ready and /metrics are served
	Backup string `json:",omitempty"` // the archive's directory

	// Brokers lists all brokers of a local cluster. The addresses above are those of the first.
	Brokers []serverAddresses `json:",omitempty"`
}

func (s *server) addresses() serverAddresses {
	a := serverAddresses{ID: s.ID, Dir: s.Broker.Dir, Addr: s.Native.Advertise, Kafka: s.kafka.Advertise, Page: baseURL(s.page, s.tlsConfig != nil)}
	a.Health, a.Backup = cmp.Or(baseURL(s.health, false), a.Page), s.Archive
	return a
}

func (a serverAddresses) print(c *invocation) error {
	name := fmt.Sprintf("broker %d", a.ID)
	var nativeAddrs strings.Builder
	nativeAddrs.WriteString(a.Addr)
	var kafkaAddrs strings.Builder
	kafkaAddrs.WriteString(a.Kafka)
	if len(a.Brokers) > 0 {
		name = fmt.Sprintf("%d brokers", len(a.Brokers))
		for _, b := range a.Brokers[1:] {
			nativeAddrs.WriteString("," + b.Addr)
			if b.Kafka != "" {
				kafkaAddrs.WriteString("," + b.Kafka)
			}
		}
	}
	return c.PrintJSONOrTable(a, func(row func(...any)) {
		row(name + ", in " + cmp.Or(a.Dir, "memory; -dir keeps the data"))
		row("  Samsa", nativeAddrs.String())
		row("  Kafka", cmp.Or(kafkaAddrs.String(), host.Off))
		row("  page", cmp.Or(a.Page, host.Off))
		if a.Health != "" {
			row("  metrics", a.Health+"/metrics")
		}
		if a.Backup != "" {
			row("  backup", a.Backup)
		}
	})
}

// baseURL returns a URL of an endpoint that works on this machine, or "" if the endpoint is off.
func baseURL(e host.Endpoint, secure bool) string {
	if e.Listener == nil {
		return ""
	}
	addr := e.Advertise
	if _, port, _ := net.SplitHostPort(addr); host.IsWildcard(addr) {
		addr = "localhost:" + port
	}
	if secure {
		return "https://" + addr
	}
	return "http://" + addr
}
