package remote

import (
	"context"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncMetadata refreshes the metadata. Of the permissions that a request may require, it checks
// only Describe on the cluster, without which Kafka silently leaves groups out of its listings.
func (l *clusterConn) syncMetadata(ctx context.Context, r protocol.SyncRequest) (partition.ChangeResponse, error) {
	if r.Operation == acl.Describe && r.Resource == acl.ClusterResource {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		resp, err := req.RequestWith(ctx, l.client)
		switch {
		case err != nil:
			return partition.ChangeResponse{}, err
		case resp.ErrorCode != 0:
			return partition.ChangeResponse{Code: toSamsaErrorCode(resp.ErrorCode), Text: errorText(resp.ErrorCode, resp.ErrorMessage)}, nil
		case resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) == 0:
			return partition.ChangeResponse{Code: partition.Denied, Text: "the Kafka user lacks the permission Describe on the cluster"}, nil
		}
	}
	return l.metadata.adminChangeResponse(l.metadata.refresh(ctx))
}
