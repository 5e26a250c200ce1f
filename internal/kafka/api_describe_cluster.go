package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeCluster, versions 0 to 1.
//
// Returns the cluster ID, and the open listeners as brokers. It needs no permission.

func (c *conn) handleDescribeCluster(_ context.Context, _ *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	nodes := c.listener.advertisedBrokers()
	resp.ClusterID = c.listener.router.View.Cluster().String()
	resp.ControllerID = int32(c.listener.advertisedBrokerFor(nodes, c.listener.router.View.Controller()).id)
	for _, n := range nodes {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(n.id), n.host, n.port, n.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	return resp
}
