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

// clientPreface returns a valid preface from a client-only node.
func clientPreface() []byte { return preface{maxMessage: 1 << 20, software: "test"}.append(nil) }

func rawFragment(h header, payload string) []byte {
	var b [headerSize]byte
	h.put(&b)
	return append(b[:], payload...)
}

// invalidInputs holds byte sequences that must make a node close the connection.
var invalidInputs = map[string][]byte{
	"HTTP":                    []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
	"TLS":                     []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("x", 500)),
	"zeros":                   make([]byte, 100_000),
	"a preface of 64 KiB":     []byte("SMSA\x01\x00\xff\xff" + strings.Repeat("x", 1<<16)),
	"an unknown wire version": []byte("SMSA\x63\x00\x00\x00\x00\x00\x00\x00"),
	"a fragment of 2 GiB":     append(clientPreface(), rawFragment(header{typ: typeRequest, length: 1<<31 - 1, totalLen: 1<<31 - 1}, "")...),
	"a message of 2 GiB":      append(clientPreface(), rawFragment(header{typ: typeRequest, length: maxFragmentSize, totalLen: 1<<31 - 1}, "\x00")...),
	"a table of 2 GiB":        append(clientPreface(), rawFragment(header{typ: typeRequest, length: 9, totalLen: 9}, "\x00\xff\xff\xff\xff\x07xx")...),
	"a response":              append(clientPreface(), rawFragment(header{typ: typeResponse, length: 2, totalLen: 2, end: true}, "\x00\x00")...),
	"a flipped bit":           append(clientPreface(), rawFragment(header{typ: typeRequest, length: 3, totalLen: 3, checksum: 1, end: true}, "\x01\x00x")...),
	"a duplicate call ID":     append(clientPreface(), encodeMessages(nil, newOutMessage(typeRequest, 1, transport.Frame{Kind: 2}), newOutMessage(typeRequest, 1, transport.Frame{Kind: 2}))...),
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
	joinAt(t, tr, transport.Addr(addr), func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 2 {
			<-release
		}
		return req, nil
	})
	good := joinAt(t, tr, "", nil)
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
		joinAt(t, tr, "b:1", echo)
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
			open(clientPreface()[:10]) // an incomplete preface
		}
		for range 100 {
			open(append(clientPreface(), rawFragment(header{typ: typeRequest, length: maxFragmentSize, totalLen: 1<<20 + 5}, "\x00\x01\x80\x80\x40")...))
		}
		synctest.Wait()
		require.Less(t, memoryInUse()-before, 50<<20)
		_, err := joinAt(t, tr, "", nil).Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		time.Sleep(handshakeTimeout + time.Second)
		synctest.Wait()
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
		joinAt(t, m.newTCP(t, Config{}), "b:1", echo)
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		begun := time.Now()
		for _, b := range clientPreface() {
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
		joinAt(t, m.newTCP(t, Config{}), "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			handled.Store(string(req.Head), true)
			return req, nil
		})
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		_, err = c.Write(clientPreface())
		require.NoError(t, err)
		_, err = readPreface(c)
		require.NoError(t, err)
		sent := 0
		for ; err == nil && sent < 10*maxCalls; sent++ {
			_, err = c.Write(encodeMessages(t, newOutMessage(typeRequest, uint32(sent+1), transport.Frame{Kind: 1})))
		}
		require.Error(t, err)
		require.Less(t, sent, 4*maxCalls)
	})
}
