package node

import "github.com/samsalog/samsa/partition/acl"

// publishedACLs holds the results of [Node.ACLs].
type publishedACLs struct {
	policy   *acl.Policy
	caughtUp bool
}

// ACLs returns the policy in the latest metadata, without taking a lock. caughtUp is false until the metadata
// includes this process's registration. Until then it may be empty or arbitrarily old, so it does not prove
// that ACLs are not enforced.
func (n *Node) ACLs() (policy *acl.Policy, caughtUp bool) {
	if p := n.acls.Load(); p != nil {
		return p.policy, p.caughtUp
	}
	return nil, false
}

// publishACLs follows each change of the table. The caller must hold n.mu.
func (n *Node) publishACLs() {
	_, caughtUp := n.ACLs()
	self, registered := n.table.Broker(n.self)
	n.acls.Store(&publishedACLs{n.table.ACLs(), caughtUp || registered && self.Incarnation == n.cfg.Incarnation})
}
