package cluster

import (
	"context"

	"github.com/samsalog/samsa/partition/acl"
)

// StoredPolicy is [ACLClient.Policy] for a broker's own client that must not wait. Unless current is true, the
// policy may be arbitrarily old.
//
// One rule holds for both ports, the page and the probes. Metadata and a broker's status are shown under the
// policy in that same metadata, however old, so that a cluster without a quorum can be diagnosed. Records,
// groups, transactions and all changes need a policy that has been current.
func (ac ACLClient) StoredPolicy() (policy *acl.Policy, current bool) {
	if ac.router.LocalACLs != nil {
		return ac.router.LocalACLs()
	}
	return nil, false
}

// MetadataPolicy is [ACLClient.StoredPolicy] for any client. It needs no controller.
func (ac ACLClient) MetadataPolicy(ctx context.Context) (*acl.Policy, error) {
	if ac.router.LocalACLs == nil && !ac.router.View.Image().ACLsEnforced {
		return nil, nil
	}
	policy, _, err := ac.Cached(ctx)
	return policy, err
}
