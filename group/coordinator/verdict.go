package coordinator

import "github.com/samsalog/samsa/group/txn"

// CheckVerdict replies whether a producer has a commit that lacks markers (rule T19 of package txn).
// The reply waits for no record, so the host must confirm that it has not been replaced.
func (t *Transactions) CheckVerdict(token uint64, producer txn.Identity) {
	var resp txn.VerdictResponse
	for name := range t.committing {
		if t.byName[name].OwesCommitMarkers(producer) {
			resp.Committing = true
			break
		}
	}
	t.sequencer.ReplyAtOnce(token, resp)
}
