package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeCluster, versions 0 to 2.
//
// Returns the cluster ID, and the open listeners as brokers. It needs no permission.

// The endpoint types of DescribeCluster.
const (
	endpointTypeBrokers     = 1
	endpointTypeControllers = 2
)

func (c *conn) handleDescribeCluster(_ context.Context, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	switch req.EndpointType {
	case endpointTypeBrokers, 0: // earlier releases accepted a request that leaves the type unset
	case endpointTypeControllers:
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.MismatchedEndpointType, "controllers have no Kafka listener: connect with bootstrap.servers")
		return resp
	default:
		resp.ErrorCode = errcode.UnsupportedEndpointType
		return resp
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.authorizedOperations(acl.Cluster, acl.ClusterName)
	}
	nodes := c.listener.advertisedBrokers()
	resp.ClusterID = c.listener.router.View.Cluster().String()
	resp.ControllerID = int32(c.listener.advertisedBrokerFor(nodes, c.listener.router.View.Controller()).id)
	for _, n := range nodes {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(n.id), n.host, n.port, n.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	if req.IncludeFencedBrokers {
		resp.Brokers = c.listener.appendFencedBrokers(resp.Brokers)
	}
	return resp
}

// appendFencedBrokers adds the peers whose brokers are fenced to the open listeners (KIP-1073).
func (l *Listener) appendFencedBrokers(brokers []kmsg.DescribeClusterResponseBroker) []kmsg.DescribeClusterResponseBroker {
	for _, id := range slices.Sorted(maps.Keys(l.advertisedAddrs)) {
		listed := slices.ContainsFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == int32(id) })
		if b, known := l.router.View.Broker(id); known && b.Fenced && !listed {
			addr := l.advertisedAddrs[id]
			brokers = append(brokers, kmsg.DescribeClusterResponseBroker{NodeID: int32(id), Host: addr.host, Port: addr.port, Rack: groups.NilIfEmpty(b.Rack), IsFenced: true})
		}
	}
	return brokers
}
