package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// operate answers the requests of operators.
func (c *conn) operate(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.ElectLeadersRequest:
		return c.electLeaders(ctx, r)
	case *kmsg.AlterPartitionAssignmentsRequest:
		return c.reassign(ctx, r)
	case *kmsg.ListPartitionReassignmentsRequest:
		return c.listReassignments(ctx, r)
	case *kmsg.AlterReplicaLogDirsRequest:
		return c.chooseDirs(ctx, r)
	case *kmsg.CreateACLsRequest:
		return createACLs(r)
	case *kmsg.DeleteACLsRequest:
		return deleteACLs(r)
	case *kmsg.DescribeClientQuotasRequest:
		return c.describeQuotas()
	case *kmsg.AlterClientQuotasRequest:
		return c.alterQuotas(r)
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		return c.describePasswords(r)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return c.alterPasswords(r)
	}
	panic(fmt.Sprintf("kafka: request %T is offered and not handled", req))
}
