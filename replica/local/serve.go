package local

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A Request is a fetch of a follower, or a read, that is being answered. The broker around it waits.
type Request struct {
	replica.Serving
	Parts []Part
	Data  [][]byte // what was gathered, by part; the asker keeps it
}

// A Part is one partition of a request.
type Part struct {
	replica.Served
	Copy   *Copy // nil: there is none
	Role   *Role // in which it was admitted
	parked *Parked
	entry  Parked // for parked to point at
}

// Judge has a leader judge its part of a fetch. The copy's owner calls it. Judge returns the role of
// that moment, and the verdict. The verdict is nil if there is none.
func (c *Copy) Judge(now time.Time, from partition.BrokerID, n replica.FetchNumber, asked *replica.FetchPartition, s *replica.Served) (*Role, *replica.FetchVerdict) {
	role := c.Role()
	s.Answer.Code = partition.NotLeader
	if c.Lost.Load() || c.State == nil {
		return role, nil
	}
	if c.Leader == nil {
		s.Answer = replica.NotLeading(c.State.Epoch, *asked)
		return role, nil
	}
	e, end, known := c.Log.EndOf(asked.LastEpoch)
	v := c.Step(now, replica.Fetched{
		From: from, BrokerEpoch: n.Broker, Sequence: n.Sequence, Partition: *asked,
		LogEpoch: e, LogEnd: end, Known: known, LogStart: c.Log.Start(),
	}).Fetch
	if v == nil {
		return role, nil
	}
	s.Judge(v)
	if asked.MaxBytes != 0 && (v.Read || v.Diverging) {
		c.Overtake(from, n)
	}
	return role, v
}

// Gather reads what the asker may have, and reports whether that is to be told now.
// again says that the partitions were looked at some time ago.
func (q *Request) Gather(again bool) bool {
	if q.Data == nil {
		q.Data = make([][]byte, len(q.Parts))
	}
	q.Begin()
	for i := range q.Parts {
		p := &q.Parts[i]
		q.Data[i] = nil
		if again && p.Copy != nil {
			q.Refresh(&p.Served, p.Copy.View(p.Role))
		}
		upTo, limit, ok := q.Next(&p.Served)
		if !ok {
			continue
		}
		b, err := p.Copy.Log.Read(p.From, upTo, limit)
		if err != nil {
			q.Fail(&p.Served, p.fault(err))
		} else if q.Take(&p.Served, len(b), p.leads(), p.Copy.Log.RemovedBelow()) {
			q.Data[i] = b
		}
		switch {
		case q.Follower == partition.NoBroker:
		case p.Answer.Code == partition.OK:
			p.Copy.reportArrivals(&p.Answer, p.From, b)
		default: // the follower may reset its log to Start, which must then be a batch boundary
			p.Answer.Start = min(p.Copy.Log.Start(), p.Answer.HighWatermark)
		}
	}
	return q.Enough()
}

// leads reports whether the copy is still in the role in which it was asked.
func (p *Part) leads() bool { return p.Copy.Role() == p.Role }

func (p *Part) fault(err error) partition.Code {
	if !p.leads() {
		return partition.NotLeader
	}
	return p.Copy.ReadFault(p.From, err)
}

// ReadFault notes that a read has failed, and returns what the asker is told. While another replica
// may take over, it asks again there.
func (c *Copy) ReadFault(from log.Offset, err error) partition.Code {
	c.host.Unread(from, err)
	if !log.Unreadable(err) {
		return replica.ReadCode(err)
	}
	c.host.Damaged(err)
	if !c.alone.Load() {
		return partition.NotLeader
	}
	return partition.CorruptBatch // no other copy can help
}

// Park parks the request at each partition that may have something for it.
func (q *Request) Park(b Bell) {
	for i := range q.Parts {
		p := &q.Parts[i]
		at, ok := q.Parked(&p.Served)
		if !ok {
			continue
		}
		p.unpark()
		p.entry = Parked{Bell: b, Role: p.Role, Parked: at}
		p.parked = &p.entry
		p.Copy.Park(p.parked)
	}
}

// Unpark takes all entries of the request out.
func (q *Request) Unpark() {
	for i := range q.Parts {
		q.Parts[i].unpark()
	}
}

func (p *Part) unpark() {
	if p.parked != nil {
		p.Copy.Unpark(p.parked)
		p.parked = nil
	}
}

// HasNews reports whether a follower that waits must hear something within a lull.
func (q *Request) HasNews() bool {
	for i := range q.Parts {
		if q.Parts[i].News {
			return true
		}
	}
	return false
}

// Tell puts the answers into a response.
func (q *Request) Tell(resp *replica.FetchResponse) {
	for i := range q.Parts {
		resp.Partitions = append(resp.Partitions, q.Parts[i].Answer)
	}
}
