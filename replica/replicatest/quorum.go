package replicatest

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

// quorumState is the state that a process keeps as the host of its quorum engine.
type quorumState struct {
	timerSeq  int // incremented by each Wake call, which cancels earlier timers
	callbacks map[quorum.Token]func(error)
	results   []proposalResult
	term      log.Epoch // the term that syncControllerTerm last saw
}

type proposalResult struct {
	token quorum.Token
	err   error
}

// driveQuorum calls input, which passes an input to the quorum engine, and then runs the engine
// until it has no more work.
func (p *process) driveQuorum(input func()) {
	if p.dead {
		return
	}
	input()
	for {
		worked, err := p.engine.Work()
		if err != nil {
			p.w.observer.checkQuorumLeader(p)
			if proof, ok := errors.AsType[*quorum.LostEntriesError](err); ok {
				err = p.dir.MarkOld(proof.Unwrap())
			}
			p.Offline(err)
			return
		}
		if !worked || p.dead {
			break
		}
	}
	p.w.observer.checkQuorumLeader(p)
	list := p.quorum.results
	p.quorum.results = nil
	for _, d := range list {
		if done := p.quorum.callbacks[d.token]; done != nil {
			delete(p.quorum.callbacks, d.token)
			done(d.err)
		}
	}
	if st := p.engine.Status(); st.Leading != p.controller.Leading() || st.Term != p.quorum.term {
		p.w.schedule(randomDuration(p.w.rng, 0, 300*time.Microsecond), p.b, needsProcess, "elected", p.syncControllerTerm)
	}
}

func (p *process) scheduleQuorumTicks() {
	p.w.schedule(tickInterval, p.b, needsDisk, "tick", func() {
		if p.engine.NeedsTicks() {
			p.driveQuorum(p.engine.Tick)
		}
		p.scheduleQuorumTicks()
	})
}

// Send implements [quorum.Host].
func (p *process) Send(m quorum.Message) bool {
	if p.dead {
		return false
	}
	data := m.Bytes()
	p.w.call(p.b, m.To, "quorum", needsDisk, requestTimeout, func(q *process, respond func(any)) {
		q.driveQuorum(func() {
			if b, err := q.engine.Step(data); err == nil {
				respond(b)
			}
		})
	}, func(v any, err error) {
		b, _ := v.([]byte)
		if err == nil && len(b) == 3 && b[2] == 0 {
			return // a plain "accepted" ack, which the engine does not need
		}
		p.w.schedule(0, p.b, needsDisk, "answered", func() {
			p.driveQuorum(func() { p.engine.Answered(m, b, err) })
		})
	})
	return true
}

// Decided implements [quorum.Host].
func (p *process) Decided(token quorum.Token, _ log.Offset, err error) {
	p.quorum.results = append(p.quorum.results, proposalResult{token, err})
}

// Wake implements [quorum.Host].
func (p *process) Wake(after time.Duration) {
	p.quorum.timerSeq++
	seq := p.quorum.timerSeq
	if after < 0 {
		return
	}
	p.w.schedule(after, p.b, needsDisk, "wake", func() {
		if seq == p.quorum.timerSeq {
			p.driveQuorum(p.engine.Wake)
		}
	})
}

// Propose implements [control.Host].
func (p *process) Propose(term log.Epoch, data []byte) {
	dropped := func() { p.stepController(control.Dropped{Term: term}) }
	p.w.schedule(randomDuration(p.w.rng, 0, 200*time.Microsecond), p.b, needsDisk, "propose", func() {
		p.driveQuorum(func() {
			token, err := p.engine.Propose(term, data)
			if err != nil {
				p.w.schedule(0, p.b, needsProcess, "dropped", dropped)
				return
			}
			p.quorum.callbacks[token] = func(err error) {
				if err != nil && !errors.Is(err, quorum.ErrOutcomeUnknown) {
					dropped()
				}
			}
		})
	})
}
