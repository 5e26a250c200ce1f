package kafka

import (
	"github.com/samsalog/samsa"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An operationMapping lists the ACL operations of Kafka that each of Samsa's operations permits on one
// kind of resource. anyClient stands for requests that need no permission.
type operationMapping map[samsa.Operation][]kmsg.ACLOperation

const anyClient samsa.Operation = ""

var (
	topicOperations = operationMapping{
		samsa.OpRead:     {kmsg.ACLOperationRead},
		samsa.OpWrite:    {kmsg.ACLOperationWrite},
		samsa.OpCreate:   {kmsg.ACLOperationCreate},
		samsa.OpDelete:   {kmsg.ACLOperationDelete},
		samsa.OpAlter:    {kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs},
		samsa.OpDescribe: {kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs},
	}
	clusterOperations = operationMapping{
		anyClient:       {kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationIdempotentWrite},
		samsa.OpCreate:  {kmsg.ACLOperationCreate},
		samsa.OpOperate: {kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationClusterAction},
	}
)

// authorizedOperations returns the bit set of the ACL operations that the client may perform on a
// topic, a group or, if both are empty, the cluster.
func (c *conn) authorizedOperations(mapping operationMapping, topic, group string) (bits int32) {
	for op, aclOperations := range mapping {
		if op == anyClient || c.isAuthorized(op, topic, group) {
			for _, aclOperation := range aclOperations {
				bits |= 1 << aclOperation
			}
		}
	}
	return bits
}
