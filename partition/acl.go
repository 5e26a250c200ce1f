package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/acl"
)

// ChangeACLs is the [Record] that changes the cluster's ACLs, its super users or their enforcement. It is
// skipped if it changes nothing.
type ChangeACLs struct {
	Change []byte // an encoded acl.Change
}

func (ChangeACLs) record() {}

// aclState is the part of a table that concerns ACLs. It is zero until the first ChangeACLs.
type aclState struct {
	policy    *acl.Policy // nil in a table that was built from an image
	changedAt log.Offset
	enforced  bool
}

// ACLs returns the cluster's policy, or nil if it has never had one. Any client may read an [Image], so an
// image lacks the policy, and so does a table that [Restore] has built.
func (t *Table) ACLs() *acl.OpaquePolicy { return (*acl.OpaquePolicy)(t.acls.policy) }

func (t *Table) changeACLs(r ChangeACLs) bool {
	change, err := r.decode()
	if err != nil {
		return false
	}
	next := t.acls.policy.Apply(change)
	if next == t.acls.policy {
		return false
	}
	t.acls = aclState{next, t.lastAppliedOffset, next.Enforced()}
	return true
}

func (r ChangeACLs) decode() (acl.Change, error) {
	reader := wire.NewReader(r.Change)
	change := acl.DecodeChange(reader)
	return change, reader.Done()
}

func (d *decoder) readChangeACLs() ChangeACLs {
	r := ChangeACLs{d.Blob(d.Left())}
	if _, err := r.decode(); err != nil {
		d.failMalformedf("change of ACLs: %v", err)
	}
	return r
}

func (s aclState) encode(w *wire.Writer) {
	w.Int64(int64(s.changedAt))
	s.policy.Encode(w)
}

func (d *decoder) readACLState() aclState {
	changedAt, policy := d.readOffset(), acl.DecodePolicy(&d.Reader)
	if changedAt <= 0 {
		d.failMalformedf("ACLs changed at offset %d", changedAt)
	}
	return aclState{policy, changedAt, policy.Enforced()}
}

func (m *Image) encodeACLSummary(w *wire.Writer) {
	if m.ACLsChangedAt > 0 {
		w.Int64(int64(m.ACLsChangedAt))
		w.Bool(m.ACLsEnforced)
	}
}

func (m *Image) decodeACLSummary(r *wire.Reader) {
	if changedAt, enforced := log.Offset(r.Int64()), r.Bool(); changedAt > 0 {
		m.ACLsChangedAt, m.ACLsEnforced = changedAt, enforced
	}
}
