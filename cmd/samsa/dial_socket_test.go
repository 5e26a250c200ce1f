package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/ops"
	"github.com/samsalog/samsa/transport/tcp"
)

// openWithSocket opens a broker that denies everything to the clients of its transport.
func openWithSocket(t *testing.T, cfg samsa.Config) *samsa.Broker {
	cfg.Authorize = func(samsa.Request) error { return errors.New("no clients") }
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	require.NoError(t, ops.ListenAdmin(broker))
	return broker
}

func TestCommandsReachABrokerWithoutATransport(t *testing.T) {
	t.Chdir(t.TempDir())
	s := &cliRunner{t: t, stdin: "tea\n"}
	s.requireExit(2, "give its data directory with -dir", "status")
	s.requireExit(1, "data is not a broker's data directory", "status -dir data")
	broker := openWithSocket(t, samsa.Config{Dir: "data"})
	s.mustRun("topic create orders -dir data")
	s.mustRun("produce orders -dir data")
	require.Contains(t, s.mustRun("consume orders -from start -until end -dir data"), "tea")
	require.Contains(t, s.mustRun("status -wide -dir data"), "live, controller")
	s.requireExit(1, "add -running", "skip -yes -dir data")
	s.requireExit(2, "-running needs -dir", "skip -yes -running")
	s.mustRun("backup once archive -dir data -running")
	s.requireExit(0, "", "backup restore archive -dir data -running -rename orders=old -new-ids")
	require.Equal(t, []string{"old", "orders"}, unexported.KnownTopics(broker.Client()))
	require.NoError(t, broker.Close())
	s.requireExit(1, "no broker listens in data", "status -dir data")
}

func TestDirFlagSelectsABrokerButDirVariableDoesNot(t *testing.T) {
	t.Chdir(t.TempDir())
	embedded := openWithSocket(t, samsa.Config{Dir: "data"})
	served, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	t.Setenv("SAMSA_DIR", "data")
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create a")
	s.mustRun("topic create b -dir data")
	s.requireExit(2, "give the path", "topic create x -dir=")
	s.addr = ""
	s.requireExit(2, "give one of them", "status -dir data -addr", addr)
	s.requireExit(2, "which cluster?", "topic create c")
	var out bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"topic", "create", "d"}, cli.Console{Out: &out, Err: &out, FallbackAddr: addr}), &out)
	require.Equal(t, []string{"a", "d"}, unexported.KnownTopics(served.Client()))
	require.Equal(t, []string{"b"}, unexported.KnownTopics(embedded.Client()))
}

func TestSocketRelaysToPeersThatRequireTLS(t *testing.T) {
	t.Chdir(t.TempDir())
	s := &cliRunner{t: t, stdin: "tea\n"}
	s.mustRun("certs certs")
	listeners := []net.Listener{listen(t), listen(t), listen(t)}
	var voters []samsa.Voter
	for i, l := range listeners {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: l.Addr().String()})
	}
	var last *samsa.Broker
	for i, v := range voters {
		link, err := tcp.New(tcp.Config{Listener: listeners[i], TLS: tlsFilesIn("certs/broker")})
		require.NoError(t, err)
		last = openWithSocket(t, samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: link, Dir: fmt.Sprint("data", v.ID), VoterOnly: i == 0})
	}
	require.NoError(t, last.Ready(t.Context()))
	s.mustRun("topic create orders -dir data1") // broker 1 stores no records
	s.mustRun("produce orders -dir data1")
	require.Contains(t, s.mustRun("consume orders -from start -until end -dir data1"), "tea")

	require.NoError(t, last.Close())
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		_, _, stderr := s.run("status -skip-groups -timeout 1s -dir data1")
		if strings.Contains(stderr, "need -dir data1 too") {
			return
		}
		require.True(t, time.Now().Before(deadline), stderr)
	}
}
