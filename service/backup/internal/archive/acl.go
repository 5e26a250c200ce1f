package archive

import (
	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition/acl"
)

// ACLs is a cluster's policy in a comparable form. It is zero if the cluster has never had one.
type ACLs struct {
	encoded  string
	Enforced bool
	// Outdated means that a [Salvage] lacks the point with the latest change. The ACLs and super users are
	// then those of an earlier point, or none. Enforced is right in any case.
	Outdated bool
}

// ACLsOf converts a policy, which may be nil.
func ACLsOf(policy *acl.Policy) ACLs {
	if policy == nil {
		return ACLs{}
	}
	var w wire.Writer
	w.Write(policy, acl.LayOutPolicy)
	return ACLs{encoded: string(w.Bytes()), Enforced: policy.Enforced()}
}

// Policy is the inverse of [ACLsOf].
func (a ACLs) Policy() *acl.Policy {
	var policy *acl.Policy
	if a.encoded != "" {
		policy = wire.NewReader([]byte(a.encoded)).Read(acl.LayOutPolicy)
	}
	return policy.Apply(acl.Change{Enforce: &a.Enforced})
}

func (a ACLs) encode(w *wire.Writer, previous ACLs) {
	w.Bool(a.Enforced)
	w.Int64(int64(xxhash.Sum64String(a.encoded)))
	if a == previous {
		w.Blob(nil)
	} else {
		w.Blob([]byte(a.encoded))
	}
}

func (d *decoder) readACLs(previous ACLs) ACLs {
	a, checksum := ACLs{encoded: previous.encoded, Enforced: d.Bool()}, uint64(d.Int64())
	if changed := d.Blob(maxBodySize); len(changed) > 0 {
		r := wire.NewReader(changed)
		d.require(r.Read(acl.LayOutPolicy).Enforced() == a.Enforced && r.Done() == nil, "list of ACLs")
		a.encoded = string(changed)
	}
	a.Outdated = xxhash.Sum64String(a.encoded) != checksum
	d.require(d.salvage || !a.Outdated, "checksum of its ACLs")
	return a
}
