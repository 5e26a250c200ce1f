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

type voterChangeRequest struct {
	cluster partition.UUID
	change  Change
}

func layOutVoterChangeRequest(m *voterChangeRequest, c *wire.Codec) {
	c.ID(&m.cluster)
	layOutMember(&m.change.Add, c)
	c.Int32(&m.change.Remove)
}

func encodeVoterChangeRequest(cluster partition.UUID, c Change) []byte {
	return encodeMessage(kindVoterChangeRequest, voterChangeRequest{cluster, c}, layOutVoterChangeRequest)
}

func decodeVoterChangeRequest(body []byte) (partition.UUID, Change, error) {
	m, err := decodeMessage(body, layOutVoterChangeRequest)
	return m.cluster, m.change, err
}

// voterChangeErrorsByCode lists the errors that a change response can identify. An error's position
// is its code on the wire. Any other error is reported as an unknown outcome.
var voterChangeErrorsByCode = []error{nil, ErrNotLeader, ErrBusy, ErrBadChange, ErrDropped, ErrClosed, ErrNoChange}

type voterChangeResponse struct {
	code  uint8 // see voterChangeErrorsByCode
	index log.Offset
	text  string
}

func layOutVoterChangeResponse(m *voterChangeResponse, c *wire.Codec) {
	c.Uint8(&m.code)
	c.Int64(&m.index)
	c.Check(m.index >= 0, "index")
	c.Text(&m.text, maxAddrLen)
}

func encodeVoterChangeResponse(result engineRequestResult) []byte {
	m := voterChangeResponse{code: uint8(len(voterChangeErrorsByCode)), index: result.index}
	for i, known := range voterChangeErrorsByCode {
		if errors.Is(result.err, known) && !errors.Is(result.err, ErrOutcomeUnknown) {
			m.code = uint8(i)
		}
	}
	if result.err != nil {
		m.text = result.err.Error()
	}
	return encodeMessage(kindVoterChangeResponse, m, layOutVoterChangeResponse)
}

func decodeVoterChangeResponse(body []byte) (engineRequestResult, error) {
	m, err := decodeMessage(body, layOutVoterChangeResponse)
	switch {
	case err != nil:
		return engineRequestResult{}, err
	case m.code == 0:
		return engineRequestResult{index: m.index}, nil
	case int(m.code) >= len(voterChangeErrorsByCode):
		return engineRequestResult{err: &outcomeUnknownError{errors.New(m.text)}}, nil
	case m.text == voterChangeErrorsByCode[m.code].Error():
		return engineRequestResult{err: voterChangeErrorsByCode[m.code]}, nil
	}
	return engineRequestResult{err: fmt.Errorf("%w: the leader says %q", voterChangeErrorsByCode[m.code], m.text)}, nil
}
