package tcp

import (
	"context"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// validClientHandshake returns a valid preface from a client-only node.
func validClientHandshake() []byte {
	return preface{maxMessageBytes: 1 << 20, softwareName: "test"}.appendEncoded(nil)
}

func rawFragment(h fragmentHeader, payload string) []byte {
	var b [fragmentHeaderSize]byte
	h.encodeTo(&b)
	return append(b[:], payload...)
}

// invalidInputs holds byte sequences that must make a node close the connection.
var invalidInputs = map[string][]byte{
	"HTTP":                    []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
	"TLS":                     []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("x", 500)),
	"zeros":                   make([]byte, 100_000),
	"a preface of 64 KiB":     []byte("SMSA\x01\x00\xff\xff" + strings.Repeat("x", 1<<16)),
	"an unknown wire version": []byte("SMSA\x63\x00\x00\x00\x00\x00\x00\x00"),
	"a fragment of 2 GiB":     append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentRequest, length: 1<<31 - 1, messageLen: 1<<31 - 1}, "")...),
	"a message of 2 GiB":      append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentRequest, length: maxFragmentSize, messageLen: 1<<31 - 1}, "\x00")...),
	"a table of 2 GiB":        append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentRequest, length: 9, messageLen: 9}, "\x00\xff\xff\xff\xff\x07xx")...),
	"a response":              append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentResponse, length: 2, messageLen: 2, isLastFragment: true}, "\x00\x00")...),
	"a flipped bit":           append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentRequest, length: 3, messageLen: 3, checksum: 1, isLastFragment: true}, "\x01\x00x")...),
	"a duplicate call ID":     append(validClientHandshake(), encodeMessages(nil, newOutgoingMessage(fragmentRequest, 1, transport.Frame{Kind: 2}), newOutgoingMessage(fragmentRequest, 1, transport.Frame{Kind: 2}))...),
}

func TestInvalidInputClosesConnection(t *testing.T) {
	tr, err := New(Config{})
	require.NoError(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	tr.listener = ln
	addr := ln.Addr().String()
	release := make(chan struct{})
	defer close(release)
	joinNode(t, tr, transport.Addr(addr), func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 2 {
			<-release
		}
		return req, nil
	})
	good := joinNode(t, tr, "", nil)
	for name, b := range invalidInputs {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		go func() { _, _ = c.Write(b) }() // the node may close the connection before it has read everything
		require.NoError(t, c.SetReadDeadline(time.Now().Add(4*time.Second)), name)
		_, err = io.Copy(io.Discard, c)
		if op, ok := err.(net.Error); ok && op.Timeout() {
			t.Errorf("%s: the connection stays open", name)
		}
		require.NoError(t, c.Close())
		_, err = good.Call(t.Context(), transport.Addr(addr), transport.Frame{Kind: 1})
		require.NoError(t, err, name)
	}
}

// Connections that stall in the handshake, or after announcing a large message, must use little
// memory and must not lock out legitimate peers.
func TestStalledConnectionsUseLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		joinNode(t, tr, "b:1", echo)
		before := memoryInUse()
		var conns []net.Conn
		open := func(b []byte) {
			c, err := m.dial(t.Context(), "b:1")
			require.NoError(t, err)
			conns = append(conns, c)
			go func() { _, _ = io.Copy(io.Discard, c) }()
			go func() { _, _ = c.Write(b) }()
		}
		for range 2000 {
			open(validClientHandshake()[:10]) // an incomplete preface
		}
		for range 100 {
			open(append(validClientHandshake(), rawFragment(fragmentHeader{typ: fragmentRequest, length: maxFragmentSize, messageLen: 1<<20 + 5}, "\x00\x01\x80\x80\x40")...))
		}
		synctest.Wait()
		require.Less(t, memoryInUse()-before, 50<<20)
		_, err := joinNode(t, tr, "", nil).Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		synctest.Sleep(handshakeTimeout + time.Second)
		_, err = conns[1999].Write([]byte("x"))
		require.Error(t, err, "an incomplete handshake must time out")
		for _, c := range conns {
			c.Close()
		}
	})
}

func memoryInUse() int {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc + s.StackInuse)
}

// The handshake timeout applies even if the peer keeps sending one byte per second.
func TestSlowHandshakeTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		joinNode(t, m.newTCP(t, Config{}), "b:1", echo)
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		begun := time.Now()
		for _, b := range validClientHandshake() {
			time.Sleep(time.Second)
			if _, err = c.Write([]byte{b}); err != nil {
				break
			}
		}
		require.Error(t, err)
		require.Less(t, time.Since(begun), handshakeTimeout+2*time.Second)
	})
}

// A caller that sends requests but never reads must be disconnected before its queued responses
// exhaust the node's memory.
func TestCallerThatNeverReadsIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		var handled sync.Map
		joinNode(t, m.newTCP(t, Config{}), "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			handled.Store(string(req.Head), true)
			return req, nil
		})
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		_, err = c.Write(validClientHandshake())
		require.NoError(t, err)
		_, err = readPreface(c)
		require.NoError(t, err)
		sent := 0
		for ; err == nil && sent < 10*maxCallsPerConn; sent++ {
			_, err = c.Write(encodeMessages(t, newOutgoingMessage(fragmentRequest, uint32(sent+1), transport.Frame{Kind: 1})))
		}
		require.Error(t, err)
		require.Less(t, sent, 4*maxCallsPerConn)
	})
}

func TestConnectionLimitRefusesOnlyClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(memNetwork).newTCP(t, Config{})
		tr.maxIncomingConns = 2
		joinNode(t, tr, "b:1", echo)
		call := func(from transport.Node) error {
			synctest.Wait()
			_, err := from.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
			return err
		}
		first := joinNode(t, tr, "", nil)
		require.NoError(t, call(first))
		require.NoError(t, call(joinNode(t, tr, "", nil)))
		require.ErrorContains(t, call(joinNode(t, tr, "", nil)), "close unused clients")
		require.NoError(t, first.Close())
		require.NoError(t, call(joinNode(t, tr, "", nil)))
		require.NoError(t, call(joinNode(t, tr, "c:1", echo)))
	})
}
