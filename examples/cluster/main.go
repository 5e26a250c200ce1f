// Cluster runs brokers as separate processes that communicate over TCP with mutual TLS.
//
// Without arguments, it starts three brokers and a service on this machine, and kills one broker
// with kill -9 while the service is sending rides. It then prints a table of the rides that each
// consumer group received. The exit code is 1 if a ride was lost, duplicated or reordered, or if
// any step failed.
//
//	go run ./examples/cluster
//
// The same program can run on three machines. Generate the certificates once and copy them to each
// machine. Then start one broker per machine, each with its own -id, and run the service anywhere:
//
//	cluster certificates
//	cluster broker -id 1 -brokers a:7070,b:7070,c:7070 -certs certs/broker
//	cluster service -brokers a:7070,b:7070,c:7070 -certs certs/service
//	samsa status -addr a:7070,b:7070 -tls certs/operator -broker-name broker.rides.internal
//
// Every flag can also be set with an environment variable, such as SAMSA_BROKERS for -brokers.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/samsalog/samsa/transport/tcp"
)

var (
	brokerAddrs = flag.String("brokers", "127.0.0.1:7071,127.0.0.1:7072,127.0.0.1:7073", "`addresses` of all brokers")
	certDir     = flag.String("certs", "certs", "`directory` with tls.crt, tls.key and ca.crt")
	rideCount   = flag.Int("rides", 50_000, "`number` of rides to send")

	// The remaining flags apply only to brokers.
	brokerID   = flag.Int("id", 1, "`number` of this broker: its place in -brokers, from 1")
	dataDir    = flag.String("data", "data", "`directory` for the broker's data")
	listenAddr = flag.String("listen", "", "listen at `address`, such as :7070 in a container (default: the broker's own)")
	healthAddr = flag.String("health", "", "answer health checks over HTTP at `address`")
)

const usage = "usage: cluster [certificates | broker | service] [flags]"

func main() {
	flag.VisitAll(func(f *flag.Flag) {
		if value, ok := os.LookupEnv("SAMSA_" + strings.ToUpper(f.Name)); ok {
			exitOnError(f.Value.Set(value))
		}
	})
	role, args := "story", os.Args[1:]
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		role, args = args[0], args[1:]
	}
	flag.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), "%s\n\n", usage)
		flag.PrintDefaults()
	}
	exitOnError(flag.CommandLine.Parse(args))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := map[string]func(context.Context){
		"story": runDemo, "certificates": makeCertificates, "broker": runBroker, "service": runService,
	}[role]
	if run == nil || flag.NArg() > 0 || *rideCount < 1 {
		exitOnError(errors.New(usage + "; -help lists the flags"))
	}
	run(ctx)
}

// newTransport returns a TCP transport that uses the certificates in -certs. Clients, which accept
// no connections, pass a nil listener.
func newTransport(listener net.Listener) *tcp.TCP {
	file := func(name string) string { return filepath.Join(*certDir, name) }
	transport, err := tcp.New(tcp.Config{
		Listener: listener, TLS: tcp.Files(file("tls.crt"), file("tls.key"), file("ca.crt")), BrokerName: brokerName, Logger: slog.Default(),
	})
	exitOnError(err)
	return transport
}

// logEvent prints a message prefixed with the time of day.
func logEvent(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.0"), "", fmt.Sprintf(format, args...))
}

// exitOnError exits the program if err is not nil.
func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}
