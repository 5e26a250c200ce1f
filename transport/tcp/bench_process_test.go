package tcp

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// TestMain lets the test binary act as a helper process for benchmarks. TCP_ROLE selects its role.
func TestMain(m *testing.M) {
	role, addr, _ := strings.Cut(os.Getenv("TCP_ROLE"), " ")
	if role == "" {
		os.Exit(m.Run())
	}
	if err := map[string]func(addr string) error{"strangers": floodConnections, "echo": serveEcho}[role](addr); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // run until the benchmark closes stdin
}

// startHelperProcess starts the test binary in the given role and waits for its "ready" line, whose
// remaining words are scanned into results. The process exits when stop is called or the benchmark
// process ends.
func startHelperProcess(b *testing.B, role, addr string, results ...any) (stop func()) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "TCP_ROLE="+role+" "+addr)
	alive, err := cmd.StdinPipe()
	require.NoError(b, err)
	out, err := cmd.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(b, err)
	_, err = fmt.Sscan(line, append([]any{new(string)}, results...)...)
	require.NoError(b, err, line)
	require.True(b, strings.HasPrefix(line, "ready"), line)
	return func() {
		_ = alive.Close()
		require.NoError(b, cmd.Wait())
	}
}

// floodConnections opens 10,000 connections to addr and holds them, although the node closes most
// of them. It then opens 50 more per second in the background, most of which send an invalid
// preface.
func floodConnections(addr string) error {
	greetings := []string{"", "GET / HTTP/1.1\r\n\r\n", "SMSA", "SMSA\x01\x00\xff\xff", "\x16\x03\x01\x02\x00\x01"}
	var open []net.Conn
	next := func(greeting string) error {
		// Rotate the source address, so as not to run out of ephemeral ports.
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+len(open)%200))}}
		c, err := from.Dial("tcp", addr)
		if err != nil {
			return err
		}
		_, _ = io.WriteString(c, greeting) // the node may already have closed the connection
		open = append(open, c)
		return nil
	}
	for range 10_000 {
		if err := next(""); err != nil {
			return err
		}
	}
	fmt.Println("ready")
	go func() {
		for range time.Tick(20 * time.Millisecond) {
			if next(greetings[len(open)%len(greetings)]) != nil {
				return // the benchmark is over
			}
		}
	}()
	return nil
}

// serveEcho starts an echo node and a bare-socket echo server, and prints their addresses.
func serveEcho(string) error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	tr, err := New(Config{Listener: ln})
	if err != nil {
		return err
	}
	at := ln.Addr().String()
	if _, err := tr.Join(transport.Addr(at), echo); err != nil {
		return err
	}
	bare, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go serveBareSocketEcho(bare)
	fmt.Println("ready", at, bare.Addr())
	return nil
}

// serveBareSocketEcho echoes length-prefixed messages on one connection. It is the baseline for the
// small-call benchmarks.
func serveBareSocketEcho(ln net.Listener) {
	c, err := ln.Accept()
	if err != nil {
		return
	}
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		m, err := readLengthPrefixed(in)
		if err != nil {
			return
		}
		if _, err := c.Write(m); err != nil {
			return
		}
	}
}

func readLengthPrefixed(in *bufio.Reader) ([]byte, error) {
	length, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	m := make([]byte, 4+binary.BigEndian.Uint32(length))
	_, err = io.ReadFull(in, m)
	return m, err
}
