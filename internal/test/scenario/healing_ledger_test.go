package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
)

// A healingLedger has all records that were sent to the only partition of a topic.
type healingLedger struct {
	config  samsa.TopicConfig
	entries []*healingEntry // in the order of sending
}

type healingEntry struct {
	samsa.Record
	sentAt         time.Time
	acked, aborted bool // neither is set if the outcome is unknown
}

// sendRound sends a few records to each topic. Faults may make that fail.
func (m *healingModel) sendRound(client *samsa.Client) {
	producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 3 * m.session})
	if err != nil {
		return // the broker has crashed
	}
	defer producer.Close()
	for _, topic := range m.topics {
		for range 1 + m.rng.Intn(4) {
			e := m.newEntry(topic)
			stored, err := producer.Send(m.Context(), e.Record)
			if e.Offset, e.acked = stored.Offset, err == nil; err != nil {
				break
			}
		}
	}
}

// sendTransaction commits or aborts a record in each topic. It learns the offsets from the next verification.
func (m *healingModel) sendTransaction() {
	transactor, err := m.client().NewTransactor(samsa.TransactorConfig{})
	m.check(err == nil, "availability", "%v", err)
	defer transactor.Close()
	var verdict error
	if m.rng.Intn(2) == 0 {
		verdict = context.Canceled
	}
	var entries []*healingEntry
	err = transactor.Do(m.ctx(), func(tx *samsa.Tx) error {
		for _, topic := range m.topics {
			entries = append(entries, m.newEntry(topic))
			_ = tx.Send(entries[len(entries)-1].Record) // Flush repeats the error
		}
		return errors.Join(tx.Flush(), verdict)
	})
	for _, e := range entries {
		e.Offset, e.acked, e.aborted = -1, err == nil, verdict != nil
	}
}

// newEntry returns a record whose header identifies it.
func (m *healingModel) newEntry(topic string) *healingEntry {
	l := m.ledgers[topic]
	e := &healingEntry{sentAt: time.Now(),
		Topic: topic, Key: fmt.Append(nil, m.rng.Intn(8)), Headers: []samsa.Header{{Key: fmt.Sprint(len(l.entries))}}}
	if !l.config.Compact || m.rng.Intn(5) > 0 {
		e.Value = make([]byte, 1+m.rng.Intn(8<<10))
		m.rng.Read(e.Value)
	}
	l.entries = append(l.entries, e)
	return e
}

// verify compares the leader's records with the ledger.
func (m *healingModel) verify(topic string) {
	l, part := m.ledgers[topic], m.client().Topic(topic).Partition(0)
	m.await("the records of "+topic+" to be committed", time.Second, healingTimeout, func() bool {
		info := m.info(topic)
		return info.End >= 0 && info.Stable == info.End
	})
	info, found, size := m.info(topic), make(map[int]bool), int64(0)
	for rec, err := range part.Range(m.ctx(), info.Start, info.HighWatermark) {
		if errors.Is(err, samsa.ErrOutOfRange) && m.info(topic).Start > info.Start {
			m.verify(topic)
			return
		}
		m.check(err == nil, "durability", "%s is unreadable: %v", topic, err)
		var i int
		_, _ = fmt.Sscan(rec.Headers[0].Key, &i)
		e := l.entries[i]
		if e.Offset < 0 || !e.acked {
			e.Offset = rec.Offset
		}
		same := e.Offset == rec.Offset && bytes.Equal(e.Key, rec.Key) && bytes.Equal(e.Value, rec.Value)
		m.check(same && !e.aborted && !found[i], "integrity", "%s has record %d at offset %d, which is wrong, aborted or a duplicate", topic, i, rec.Offset)
		found[i], size = true, size+int64(len(rec.Value))
	}
	const maxOverhead = 100 // of a batch with one record, beyond its value
	size += int64(info.HighWatermark-info.Start) * maxOverhead
	for i, e := range l.entries {
		if !e.acked || found[i] {
			continue
		}
		expired := l.config.Retention > 0 && time.Since(e.sentAt) >= l.config.Retention
		displaced := l.config.RetentionBytes > 0 && size >= l.config.RetentionBytes
		m.check(e.Offset < info.Start && (expired || displaced) || l.config.Compact && l.mayBeCompacted(i, found), "durability",
			"broker %d lacks record %d of %s at offset %d, sent %v ago; its log starts at %d and has %d bytes", info.Leader, i, topic, e.Offset, time.Since(e.sentAt), info.Start, size)
	}
}

// mayBeCompacted reports whether entry i is superseded, or is a tombstone that has no value left to delete.
func (l *healingLedger) mayBeCompacted(i int, found map[int]bool) bool {
	e, hasEarlierValue := l.entries[i], false
	for j, other := range l.entries {
		if j == i || other.aborted || !bytes.Equal(other.Key, e.Key) {
			continue
		}
		if other.acked && j > i || !other.acked && (found[j] && other.Offset > e.Offset || !found[j] && other.Value == nil) {
			return true
		}
		hasEarlierValue = hasEarlierValue || found[j] && other.Value != nil
	}
	return e.Value == nil && !hasEarlierValue
}
