package quorum

import (
	"github.com/samsalog/samsa/log"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A disk that is full, or a process without file descriptors, refuses what a voter has to
// write. Nothing is lost by that. The voter keeps what it could not write, and tries again
// at each tick. Meanwhile it is as silent as one whose machine stands still: it sends
// nothing, because all that it would say has to be durable first, and drops what it is told.
// So the others elect another leader after an election's time.

// A batch is what raft wants to be written, and said after that.
type batch struct {
	ready raft.Ready
	rest  []*pb.Message // that may leave only then
	snap  *snapshot     // that takes the place of all entries; nil: none
}

// A stall is a batch that the disk refuses.
type stall struct {
	batch
	why   error
	ticks int  // since the disk refused it for the first time
	due   bool // to be tried again
}

// stalls keeps a batch that the disk has refused.
func (e *Engine) stalls(b batch, why error) {
	if e.stall == nil {
		e.stall = &stall{batch: b}
		e.cfg.Logger.Warn("quorum disk refused a write, tried again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "error", why)
	}
	e.stall.why, e.stall.due = why, false
}

// resume tries to write a refused batch again, if a tick has passed.
func (e *Engine) resume() (worked bool) {
	s := e.stall
	if !s.due {
		return false
	}
	if e.save(s.batch); e.err != nil || e.stall != nil {
		return false
	}
	e.cfg.Logger.Info("quorum disk accepted writes again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "ticks", s.ticks)
	if s.ticks >= 2*e.cfg.ElectionTicks {
		e.Late()
	}
	return true
}

// Late says that this voter has done nothing for twice ElectionTicks or more, because its disk
// did not answer. Another voter may lead by now. So a leader steps down unless it is the only
// voter. It does so by making up for the ticks in which it has heard of no other voter.
func (e *Engine) Late() {
	if !e.works() || e.state != Leader || e.roster.alone(e.self) {
		return
	}
	for range 2 * e.cfg.ElectionTicks { // once in ElectionTicks raft looks which voters were heard of since the last look
		if !e.fenced((*raft.RawNode).Tick) {
			return
		}
	}
	e.status = e.status.retired()
}

// Status returns what is known now. While the disk has refused to write for twice
// ElectionTicks, this voter does not lead, and does not know the leader.
func (e *Engine) Status() Status {
	if e.stall != nil && e.stall.ticks >= 2*e.cfg.ElectionTicks {
		return e.status.retired()
	}
	return e.status
}

// keep makes k durable. If the disk refuses that for now, it returns false, and the caller
// tries again when it has another reason to.
func (e *Engine) keep(k kept) bool {
	err := e.disk.keep(k)
	if log.Transient(err) {
		e.cfg.Logger.Warn("quorum state refused by the disk, tried again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "error", err)
		return false
	}
	return !e.fail(err)
}
