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

// greeting is what a dialler sends first.
func greeting() []byte { return preface{max: 1 << 20, software: "stranger"}.append(nil) }

func fragment(h header, payload string) []byte {
	var b [headerSize]byte
	h.put(&b)
	return append(b[:], payload...)
}

// strangers are what can arrive at an open port, and what it costs: the connection.
var strangers = map[string][]byte{
	"HTTP":                  []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
	"TLS":                   []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("x", 500)),
	"zeros":                 make([]byte, 100_000),
	"a preface of 64 KiB":   []byte("SMSA\x01\x00\xff\xff" + strings.Repeat("x", 1<<16)),
	"a wire version":        []byte("SMSA\x63\x00\x00\x00\x00\x00\x00\x00"),
	"a fragment of 2 GiB":   append(greeting(), fragment(header{typ: typeRequest, length: 1<<31 - 1, whole: 1<<31 - 1}, "")...),
	"a message of 2 GiB":    append(greeting(), fragment(header{typ: typeRequest, length: maxFragment, whole: 1<<31 - 1}, "\x00")...),
	"a table of 2 GiB":      append(greeting(), fragment(header{typ: typeRequest, length: 9, whole: 9}, "\x00\xff\xff\xff\xff\x07xx")...),
	"an answer":             append(greeting(), fragment(header{typ: typeAnswer, length: 2, whole: 2, end: true}, "\x00\x00")...),
	"a flipped bit":         append(greeting(), fragment(header{typ: typeRequest, length: 3, whole: 3, sum: 1, end: true}, "\x01\x00x")...),
	"one call number twice": append(greeting(), written(nil, newOutbound(typeRequest, 1, transport.Frame{Kind: 2}), newOutbound(typeRequest, 1, transport.Frame{Kind: 2}))...),
}

func TestStrangersLoseTheirConnection(t *testing.T) {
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
	for name, b := range strangers {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		go func() { _, _ = c.Write(b) }() // it may be closed before it has read everything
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

// Idle connections, and those that begin a large message and send nothing more, take little memory, and
// keep no node out.
func TestStrangersTakeLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		joinAt(t, tr, "b:1", echo)
		before := heap()
		var conns []net.Conn
		open := func(b []byte) {
			c, err := m.dial(t.Context(), "b:1")
			require.NoError(t, err)
			conns = append(conns, c)
			go func() { _, _ = io.Copy(io.Discard, c) }()
			go func() { _, _ = c.Write(b) }()
		}
		for range 2000 {
			open(greeting()[:10]) // half a preface
		}
		for range 100 {
			open(append(greeting(), fragment(header{typ: typeRequest, length: maxFragment, whole: 1<<20 + 5}, "\x00\x01\x80\x80\x40")...))
		}
		synctest.Wait()
		require.Less(t, heap()-before, 50<<20)
		_, err := joinAt(t, tr, "", nil).Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		time.Sleep(greetingBefore + time.Second)
		synctest.Wait()
		_, err = conns[1999].Write([]byte("x"))
		require.Error(t, err, "half a preface has 5 s")
		for _, c := range conns {
			c.Close()
		}
	})
}

func heap() int {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc + s.StackInuse)
}

// One byte a second is too slow for a preface.
func TestDrippingStrangerHasFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		joinAt(t, m.newTCP(t, Config{}), "b:1", echo)
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		begun := time.Now()
		for _, b := range greeting() {
			time.Sleep(time.Second)
			if _, err = c.Write([]byte{b}); err != nil {
				break
			}
		}
		require.Error(t, err)
		require.Less(t, time.Since(begun), greetingBefore+2*time.Second)
	})
}

// A caller that sends requests and reads no answers is cut off before its answers fill the memory.
func TestCallerThatReadsNothingIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		var handled sync.Map
		joinAt(t, m.newTCP(t, Config{}), "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			handled.Store(string(req.Head), true)
			return req, nil
		})
		c, err := m.dial(t.Context(), "b:1")
		require.NoError(t, err)
		_, err = c.Write(greeting())
		require.NoError(t, err)
		_, err = readPreface(c)
		require.NoError(t, err)
		sent := 0
		for ; err == nil && sent < 10*maxCalls; sent++ {
			_, err = c.Write(written(t, newOutbound(typeRequest, uint32(sent+1), transport.Frame{Kind: 1})))
		}
		require.Error(t, err)
		require.Less(t, sent, 4*maxCalls)
	})
}
