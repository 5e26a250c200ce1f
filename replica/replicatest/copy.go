package replicatest

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
)

// A copyOf is a process's copy of one partition. It is to the machines what a
// node.Replica is.
type copyOf struct {
	local.Copy
	p      *process
	mirror *mirror

	fetcher  *fetcher
	followed *replica.ScheduledReplica[*copyOf]

	trimming bool
	resets   bool // its log is about to begin again

	heard   log.Epoch                                  // the one in which it learned its high watermark; NoEpoch: none
	led     log.Offset                                 // the highest high watermark of the present leader epoch
	newest  map[partition.BrokerID]replica.FetchNumber // of the fetches that it has been told of, likewise
	peers   []replica.Peer                             // of the newest metadata that its role has been told of
	touched bool                                       // to be looked at by the observer
}

func newCopy(p *process, f datadir.Found) *copyOf {
	c := &copyOf{p: p, mirror: p.b.mirrors[f.ID], heard: log.NoEpoch}
	c.Init(local.Config{Self: p.id, Lag: lag, Unfetched: lag / 3, Dir: p.dir, Eager: p.b.volatile()}, host{c}, f)
	return c
}

func (c *copyOf) now() time.Time { return c.p.w.clock() }

// step hands the machine of the present role one input, carries out its orders, and answers the
// callers that have what they wait for.
func (c *copyOf) step(in replica.Input) {
	if !c.p.dead && !c.Lost.Load() {
		c.p.w.watch.touch(c)
		c.learns(in, c.Step(c.now(), in))
	}
	c.settle()
}

// learns notes in which epoch the copy has learned its high watermark: that of a follower
// is of another's before also when it has been lowered with a cut.
func (c *copyOf) learns(in replica.Input, out replica.Output) {
	a, answered := in.(replica.Answered)
	if out.Moved && (c.Leader != nil || answered && a.Answer.Code == partition.OK && !a.Answer.Diverging) {
		c.heard = c.State.Epoch
	}
}

// settle answers the callers that have what they wait for. It follows each op.
func (c *copyOf) settle() {
	if c.p.dead {
		return
	}
	c.AnswerProducers()
	c.WakeDelayed()
}
