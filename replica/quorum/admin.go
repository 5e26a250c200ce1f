package quorum

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// ChangeVoters adds or removes a voter, and returns the index of the committed change. A broker
// that is not the leader forwards the request to the leader. An added broker becomes a voter later,
// once it has caught up: see Status.Voters.
//
// The errors are those of [Engine.ChangeVoters]. If the error matches [ErrOutcomeUnknown], the
// change may or may not take effect.
func (q *Quorum) ChangeVoters(ctx context.Context, c Change) (log.Offset, error) {
	s := q.Status()
	if s.Leader == partition.NoBroker || s.Leader == q.cfg.Self {
		return q.changeVotersLocally(ctx, c)
	}
	response, err := q.peers.Call(ctx, s.LeaderAddr, encodeVoterChangeRequest(s.Cluster, c))
	out, err := decodeResponse(kindVoterChangeResponse, response, err, decodeVoterChangeResponse)
	if err != nil {
		return 0, &outcomeUnknownError{err}
	}
	return out.index, out.err
}

// changeVotersLocally is like ChangeVoters, but does not forward the request.
func (q *Quorum) changeVotersLocally(ctx context.Context, c Change) (log.Offset, error) {
	change := func(e *Engine) (Token, error) { return e.ChangeVoters(c) }
	index, err := q.runRequest(ctx, q.requests, change)
	if !errors.Is(err, ErrNoChange) {
		return index, err
	}
	// A deposed leader may have missed a change, so check again with its leadership confirmed.
	if err := q.ReadBarrier(ctx); err != nil {
		return 0, err
	}
	return q.runRequest(ctx, q.requests, change)
}

// Transfer transfers leadership to the given voter, or to the most up-to-date active voter if to is
// NoBroker. It returns once this voter is no longer the leader. If ctx is done first, the transfer
// may still complete.
func (q *Quorum) Transfer(ctx context.Context, to partition.BrokerID) error {
	if _, err := q.runRequest(ctx, q.requests, func(e *Engine) (Token, error) { return 0, e.Transfer(to) }); err != nil {
		return err
	}
	for {
		s, changed := q.Watch()
		if s.Role != Leader {
			return nil
		}
		select {
		case <-changed:
		case <-q.stopped:
			return ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// StepAside tries to transfer leadership to another voter, waiting at most one election timeout. It
// does nothing if this voter is not the leader. Call it before shutting down, so that the other
// voters do not have to wait for an election timeout.
func (q *Quorum) StepAside(ctx context.Context) {
	if q.Status().Role != Leader {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.cfg.ElectionTicks)*q.cfg.Tick)
	defer cancel()
	if err := q.Transfer(ctx, partition.NoBroker); err != nil {
		q.cfg.Logger.Info("controller role not handed over", "broker", q.cfg.Self, "error", err)
	}
}

// ReadBarrier returns once a majority has confirmed that this voter is the leader, and it has
// applied every entry that was reported as committed before the call. See [Engine.ReadBarrier].
func (q *Quorum) ReadBarrier(ctx context.Context) error {
	_, err := q.runRequest(ctx, q.requests, (*Engine).ReadBarrier)
	return err
}

// handleVoterChangeRequest serves a ChangeVoters call that another broker has forwarded.
func (q *Quorum) handleVoterChangeRequest(ctx context.Context, body []byte) ([]byte, error) {
	cluster, c, err := decodeVoterChangeRequest(body)
	if err != nil {
		return nil, err
	}
	if s := q.Status(); !s.hasCluster() || s.Cluster != cluster {
		return encodeAck(ackRejected), nil
	}
	index, err := q.changeVotersLocally(ctx, c)
	return encodeVoterChangeResponse(engineRequestResult{index, err}), nil
}

func encodeVoterChangeRequest(cluster partition.UUID, c Change) []byte {
	w := newEnvelope(kindVoterChangeRequest)
	w.ID(cluster)
	encodeMember(w, c.Add)
	w.Int32(int32(c.Remove))
	return w.Bytes()
}

func decodeVoterChangeRequest(body []byte) (partition.UUID, Change, error) {
	r := wire.NewReader(body)
	cluster := partition.UUID(r.ID())
	c := Change{Add: decodeMember(r), Remove: partition.BrokerID(r.Int32())}
	if err := r.Rest(nil); err != nil {
		return cluster, c, malformedError(err)
	}
	return cluster, c, nil
}

// voterChangeErrorsByCode lists the errors that a change response can identify. An error's position
// is its code on the wire. Any other error is reported as an unknown outcome.
var voterChangeErrorsByCode = []error{nil, ErrNotLeader, ErrBusy, ErrBadChange, ErrDropped, ErrClosed, ErrNoChange}

func encodeVoterChangeResponse(result engineRequestResult) []byte {
	code, text := uint8(len(voterChangeErrorsByCode)), ""
	for i, known := range voterChangeErrorsByCode {
		if errors.Is(result.err, known) && !errors.Is(result.err, ErrOutcomeUnknown) {
			code = uint8(i)
		}
	}
	if result.err != nil {
		text = result.err.Error()
	}
	w := newEnvelope(kindVoterChangeResponse)
	w.Uint8(code)
	w.Int64(int64(result.index))
	w.String(text[:min(len(text), maxAddrLen)])
	return w.Bytes()
}

func decodeVoterChangeResponse(body []byte) (engineRequestResult, error) {
	r := wire.NewReader(body)
	code, index, text := r.Uint8(), log.Offset(r.Int64()), r.String(maxAddrLen)
	if err := r.Rest(nil); err != nil || index < 0 {
		return engineRequestResult{}, malformedError(err)
	}
	switch {
	case code == 0:
		return engineRequestResult{index: index}, nil
	case int(code) >= len(voterChangeErrorsByCode):
		return engineRequestResult{err: &outcomeUnknownError{errors.New(text)}}, nil
	case text == voterChangeErrorsByCode[code].Error():
		return engineRequestResult{err: voterChangeErrorsByCode[code]}, nil
	}
	return engineRequestResult{err: fmt.Errorf("%w: the leader says %q", voterChangeErrorsByCode[code], text)}, nil
}
