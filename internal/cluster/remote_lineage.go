package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/transport"
)

// This file keeps a dialled client with its cluster, as [identity.Lineage] decides.

// An otherClusterError is the result of a poll that has reached a cluster which the client does not follow.
type otherClusterError struct {
	addr         string
	reached, own partition.UUID
}

const otherClusterRemedy = "check DialConfig.Addrs and their DNS records; if the change is intended, restart the client"

func (e *otherClusterError) Error() string {
	return fmt.Sprintf("address %q leads to another cluster, %s, which has not replaced the client's cluster %s; %s", e.addr, e.reached, e.own, otherClusterRemedy)
}

// allPollsFailed reports whether the poll in flight completes a round without a response.
func (v *remoteMetadataView) allPollsFailed() bool { return v.unansweredPolls >= len(v.pollAddrs()) }

// sendPoll sends a metadata request. While some broker responds, the request is meant only for the one
// that has registered addr, so that a copy of the cluster cannot serve it. After that anyone may,
// because the cluster may have moved or been replaced.
func (v *remoteMetadataView) sendPoll(ctx context.Context, addr string, req delta.Poll, detectLoss bool) (transport.Frame, error) {
	f := protocol.MetadataPoll.RequestFrame(req)
	if _, relayed := v.link.(RelayedNode); relayed {
		return v.link.Call(ctx, transport.Addr(addr), f)
	}
	var stamp identity.Stamp
	isRegistered := slices.ContainsFunc(v.Brokers(), func(b partition.Broker) bool { return b.Addr == addr })
	if isRegistered && !v.allPollsFailed() {
		stamp.ToAddr = identity.DigestOf(addr)
	}
	send := func(ctx context.Context, b partition.Broker, f transport.Frame) (transport.Frame, error) {
		return v.caller.Call(ctx, v.link, b.Addr, &stamp, f)
	}
	if detectLoss {
		send = (&lossDetector{ctx: ctx, send: send}).call
	}
	return send(ctx, partition.Broker{Addr: addr}, f)
}

// chooseCluster returns an error unless the client follows the cluster of a view from addr.
func (v *remoteMetadataView) chooseCluster(addr string, next *delta.View) error {
	snapshot := v.snapshot.Load()
	current, image := snapshot.Head, next.Head
	if image.Cluster != current.Cluster { // the topics matter only for a choice between two clusters
		current.Topics = snapshot.topics()
		image.Topics = next.Topics()
	}
	response := identity.Response{Image: &image, FromSeed: slices.Contains(v.bootstrapAddrs, addr), AllFailed: v.allPollsFailed()}
	switch move := v.lineage.Step(time.Now(), &current, response); move {
	case identity.Stay:
	case identity.Ignore, identity.Refuse:
		v.caller.reportOtherCluster(v.link, addr, image.Cluster)
		if move == identity.Refuse && !v.refusalLogged {
			v.refusalLogged = true
			v.logger.Error("cluster unreachable, and its address leads to an unrelated one; calls fail until it returns",
				"address", addr, "cluster", current.Cluster, "reached_cluster", image.Cluster, "remedy", otherClusterRemedy)
		}
		return &otherClusterError{addr: addr, reached: image.Cluster, own: current.Cluster}
	case identity.Replace:
		v.logger.Warn("cluster replaced; the client continues with the new one", "old_cluster", current.Cluster, "cluster", image.Cluster)
	}
	v.unansweredPolls = 0
	v.refusalLogged = false
	return nil
}
