package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// HandleRead answers a reader of committed records. It returns soon after ctx has
// ended.
func (n *Node) HandleRead(ctx context.Context, req partition.ReadRequest) (partition.ReadResponse, [][]byte) {
	s := n.serve(replica.Serving{Budget: int(req.MaxBytes), Least: int(req.MinBytes)}, len(req.Partitions))
	defer n.release(s)
	for i := range req.Partitions {
		s.Parts[i] = n.admit(ctx, &req.Partitions[i])
	}
	data := s.wait(ctx, time.Duration(req.MaxWaitMs)*time.Millisecond, nil)
	resp := partition.ReadResponse{Partitions: make([]partition.ReadAnswer, len(s.Parts))}
	for i := range s.Parts {
		if len(data[i]) > 0 {
			n.workers.counts.sent(s.Parts[i].Copy.Topic.Name, len(data[i]))
		}
		a := s.Parts[i].Answer
		epoch, leader := n.leaderOf(req.Partitions[i].ID)
		resp.Partitions[i] = partition.ReadAnswer{
			Code: a.Code, HighWatermark: a.HighWatermark, Start: a.Start, Epoch: epoch, Leader: leader,
		}
	}
	return resp, data
}

// admit decides whether this broker may serve a reader at that offset.
func (n *Node) admit(ctx context.Context, p *partition.ReadPartition) local.Part {
	r, role, code := n.leading(ctx, p.ID, p.Epoch)
	if code != partition.OK {
		return local.Part{Served: replica.RefuseRead(p, code)}
	}
	return local.Part{Served: replica.ServeRead(p, r.View(role), role.Begin), Copy: &r.Copy, Role: role}
}

// HandleInfo answers with the offsets of a partition that this broker leads, and with
// what is wrong with its copy of it.
func (n *Node) HandleInfo(ctx context.Context, req partition.InfoRequest) partition.InfoResponse {
	r, role, code := n.leading(ctx, req.ID, log.NoEpoch)
	epoch, leader := n.leaderOf(req.ID)
	resp := partition.InfoResponse{Code: code, Epoch: epoch, Leader: leader, Damage: n.damageOf(req.ID)}
	if own := n.replica(req.ID); req.Size && own != nil {
		resp.Size, _ = own.Log.Size() // it has an error if the log is damaged or closed
	}
	if code != partition.OK {
		return resp
	}
	resp.Leader = n.self
	resp.Epoch, resp.Start, resp.HighWatermark, resp.End = role.Epoch, r.Log.FirstLive(), r.HighWatermark(), r.Log.End()
	if resp.HighWatermark < role.Begin {
		resp.Code = partition.NotAvailable
	}
	followers := make(chan []partition.FollowerAnswer, 1)
	r.do(quickOp(func() { followers <- r.followers() }))
	select {
	case resp.Followers = <-followers:
	case <-ctx.Done():
	}
	return resp
}

// HandleFindTime answers with the first committed record at or after a time.
func (n *Node) HandleFindTime(ctx context.Context, req partition.FindTimeRequest) partition.FindTimeResponse {
	r, role, code := n.leading(ctx, req.ID, log.NoEpoch)
	epoch, leader := n.leaderOf(req.ID)
	resp := partition.FindTimeResponse{Code: code, Epoch: epoch, Leader: leader}
	if code != partition.OK {
		return resp
	}
	resp.Leader, resp.Epoch, resp.Offset = n.self, role.Epoch, r.HighWatermark()
	if resp.Offset < role.Begin {
		resp.Code = partition.NotAvailable
		return resp
	}
	off, found, err := r.Log.OffsetAt(req.Time, resp.Offset)
	switch {
	case err != nil:
		resp.Code = r.ReadFault(r.Log.Start(), err)
	case found:
		resp.Found, resp.Offset = true, off
	}
	return resp
}

// followers returns how far the followers of this leader have come. The owner calls it.
func (r *Replica) followers() (list []partition.FollowerAnswer) {
	if r.Leader == nil {
		return nil
	}
	for _, f := range r.Leader.Followers() {
		list = append(list, partition.FollowerAnswer{ID: f.ID, Held: f.Ack})
	}
	return list
}

// newsPatience is how long a request waits for metadata that its sender has and
// this broker has not.
const newsPatience = 100 * time.Millisecond

// leading finds the replica of a partition that this broker leads, and its role.
// Metadata that has been applied and not yet been acted on is waited for, and for a
// moment that of which the asker knows more.
func (n *Node) leading(ctx context.Context, id partition.ID, epoch log.Epoch) (*Replica, *local.Role, partition.Code) {
	var patience <-chan time.Time
	for {
		at := n.look(id)
		var role *local.Role
		if at.r != nil {
			role = at.r.Role()
		}
		code := local.Admit(at.st, role, epoch)
		wait := at.changed
		switch code {
		case partition.OK:
			return at.r, role, code
		case partition.FencedEpoch:
			return nil, nil, code
		case partition.NotLeader:
			if at.st.SoleSuspect() && at.st.Replicas[0] == n.self && n.damageOf(id) != "" {
				return nil, nil, partition.ReplicaDamaged
			}
			wait = at.settled
		default:
		}
		if wait == nil {
			return nil, nil, code
		}
		if code != partition.NotLeader && patience == nil {
			timer := time.NewTimer(newsPatience)
			defer timer.Stop()
			patience = timer.C
		}
		select {
		case <-wait:
		case <-patience:
			return nil, nil, code
		case <-ctx.Done():
			return nil, nil, code
		case <-n.ctx.Done(): // the roles follow no metadata any more
			return nil, nil, code
		}
	}
}

// refusal is the answer to a producer that was turned away. It names the leader that this
// broker knows.
func (n *Node) refusal(id partition.ID, code partition.Code) partition.ProduceResponse {
	epoch, leader := n.leaderOf(id)
	return partition.ProduceResponse{Code: code, Epoch: epoch, Leader: leader}
}

func (n *Node) leaderOf(id partition.ID) (log.Epoch, partition.BrokerID) {
	if st, ok := n.State(id); ok {
		return st.Epoch, st.Leader
	}
	return log.NoEpoch, partition.NoBroker
}
