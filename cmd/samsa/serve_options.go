package main

import (
	"cmp"
	"errors"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"log/slog"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/service/backup"
)

// The addresses of a broker that is given none.
const (
	defaultKafkaAddr = "127.0.0.1:9092"
	defaultPageAddr  = "127.0.0.1:7080"
)

// serveOptions holds the flags of samsa serve.
type serveOptions struct {
	host.Options

	kafka, page, health host.Endpoint
	kafkaPeers          host.BrokerAddrs
	autoCreate          bool
	defaultPartitions   int
	usersFile           string
	logLevel            string
	localBrokers        int

	store backup.Store // set by complete; nil without -backup
}

// defineFlags registers the flags. Their names follow the rules of [host.Options.DefineFlags].
func (o *serveOptions) defineFlags(f *flagSet) {
	o.DefineFlags(f)
	o.kafka.Flag, o.kafka.AdvertiseFlag, o.page.Flag, o.health.Flag = "kafka", "kafka-advertise", "page", "health"

	f.StringVar(&o.kafka.Listen, o.kafka.Flag, "", "`address` for Kafka clients, or off (default the advertised address, or "+defaultKafkaAddr+")")
	f.StringVar(&o.kafka.Advertise, o.kafka.AdvertiseFlag, "", "`address` at which clients reach -kafka (default this broker's entry in -kafka-peers, or -kafka)")
	f.Var(&o.kafkaPeers, "kafka-peers", "the Kafka addresses of all brokers, as a `list` such as 1=a:9092,2=b:9092,3=c:9092")
	f.BoolVar(&o.autoCreate, "auto-create", true, "create a topic when a Kafka client first uses it")
	f.IntVar(&o.defaultPartitions, "default-partitions", 1, "`number` of partitions of a topic that a Kafka client creates without choosing one")
	f.StringVar(&o.page.Listen, o.page.Flag, "", "`address` of the web page, or off (default "+defaultPageAddr+")")
	f.StringVar(&o.health.Listen, o.health.Flag, "", "`address` that serves only /live, /ready and /metrics, without TLS or login (default off)")

	f.StringVar(&o.usersFile, "users", "", "`file` with a line NAME:PASSWORD for each user of the Kafka port and the page")

	f.StringVar(&o.logLevel, "log-level", "", "`level` of the log: debug, info, warn or error (default info with -dir or -voters, otherwise warn)")

	// The name is not -brokers, because programs keep a list of addresses in SAMSA_BROKERS.
	f.IntVar(&o.localBrokers, "local-brokers", 1,
		"`number` of brokers to run in this process, on consecutive ports, for development and tests")

	f.VisitAll(func(one *flag.Flag) { one.Usage += "; or " + host.VariableOfFlag(one.Name) })
}

// setFlagsFromEnvironment sets each flag that is not on the command line from its variable in
// environ. An empty variable counts as unset. It returns the names of the variables that look as if
// they were meant for samsa serve, but have no meaning.
func setFlagsFromEnvironment(f *flagSet, environ []string) (unknown []string, err error) {
	given := make(map[string]bool)
	f.Visit(func(one *flag.Flag) { given[one.Name] = true })
	for _, v := range host.Variables(environ) {
		switch {
		case given[v.Flag] || v.ForClients():
		case f.Lookup(v.Flag) == nil:
			unknown = append(unknown, v.Name)
		default:
			if err := f.Set(v.Flag, v.Value); err != nil {
				if isBoolFlag(f.Lookup(v.Flag)) {
					err = cli.ErrNotBool
				}
				return nil, cli.UsageError(v.Invalid(err).Error())
			}
		}
	}
	return unknown, nil
}

