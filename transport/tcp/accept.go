package tcp

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	maxGreeting    = 256
	greetingBefore = 5 * time.Second
	acceptPause    = time.Second // the longest after a failed accept
)

// accept takes connections until the node closes.
func (n *node) accept() {
	pause := time.Duration(0)
	for {
		raw, err := n.listener.Accept()
		switch {
		case err == nil:
			pause = 0
			if n.meet(raw) {
				n.work.Go(func() { n.welcome(raw) })
			}
			continue
		case n.ctx.Err() != nil:
			return
		case errors.Is(err, net.ErrClosed):
			n.t.cfg.Logger.Error("listener closed; no other process can reach this one", "address", n.addr, "error", err)
			return
		}
		n.faults.add("accept failed", nil, err) // too many open files, for example
		pause = min(max(2*pause, 5*time.Millisecond), acceptPause)
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-n.ctx.Done():
			timer.Stop()
			return
		}
	}
}

// meet notes a new connection. If too many have sent no preface yet, the oldest of them is closed. So
// idle connections never keep a node out. It returns false if the node has closed.
func (n *node) meet(raw net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		raw.Close()
		return false
	}
	if len(n.greeting) == maxGreeting {
		n.greeting[0].Close()
		n.greeting = slices.Delete(n.greeting, 0, 1)
	}
	n.greeting = append(n.greeting, raw)
	return true
}

// welcome exchanges prefaces with a dialler, and serves it.
func (n *node) welcome(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(greetingBefore)) // a closed connection fails below
	s, err := n.greeted(raw)

	n.mu.Lock()
	n.greeting = slices.DeleteFunc(n.greeting, func(c net.Conn) bool { return c == raw })
	if err == nil && !n.closed {
		n.incoming[s] = true
	} else {
		raw.Close()
	}
	closed := n.closed
	n.mu.Unlock()
	switch {
	case closed:
		return
	case err != nil:
		n.faults.add("connection refused", raw.RemoteAddr(), err)
		return
	}
	stop := func() {}
	if !s.until.IsZero() {
		stop = s.expireAt(s.until)
	}
	s.ended = func(err error) {
		stop()
		if errors.Is(err, errProtocol) || errors.Is(err, errExpired) {
			n.faults.add("connection closed", raw.RemoteAddr(), err)
		}
		n.mu.Lock()
		delete(n.incoming, s)
		n.mu.Unlock()
	}
	s.read()
}

// greeted is the acceptor's part of the prefaces.
func (n *node) greeted(raw net.Conn) (*incoming, error) {
	conn, err := n.t.secureAccept(n.ctx, raw)
	if err != nil {
		return nil, err
	}
	hello, err := readPreface(conn)
	if err != nil {
		return nil, err
	}
	answer := preface{from: n.addr, max: n.t.cfg.MaxMessage, software: software}
	if hello.from != "" && hello.to != n.addr {
		answer.refusal = fmt.Sprintf("%q leads to the node of %q", hello.to, n.addr)
	}
	peer, until, err := n.t.verify(conn, hello.from)
	if err != nil {
		answer.refusal = err.Error()
	}
	if _, err := conn.Write(answer.append(nil)); err != nil {
		return nil, err
	}
	if answer.refusal != "" {
		return nil, errors.New(answer.refusal)
	}
	if err := raw.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	s := newIncoming(n, raw, conn, hello, peer)
	if peer != nil {
		s.until = until
	}
	return s, nil
}

// faults logs what goes wrong with connections from outside, at most once a second.
type faults struct {
	logger *slog.Logger

	mu    sync.Mutex
	last  time.Time
	count int // since the last message
}

func (f *faults) add(event string, remote net.Addr, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	if now := time.Now(); now.Sub(f.last) >= time.Second {
		f.logger.Warn(event, "remote", remote, "error", err, "count", f.count)
		f.last, f.count = now, 0
	}
}
