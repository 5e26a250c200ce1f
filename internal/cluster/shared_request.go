package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

const (
	// maxSharedBatchBytes is the size above which a batch pays for a request of its own.
	maxSharedBatchBytes = 32 << 10

	// slowSharedRequest is the round trip from which shared requests shrink, because no part is appended
	// before the last one has arrived.
	slowSharedRequest = 500 * time.Millisecond
)

// A leaderSender holds a producer's state for the shared requests to one leader.
type leaderSender struct {
	open *sharedRequest // takes the next batch; nil if there is none. Owned by the dispatcher.

	mu   sync.Mutex
	pace pace.Pace
}

func (s *leaderSender) maxBytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pace.Bytes()
}

// recordRequest adapts the size of the next requests. A transport may also fail one for its size.
func (s *leaderSender) recordRequest(bytes int, took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || took > slowSharedRequest {
		s.pace.TimedOut()
	} else {
		s.pace.Arrived(bytes, took)
	}
}

// A sharedRequest carries batches for several partitions of one leader; see package multiproduce.
type sharedRequest struct {
	call     multiproduce.Call
	router   *Router
	sender   *leaderSender
	leader   partition.Broker
	maxBytes int
	isr      []partition.BrokerID // the largest of its partitions
}

// tryShareRequest adds a batch to the next request for the leader in st. It returns nil if the batch
// needs its own.
func (r *ProducerRouter) tryShareRequest(st partition.State, req partition.ProduceRequest, batch log.Batch, notify func()) attemptWait {
	if len(batch) > maxSharedBatchBytes {
		return nil
	}
	sender := r.senders[st.Leader]
	if sender == nil {
		sender = &leaderSender{pace: pace.New(multiproduce.MaxBytes, slowSharedRequest)}
		r.senders[st.Leader] = sender
	}
	if sender.open == nil || !sender.open.call.Fits(batch, sender.open.maxBytes) {
		leader, ok := r.View.Broker(st.Leader)
		if !ok || r.withoutSharedRequests.contains(leader.ID, leader.Epoch) {
			return nil
		}
		sender.open = &sharedRequest{router: r.Router, sender: sender, leader: leader, maxBytes: sender.maxBytes()}
		r.collected = append(r.collected, sender.open)
	}
	if len(st.ISR) > len(sender.open.isr) {
		sender.open.isr = st.ISR
	}
	return sender.open.call.Add(req, batch, notify).Wait
}

// SendRequests implements [produce.DispatchCluster].
func (r *ProducerRouter) SendRequests() {
	for _, request := range r.collected {
		request.sender.open = nil
		go func() {
			stack.Grow()
			request.call.Run(context.Background(), request)
		}()
	}
	clear(r.collected)
	r.collected = r.collected[:0]
}

// Produce implements [multiproduce.Sender].
func (s *sharedRequest) Produce(ctx context.Context, req multiproduce.Request, batches [][]byte) (multiproduce.Response, error) {
	f := protocol.ProduceMany.RequestFrame(req)
	f.Data = batches
	began := time.Now()
	resp, err := s.send(ctx, f)
	s.sender.recordRequest(batchBytes(batches), time.Since(began), err)
	if errors.Is(err, transport.ErrRefused) {
		err = fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	}
	return resp, err
}

// Await implements [multiproduce.Sender].
func (s *sharedRequest) Await(ctx context.Context, req multiproduce.AwaitRequest) (multiproduce.Response, error) {
	f := protocol.AwaitProduce.RequestFrame(req)
	f.Data = [][]byte{nil} // selects the connection of writes, so that stalled partitions cannot crowd out reads
	return s.send(ctx, f)
}

// send makes a call that no change of the metadata cancels. Each part is canceled by its own partition's.
func (s *sharedRequest) send(ctx context.Context, f transport.Frame) (multiproduce.Response, error) {
	got, err := s.router.callLeaderWithBatches(ctx, s.leader.ID, s.isr, f, func() bool { return true })
	_, isRemote := errors.AsType[*transport.RemoteError](err) // a transport may deliver ErrUnknownKind that way
	if isRemote || errors.Is(err, transport.ErrUnknownKind) {
		s.router.withoutSharedRequests.add(s.leader.ID, s.leader.Epoch)
	}
	if err != nil {
		return multiproduce.Response{}, err
	}
	return protocol.ProduceMany.DecodeResponse(got.Head)
}
