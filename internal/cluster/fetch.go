package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// Read implements [consume.Cluster]. The adapter for Apache Kafka has no fetch sessions. There,
// Read falls back to a plain fetch, whose response opens no session.
func (r *Router) Read(ctx context.Context, from partition.BrokerID, req partition.SessionRequest) (partition.SessionResponse, [][]byte, error) {
	if req.Session == 0 && req.Epoch == partition.NoSession {
		return r.readWithoutSession(ctx, from, req)
	}
	b, _ := r.View.Broker(from)
	if !r.withoutFetchSessions.contains(from, b.Epoch) {
		resp, data, err := r.readSession(ctx, from, req)
		if !errors.Is(err, transport.ErrUnknownKind) {
			return resp, data, err
		}
		r.withoutFetchSessions.add(from, b.Epoch)
	}
	if req.Epoch > 0 {
		return partition.SessionResponse{Lost: true}, nil, nil
	}
	return r.readWithoutSession(ctx, from, req)
}

// EndSession implements [consume.Cluster]. It closes a fetch session in the background. Otherwise
// the broker would keep the session's state for two minutes.
func (r *Router) EndSession(at partition.BrokerID, session int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	r.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		defer cancel()
		_, _, _ = r.readSession(ctx, at, partition.SessionRequest{Session: session, Epoch: partition.NoSession})
	})
}

// readSession sends one request of a fetch session. The call is cancelled if the broker is fenced.
// The consumer itself cancels it if the broker no longer leads any of its partitions.
func (r *Router) readSession(ctx context.Context, from partition.BrokerID, req partition.SessionRequest) (partition.SessionResponse, [][]byte, error) {
	resp, data, err := invokeForData(ctx, r, protocol.ReadSession, from, req, func() bool {
		b, ok := r.View.Broker(from)
		return ok && !b.Fenced
	})
	if err == nil && len(data) != len(resp.Partitions) {
		err = fmt.Errorf("samsa: broker %d answered %d partitions with the records of %d", from, len(resp.Partitions), len(data))
	}
	return resp, data, err
}

// readWithoutSession sends req, which must name all its partitions, as a plain fetch. The call is
// cancelled if the leader of any of them changes.
func (r *Router) readWithoutSession(ctx context.Context, from partition.BrokerID, req partition.SessionRequest) (partition.SessionResponse, [][]byte, error) {
	resp, data, err := r.Fetch(ctx, from, partition.ReadRequest{
		MaxWaitMs: req.MaxWaitMs, MinBytes: 1, MaxBytes: req.MaxBytes, Partitions: req.Partitions, Uncommitted: req.Uncommitted,
	})
	if err != nil {
		return partition.SessionResponse{}, nil, err
	}
	all := partition.SessionResponse{Partitions: make([]partition.SessionAnswer, len(resp.Partitions))}
	for i, a := range resp.Partitions {
		all.Partitions[i] = partition.SessionAnswer{ID: req.Partitions[i].ID, ReadAnswer: a}
	}
	return all, data, nil
}

// Fetch reads from partitions that one broker leads, without a fetch session. data holds the
// batches of each partition, in request order. The call is cancelled if the leader of any of the
// partitions changes.
func (r *Router) Fetch(ctx context.Context, from partition.BrokerID, req partition.ReadRequest) (resp partition.ReadResponse, data [][]byte, err error) {
	resp, data, err = invokeForData(ctx, r, protocol.Read, from, req, func() bool {
		for i := range req.Partitions {
			if st, ok := r.routingState(req.Partitions[i].ID); !ok || st.Leader != from {
				return false
			}
		}
		return true
	})
	if err == nil && (len(resp.Partitions) != len(req.Partitions) || len(data) != len(req.Partitions)) {
		err = fmt.Errorf("samsa: broker %d answered %d partitions with %d", from, len(req.Partitions), len(resp.Partitions))
	}
	return resp, data, err
}

// Topics implements [consume.Cluster].
func (r *Router) Topics(names []string) ([]consume.Topic, <-chan struct{}) {
	_, changed := r.View.Changed()
	all := make([]consume.Topic, 0, len(names))
	for _, name := range names {
		t, _ := r.View.Topic(name)
		all = append(all, consume.Topic{Name: name, ID: t.ID, Partitions: len(t.Partitions)})
	}
	return all, changed
}

// Leaders implements [consume.Cluster].
func (r *Router) Leaders(ids []partition.ID) ([]consume.Leader, <-chan struct{}) {
	_, changed := r.View.Changed()
	all := make([]consume.Leader, len(ids))
	for i, id := range ids {
		if st, ok := r.routingState(id); ok {
			all[i] = consume.Leader{Broker: st.Leader, Epoch: st.Epoch}
		}
	}
	return all, changed
}
