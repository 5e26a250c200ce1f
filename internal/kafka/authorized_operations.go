package kafka

import "github.com/samsalog/samsa/partition/acl"

// supportedOperations lists the operations that Kafka reports for each type of resource (KIP-430).
var supportedOperations = map[acl.ResourceType][]acl.Operation{
	acl.Topic:   {acl.Read, acl.Write, acl.Create, acl.Delete, acl.Alter, acl.Describe, acl.DescribeConfigs, acl.AlterConfigs},
	acl.Group:   {acl.Read, acl.Delete, acl.Describe, acl.DescribeConfigs, acl.AlterConfigs},
	acl.Cluster: {acl.Create, acl.Alter, acl.Describe, acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs, acl.IdempotentWrite},
}

// authorizedOperations returns the bit set of the operations that the client may perform on a resource.
// It is empty without the ACL to describe the resource.
func (c *conn) authorizedOperations(kind acl.ResourceType, name string) (bits int32) {
	resource := acl.Resource{Type: kind, Name: name}
	if !c.aclAllows(permission{acl.Describe, resource}) {
		return 0
	}
	for _, op := range supportedOperations[kind] {
		if c.hasPermission(permission{op, resource}) {
			bits |= 1 << op
		}
	}
	return bits
}
