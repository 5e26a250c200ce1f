// Samsa-kafka backs up a Kafka cluster, so that samsa can import its topics and groups with their
// offsets unchanged.
//
//	samsa-kafka backup once archive -brokers kafka:9092
//	samsa backup restore archive -gap none -dir data -adopt
//
// Run the first command while the application is running, and again after it has stopped. The second
// run copies only the new records.
package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"log/slog"
	"os"
	"os/signal" //nolint:depguard // a program may handle signals
	"strings"
	"syscall"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/samsalog/samsa/transport/kafka/remote"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var program = backupcmd.Program{Name: "samsa-kafka", Source: defineFlags}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second interrupt ends the program at once
	code := program.Run(ctx, flag.NewFlagSet("", flag.ContinueOnError), os.Args[1:], cli.StandardConsole())
	stop()
	os.Exit(code) //nolint:forbidigo // main sets the exit code
}

// A source holds the flags that say how to reach Kafka.
type source struct {
	brokers, xxhash64 string
	tls               bool
	ca, cert, key     string
	user, mechanism   string
}

func defineFlags(f cli.Flags) func(context.Context) (*samsa.Client, error) {
	s := new(source)
	f.StringVar(&s.brokers, "brokers", "", "`addresses` of Kafka's brokers, such as a:9092,b:9092")
	f.BoolVar(&s.tls, "tls", false, "connect with TLS; -ca and -cert imply it")
	f.StringVar(&s.ca, "ca", "", "PEM `file` with the root certificates to trust, instead of the system's")
	f.StringVar(&s.cert, "cert", "", "PEM `file` with a client certificate")
	f.StringVar(&s.key, "key", "", "PEM `file` with the key of -cert, unless that file has it")
	f.StringVar(&s.user, "user", "", "SASL user `name`; the password is in KAFKA_PASSWORD")
	f.StringVar(&s.mechanism, "sasl", "SCRAM-SHA-512", "SASL `mechanism` for -user: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
	f.StringVar(&s.xxhash64, "xxhash64", "", "`topics` that came from Samsa, and whose keys are still hashed with xxhash64")
	return s.dial
}

func (s *source) dial(ctx context.Context) (*samsa.Client, error) {
	addrs := cli.SplitList(s.brokers)
	if len(addrs) == 0 {
		return nil, cli.UsageError("which Kafka? Give the address of a broker with -brokers")
	}
	// The weaker guarantees concern writes and group members, and a backup only reads.
	kafka := &remote.Kafka{AcceptWeaker: true, XXHash64: cli.SplitList(s.xxhash64)}
	if s.tls || s.ca != "" || s.cert != "" || s.key != "" {
		config, err := s.tlsConfig()
		if err != nil {
			return nil, err
		}
		kafka.Options = append(kafka.Options, kgo.DialTLSConfig(config))
	}
	if s.user != "" {
		mechanism, err := s.saslMechanism()
		if err != nil {
			return nil, err
		}
		kafka.Options = append(kafka.Options, kgo.SASL(mechanism))
	}
	return samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: kafka, Logger: slog.New(slog.DiscardHandler)})
}

func (s *source) tlsConfig() (*tls.Config, error) {
	config := new(tls.Config)
	if s.ca != "" {
		pem, err := os.ReadFile(s.ca)
		if err != nil {
			return nil, fmt.Errorf("-ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("-ca: %s has no certificate in PEM format", s.ca)
		}
	}
	if s.cert == "" && s.key != "" {
		return nil, cli.UsageError("-key needs -cert")
	}
	if s.cert != "" {
		pair, err := tls.LoadX509KeyPair(s.cert, cmp.Or(s.key, s.cert))
		if err != nil {
			return nil, fmt.Errorf("-cert and -key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (s *source) saslMechanism() (sasl.Mechanism, error) {
	password := os.Getenv("KAFKA_PASSWORD")
	if password == "" {
		return nil, cli.UsageError("-user needs a password in the environment variable KAFKA_PASSWORD")
	}
	switch strings.ToUpper(s.mechanism) {
	case "PLAIN":
		return plain.Auth{User: s.user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: s.user, Pass: password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: s.user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, cli.UsageError(fmt.Sprintf("-sasl is %q; use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", s.mechanism))
}