// complete fills in the defaults that depend on other flags, and validates the result. It opens no
// port and writes no file, so a refused configuration has no effect.
func (o *serveOptions) complete() error {
	err := cmp.Or(o.validateLocalBrokers(), o.ValidateBroker(), o.validateValues())
	if err == nil {
		o.store, err = o.BackupStore(nil)
	}
	if err == nil {
		err = o.completeEndpoints()
	}
	if err == nil {
		err = cmp.Or(o.ValidateSecurity(), o.validateLogins())
	}
	if err == nil {
		err = cmp.Or(o.ValidateReachability(), o.kafka.ValidateReachability(o.BrokerID(), o.kafkaPeers, "kafka-peers"))
	}
	if err == nil {
		err = cmp.Or(o.validatePortRanges(), o.completeStorage())
	}
	if err != nil {
		return cli.UsageError(err.Error())
	}
	return nil
}

// completeStorage makes memory the default, except for a member of a cluster, which is hardly meant
// to lose its records at each stop.
func (o *serveOptions) completeStorage() error {
	switch {
	case o.Broker.Dir != "" || o.Broker.FS != nil || o.Broker.MemoryLimit != 0:
	case len(o.Voters) > 0:
		return errors.New("a broker with -voters needs -dir, or -memory-bytes to lose its data at each stop")
	default:
		o.Broker.InMemory = true
	}
	return nil
}

func (o *serveOptions) validateValues() error {
	_, levelErr := o.level()
	partitionsErr := kafka.CheckDefaultPartitions(o.defaultPartitions)
	switch {
	case partitionsErr != nil:
		return fmt.Errorf("-default-partitions: %w", partitionsErr)
	case levelErr != nil:
		return fmt.Errorf("-log-level is %q; give debug, info, warn or error", o.logLevel)
	}
	return nil
}

func (o *serveOptions) endpoints() []*host.Endpoint {
	return []*host.Endpoint{&o.Native, &o.kafka, &o.page, &o.health}
}

func (o *serveOptions) completeEndpoints() error {
	bypassesCerts := o.Certs != "" && o.usersFile == "" // local users would need no certificate
	if (bypassesCerts || o.Broker.VoterOnly) && cmp.Or(o.kafka.Listen, o.kafka.Advertise, o.kafkaPeers[o.BrokerID()]) == "" {
		o.kafka.Listen = host.Off
	}
	if bypassesCerts {
		o.page.Listen = cmp.Or(o.page.Listen, host.Off)
	}
	o.health.Listen = cmp.Or(o.health.Listen, host.Off)
	return errors.Join(
		o.CompleteNative(),
		o.kafka.Complete(defaultKafkaAddr, o.kafkaPeers[o.BrokerID()], "kafka-peers"),
		o.page.Complete(defaultPageAddr, "", ""),
		o.health.Complete("", "", ""),
	)
}

// validateLogins refuses to open the Kafka port or the page to other machines without TLS and logins.
func (o *serveOptions) validateLogins() error {
	if o.Insecure {
		return nil
	}
	var missing []string
	if o.Certs == "" {
		missing = append(missing, host.CertsRemedy)
	}
	if o.usersFile == "" {
		missing = append(missing, "-users FILE, with lines NAME:PASSWORD")
	}
	for _, e := range []host.Endpoint{o.kafka, o.page} {
		if e.IsRemote() && len(missing) > 0 {
			return fmt.Errorf("-%s %s is open to other machines, so it needs TLS and logins: give %s. %s", e.Flag, e.Listen, strings.Join(missing, ", and "), host.InsecureRemedy)
		}
	}
	return nil
}

// level returns the lowest level that is logged. A broker for development is quiet by default.
func (o *serveOptions) level() (level slog.Level, err error) {
	switch {
	case o.logLevel != "":
		err = level.UnmarshalText([]byte(strings.Replace(strings.ToLower(o.logLevel), "warning", "warn", 1)))
	case o.Broker.Dir == "" && len(o.Voters) == 0:
		level = slog.LevelWarn
	}
	return level, err
}

// brokerConfig returns the broker's configuration, without Transport and Logger. The native
// endpoint must be open.
func (o *serveOptions) brokerConfig() samsa.Config { return o.BrokerConfig(o.Native.Advertise) }
