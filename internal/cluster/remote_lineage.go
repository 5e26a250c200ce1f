package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/delta"
	"github.com/samsalog/samsa/internal/identity"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// This file keeps a dialled client with its cluster, as [identity.Lineage] decides.

// seedProbeInterval is the time between the polls with which a diverted client looks for its own cluster.
const seedProbeInterval = 2 * time.Second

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
	if isRegistered && !v.allPollsFailed() && !v.lineage.Diverted() {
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
	switch v.lineage.Step(time.Now(), &current, response) {
	case identity.Stay:
	case identity.Ignore:
		v.caller.reportOtherCluster(v.link, addr, image.Cluster)
		return fmt.Errorf("metadata of cluster %s, where %s is known", image.Cluster, current.Cluster)
	case identity.Replace:
		v.logger.Warn("cluster replaced; the client continues with the new one", "old_cluster", current.Cluster, "cluster", image.Cluster)
	case identity.Divert:
		v.logger.Error("cluster unreachable, and its address leads to an unrelated one; the client uses that until its own returns",
			"address", addr, "old_cluster", current.Cluster, "cluster", image.Cluster,
			"remedy", "check DialConfig.Addrs and their DNS records; if the change is intended, restart the client")
	case identity.Return:
		v.logger.Warn("cluster reachable again; the client returns to it", "address", addr, "old_cluster", current.Cluster, "cluster", image.Cluster)
	}
	v.unansweredPolls = 0
	return nil
}

// probeSeed polls the next seed from time to time, while the client follows a foreign cluster.
func (v *remoteMetadataView) probeSeed(ctx context.Context) {
	if !v.lineage.Diverted() || time.Now().Before(v.nextSeedProbe) {
		return
	}
	seed := v.bootstrapAddrs[v.seedProbes%len(v.bootstrapAddrs)]
	v.seedProbes++
	transport.Redial(v.link, transport.Addr(seed)) // an open connection would keep leading to the foreign cluster
	_ = v.pollMetadata(ctx, seed, 0)
	v.nextSeedProbe = time.Now().Add(seedProbeInterval)
}
