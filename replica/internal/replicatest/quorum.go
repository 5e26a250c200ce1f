package replicatest

import (
	"bytes"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

// quorumState is the state that a process keeps as the host of its quorum engine.
type quorumState struct {
	timerGeneration   int // incremented by each Wake call, which cancels earlier timers
	proposalCallbacks map[quorum.Token]func(error)
	proposalResults   []proposalResult
	term              log.Epoch // the term that syncControllerTerm last saw
}

type proposalResult struct {
	token quorum.Token
	err   error
}

// runQuorumEngine calls input, which passes an input to the quorum engine, and then runs the engine
// until it has no more work.
func (p *brokerProcess) runQuorumEngine(input func()) {
	if p.dead {
		return
	}
	input()
	for {
		worked, err := p.quorumEngine.Work()
		if err != nil {
			p.w.checker.checkQuorumLeader(p)
			if proof, ok := errors.AsType[*quorum.LostEntriesError](err); ok {
				err = p.dir.MarkAsOldCopy(proof.Unwrap())
			}
			p.Offline(err)
			return
		}
		if !worked || p.dead {
			break
		}
	}
	p.w.checker.checkQuorumLeader(p)
	p.w.checker.checkLearnerIsRegistered(p)
	list := p.quorum.proposalResults
	p.quorum.proposalResults = nil
	for _, d := range list {
		if done := p.quorum.proposalCallbacks[d.token]; done != nil {
			delete(p.quorum.proposalCallbacks, d.token)
			done(d.err)
		}
	}
	if st := p.quorumEngine.Status(); st.Leading != p.controller.Leading() || st.Term != p.quorum.term {
		p.w.schedule(randomDuration(p.w.rng, 0, 300*time.Microsecond), p.broker, needsRunningProcess, "elected", p.syncControllerTerm)
	}
}

func (p *brokerProcess) scheduleQuorumTicks() {
	p.w.schedule(quorumTickInterval, p.broker, needsResponsiveDisk, "tick", func() {
		if p.quorumEngine.NeedsTicks() {
			p.runQuorumEngine(p.quorumEngine.Tick)
		}
		p.scheduleQuorumTicks()
	})
}

// Send implements [quorum.Host].
func (p *brokerProcess) Send(m quorum.Message) bool {
	if p.dead {
		return false
	}
	data := m.Bytes()
	to := destination{id: m.To, addr: m.Addr, isInvitation: bytes.HasPrefix(data, invitationPrefix)}
	requestNamesLeader, responseNamesLeader := p.namesLeader(data), false
	serve := func(q *brokerProcess, respond func(any)) {
		if requestNamesLeader && q.w == p.w {
			q.invitations.heardOfLeaderAt = q.w.now
		}
		q.runQuorumEngine(func() {
			if b, err := q.quorumEngine.Step(data); err == nil {
				responseNamesLeader = q.namesLeader(b) && q.w == p.w
				respond(b)
			}
		})
	}
	call := p.w.newCall(p.broker, to, "quorum", func(v any, err error) {
		b, _ := v.([]byte)
		if err == nil && responseNamesLeader {
			p.invitations.heardOfLeaderAt = p.w.now
		}
		if to.isInvitation {
			p.onInvitationResponse(m.To, b)
		} else if err == nil && len(b) == 3 && b[2] == 0 {
			return // a plain "accepted" ack, which the engine does not need
		}
		p.w.schedule(0, p.broker, needsResponsiveDisk, "answered", func() {
			p.runQuorumEngine(func() { p.quorumEngine.Answered(m, b, err) })
		})
	})
	call.requestBytes = len(data)
	call.start(needsResponsiveDisk, requestTimeout, serve)
	return true
}

// Decided implements [quorum.Host].
func (p *brokerProcess) Decided(token quorum.Token, _ log.Offset, err error) {
	p.quorum.proposalResults = append(p.quorum.proposalResults, proposalResult{token, err})
}

// Wake implements [quorum.Host].
func (p *brokerProcess) Wake(after time.Duration) {
	p.quorum.timerGeneration++
	seq := p.quorum.timerGeneration
	if after < 0 {
		return
	}
	p.w.schedule(after, p.broker, needsResponsiveDisk, "wake", func() {
		if seq == p.quorum.timerGeneration {
			p.runQuorumEngine(p.quorumEngine.Wake)
		}
	})
}

// Propose implements [control.Host].
func (p *brokerProcess) Propose(term log.Epoch, data []byte) {
	p.lastProposalAt = p.w.now
	dropped := func() { p.stepController(control.Dropped{Term: term}) }
	p.w.schedule(randomDuration(p.w.rng, 0, 200*time.Microsecond), p.broker, needsResponsiveDisk, "propose", func() {
		p.runQuorumEngine(func() {
			token, err := p.quorumEngine.Propose(term, data)
			if err != nil {
				p.w.schedule(0, p.broker, needsRunningProcess, "dropped", dropped)
				return
			}
			p.quorum.proposalCallbacks[token] = func(err error) {
				if err != nil && !errors.Is(err, quorum.ErrOutcomeUnknown) {
					dropped()
				}
			}
		})
	})
}
