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
func (t *Table) ACLs() *acl.Policy { return t.acls.policy }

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
	change := reader.Read((*acl.Change).Layout)
	return change, reader.Done()
}

func readChangeACLs(r *wire.Reader) ChangeACLs {
	rec := ChangeACLs{r.Blob(r.Left())}
	if _, err := rec.decode(); err != nil {
		r.Failf("change of ACLs: %v", err)
	}
	return rec
}

func (s aclState) encode(w *wire.Writer) {
	w.Int64(int64(s.changedAt))
	w.Write(s.policy, acl.LayOutPolicy)
}

func readACLState(r *wire.Reader) aclState {
	changedAt, policy := log.Offset(r.Int64()), r.Read(acl.LayOutPolicy)
	if changedAt <= 0 {
		r.Failf("ACLs changed at offset %d", changedAt)
	}
	return aclState{policy, changedAt, policy.Enforced()}
}
