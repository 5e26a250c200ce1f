package cluster

import (
	"cmp"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

// CheckACLs is [acl.Policy.Check] with the rules that involve a second resource: Create on the cluster covers
// all topics, and Samsa's own topics are subject to [CheckSupportingTopic].
func CheckACLs(p *acl.Policy, c acl.Caller, op acl.Operation, r acl.Resource) error {
	if r.Type == acl.Topic && op == acl.Create && p.Allows(c, op, acl.ClusterResource) {
		return nil
	}
	if err := CheckSupportingTopic(p, c, op, r); err != nil {
		return err
	}
	return p.Check(c, op, r)
}

// CheckSupportingTopic keeps Samsa's own topics from bypassing the ACLs of the topics whose records they hold. The
// caller must still check op on r itself.
func CheckSupportingTopic(p *acl.Policy, c acl.Caller, op acl.Operation, r acl.Resource) error {
	switch {
	case !p.Enforced() || r.Type != acl.Topic:
		return nil
	case op == acl.Read:
		return cmp.Or(CheckCopies(p, c, r.Name), checkDeliveryTarget(p, c, op, r))
	case op == acl.Write:
		return checkDeliveryTarget(p, c, op, r)
	}
	return nil
}

// CheckCopies applies [acl.Policy.CheckCopies] if a topic has dead letters, retries, requeued records or an inbox.
func CheckCopies(p *acl.Policy, c acl.Caller, topic string) error {
	stem, ok := topics.CopiesStem(topic)
	if !ok {
		return nil
	}
	return p.CheckCopies(c, topic, stem)
}

// checkDeliveryTarget protects a topic whose records wait in the commands and jobs of its scheduler. Writing to those
// also needs Write on their [topics.DeliveryTarget]. Reading them through a prefix or the wildcard also needs Read
// on it.
func checkDeliveryTarget(p *acl.Policy, c acl.Caller, op acl.Operation, r acl.Resource) error {
	readsByPattern := func() bool { return op == acl.Read && p.Allows(c, op, r) && !p.NamesExactly(c, op, r) }
	if prefix, ok := topics.TruncatedTarget(r.Name); ok && readsByPattern() {
		return p.CheckPrefix(c, op, acl.Resource{Type: acl.Topic, Name: prefix})
	}
	target, ok := topics.DeliveryTarget(r.Name)
	if ok && partition.CheckName(target) == nil && (op == acl.Write || readsByPattern()) { // CheckName bounds the recursion
		return CheckACLs(p, c, op, acl.Resource{Type: acl.Topic, Name: target})
	}
	return nil
}
