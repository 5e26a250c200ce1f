package samsatest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest/internal/history"
)

// liveGroup is the group that consumes during the faults. Its members join and leave at random.
const liveGroup = "live"

// A member is a goroutine that consumes in liveGroup with a succession of consumers.
type member struct {
	c              *chaos
	rng            *rand.Rand
	name           string
	embedded       bool
	usesPoll       bool // uses Poll and manual commits instead of Records
	sessionTimeout time.Duration
	reader         history.Reader
}

func (c *chaos) startReaders() {
	n := 2 + c.rng.IntN(3)
	session := []time.Duration{6 * time.Second, 10 * time.Second, 30 * time.Second}[c.rng.IntN(3)]
	for i := range n {
		m := &member{
			c: c, rng: rand.New(rand.NewPCG(c.seed, 200+uint64(i))), name: fmt.Sprintf("member %d", i), embedded: i == 2,
			usesPoll: i == 3, sessionTimeout: session,
		}
		m.reader = history.Reader{Name: m.name, Group: liveGroup}
		c.readers.Go(m.run)
	}
	c.readers.Go(c.tailPartition)
}

// tailPartition reads partition 0 from its beginning without a group, until the readers are
// stopped.
func (c *chaos) tailPartition() {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	go func() {
		select {
		case <-c.readersStopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	reader := history.Reader{Name: "the reader of partition 0"}
	next := samsa.Offset(0)
	for rec, err := range c.cluster.Client().Topic(topic).Partition(0).Records(ctx, 0) {
		if err != nil {
			c.errorf("the reader of partition 0, at %d: %v", next, err)
			return
		}
		if next == 0 && rec.Offset != 0 {
			c.errorf("the reader of partition 0 begins at %d", rec.Offset)
		}
		next = rec.Offset + 1
		c.recorder.recordRead(reader, rec)
		c.recorder.recordProcessed(reader, rec)
	}
}

// run repeatedly joins and leaves the group until the readers are stopped.
func (m *member) run() {
	for !isDone(m.c.readersStopped) {
		client := m.c.cluster.Client()
		if m.embedded {
			b := m.c.cluster.Broker(samsa.BrokerID(1 + m.rng.IntN(m.c.plan.brokers)))
			if b == nil {
				time.Sleep(100 * time.Millisecond)
				continue
			}
			client = b.Client()
		}
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: liveGroup, Topics: []string{topic}, Client: m.name, SessionTimeout: m.sessionTimeout,
			RebalanceTimeout: 2 * m.sessionTimeout, CommitInterval: time.Duration(50+m.rng.IntN(2000)) * time.Millisecond,
			Manual: m.usesPoll, OnAssigned: m.onAssigned,
		})
		if m.brokerStopped(err) {
			continue
		}
		if err != nil {
			m.c.errorf("%s: %v", m.name, err)
			return
		}
		for again := true; again && !isDone(m.c.readersStopped); {
			again = m.runLoop(consumer) && (m.rng.IntN(4) != 0 || isDone(m.c.faultsEnded))
		}
		begin, faultsEnded := time.Now(), isDone(m.c.faultsEnded)
		err = consumer.Close()
		if took := time.Since(begin); took > 6*time.Second {
			m.c.errorf("%s: close took %v", m.name, took)
		}
		if err != nil && faultsEnded && !m.embedded {
			m.c.errorf("%s: close: %v", m.name, err)
		}
		if !isDone(m.c.faultsEnded) {
			time.Sleep(time.Duration(m.rng.IntN(4000)) * time.Millisecond)
		}
	}
}

func (m *member) brokerStopped(err error) bool { return m.embedded && errors.Is(err, samsa.ErrClosed) }

// onAssigned records new assignments. The member must start each partition at or after the group's
// committed offset.
func (m *member) onAssigned(ps []samsa.TopicPartition) {
	m.c.recorder.update(func(h *history.History) error {
		for _, p := range ps {
			h.Assigned(m.reader, historyLog(p.Topic, p.Partition))
		}
		return nil
	})
}

// runLoop runs one consume loop and exits it in a randomly chosen way. It reports whether the
// consumer is still usable.
func (m *member) runLoop(consumer *samsa.Consumer) bool {
	ctx, cancel := context.WithCancel(m.c.ctx)
	defer cancel()
	m.c.recorder.mu.Lock()
	m.c.recorder.loops++
	m.c.recorder.mu.Unlock()
	faultsEnded := isDone(m.c.faultsEnded)
	left := make(chan struct{})
	defer close(left)
	lasts := time.Duration(m.rng.IntN(15_000)) * time.Millisecond
	go func() {
		timer := time.NewTimer(lasts)
		defer timer.Stop()
		late := timer.C
		if faultsEnded {
			late = nil
		}
		select {
		case <-m.c.readersStopped:
		case <-late:
		case <-left:
		}
		cancel()
	}()
	if m.usesPoll {
		return m.poll(ctx, consumer, faultsEnded)
	}
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			if !m.brokerStopped(err) {
				m.c.errorf("%s: %v", m.name, err)
			}
			return false
		}
		m.c.recorder.recordRead(m.reader, rec)
		if !faultsEnded && m.process(ctx, consumer, rec) {
			break
		}
		m.c.recorder.recordProcessed(m.reader, rec)
	}
	return true
}

// poll reads batches of random size and commits them.
func (m *member) poll(ctx context.Context, consumer *samsa.Consumer, faultsEnded bool) bool {
	for {
		recs, err := consumer.Poll(ctx, 1+m.rng.IntN(50))
		switch {
		case ctx.Err() != nil && len(recs) == 0:
			return true
		case err != nil:
			m.c.errorf("%s: %v", m.name, err)
			return false
		}
		for _, rec := range recs {
			m.c.recorder.recordRead(m.reader, rec)
			m.c.recorder.recordProcessed(m.reader, rec)
		}
		if !faultsEnded && m.rng.IntN(4) == 0 {
			time.Sleep(time.Duration(m.rng.IntN(100)) * time.Millisecond)
		}
		if err := consumer.Commit(ctx, recs...); err == nil {
			m.c.recorder.recordCommits(liveGroup, recs...)
		}
	}
}

// process simulates the loop body, and reports whether to break out of the loop.
func (m *member) process(ctx context.Context, consumer *samsa.Consumer, rec samsa.Record) bool {
	switch m.rng.IntN(400) {
	case 0:
		return true
	case 1:
		m.c.recorder.recordProcessed(m.reader, rec) // before the commit, which an observer may see immediately
		if err := consumer.Commit(ctx, rec); err != nil {
			m.c.logEvent("%s: commit of %v: %v", m.name, historyPosition(rec), err)
		} else {
			m.c.recorder.recordCommits(liveGroup, rec)
		}
		return true
	case 2:
		time.Sleep(time.Duration(m.rng.IntN(3000)) * time.Millisecond)
	case 3, 4, 5, 6, 7:
		time.Sleep(time.Duration(m.rng.IntN(20)) * time.Millisecond)
	}
	return false
}
