package processes

import (
	"cmp"
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

const (
	defaultSenders = 4
	maxSenders     = 16 // enough for their batches to share requests
)

// A workload runs several senders, each of which produces numbered records synchronously to topic
// "t", and a consumer group that verifies them.
type workload struct {
	*cluster
	stop               chan struct{}
	senderCount        int    // zero means defaultSenders
	padding            []byte // appended to each record's value
	senders, consumer  sync.WaitGroup
	acked              atomic.Int64
	maxAckGap, lastAck atomic.Int64 // in nanoseconds: longest time between acknowledgements; time of the latest one

	mu            sync.Mutex
	ackedBySender [maxSenders]int            // number of acknowledged records per sender
	received      [maxSenders][]samsa.Offset // offsets of the consumed records, by sender and sequence number
	redelivered   int                        // number of records that the group received more than once
}

func (w *workload) startClients(ctx context.Context) {
	w.lastAck.Store(time.Now().UnixNano())
	producer, err := w.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(w, err)
	w.senderCount = cmp.Or(w.senderCount, defaultSenders)
	for s := range w.senderCount {
		w.senders.Go(func() { w.runSender(ctx, producer, s) })
	}
	consumer, err := w.client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
	require.NoError(w, err)
	w.consumer.Go(func() {
		for rec, err := range consumer.Records(ctx) {
			if err != nil {
				w.Errorf("consumer: %v", err)
				return
			}
			w.checkReceived(int(rec.Value[0]), int(binary.BigEndian.Uint32(rec.Value[1:])), rec.Offset)
		}
	})
}

// awaitProgress waits until more than 25 further records per sender have been acknowledged.
func (w *workload) awaitProgress() {
	before := w.acked.Load()
	w.await("records", func() bool { return w.acked.Load() > before+int64(25*w.senderCount) })
}

// stopAndVerify stops the senders, waits until the group has received every acknowledged record, and then
// calls cancel to stop the consumer.
func (w *workload) stopAndVerify(cancel func()) {
	close(w.stop)
	w.senders.Wait()
	w.await("the group", w.allReceived)
	cancel()
	w.consumer.Wait()
}

func (w *workload) runSender(ctx context.Context, producer *samsa.Producer, sender int) {
	for n := 0; ; n++ {
		select {
		case <-w.stop:
			return
		case <-time.After(time.Millisecond):
		}
		value := binary.BigEndian.AppendUint32([]byte{byte(sender)}, uint32(n))
		if _, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: value[:1], Value: append(value, w.padding...)}); err != nil {
			w.Errorf("sender %d, record %d: %v", sender, n, err)
			return
		}
		now := time.Now().UnixNano()
		gap := now - w.lastAck.Swap(now)
		for longest := w.maxAckGap.Load(); gap > longest && !w.maxAckGap.CompareAndSwap(longest, gap); longest = w.maxAckGap.Load() {
		}
		w.acked.Add(1)
		w.mu.Lock()
		w.ackedBySender[sender] = n + 1
		w.mu.Unlock()
	}
}

// checkReceived verifies that a sender's nth record arrived in order and is stored at only one
// offset. Redelivery is allowed, because it can happen when the group's coordinator is unavailable
// for too long.
func (w *workload) checkReceived(sender, n int, offset samsa.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch all := w.received[sender]; {
	case n > len(all):
		w.Errorf("sender %d: received record %d before record %d", sender, n, len(all))
	case n == len(all):
		w.received[sender] = append(all, offset)
	case all[n] == offset:
		w.redelivered++
	default:
		w.Errorf("sender %d: record %d is stored at both offsets %d and %d", sender, n, all[n], offset)
	}
}

// allReceived reports whether the group has received every acknowledged record.
func (w *workload) allReceived() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s, sent := range w.ackedBySender {
		if len(w.received[s]) < sent {
			return false
		}
	}
	return true
}
