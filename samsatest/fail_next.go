package samsatest

import (
	"fmt"
	"testing"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/cluster"
)

// An Outcome is the way in which a send or a commit fails.
type Outcome int

// These are the values of [Outcome].
const (
	// Rejected stores nothing. The error does not match [samsa.ErrOutcomeUnknown].
	Rejected Outcome = iota
	// RequestLost stores nothing, but the error matches [samsa.ErrOutcomeUnknown].
	RequestLost
	// ResponseLost stores the write, and the error matches [samsa.ErrOutcomeUnknown].
	ResponseLost
)

// FailNextSend makes the next send to a topic fail, whichever producer of the cluster's clients
// makes it. The producer does not retry. The failure applies to one batch, so records that were
// sent concurrently to the same partition may share it. In a transaction, the failure aborts
// that, whatever the outcome, and Do returns [samsa.ErrAborted].
//
// Each call fails one more send. The test fails if it ends before that send is made.
//
// The topic must exist. An App creates an output topic only at its first send, so first call [CollectKeyed] with an n of
// 0. Seeding and Kafka clients trigger no failure.
func (c *Cluster) FailNextSend(t testing.TB, topic string, outcome Outcome) {
	t.Helper()
	k, end := c.begin(t, "FailNextSend(%q)", topic)
	defer end()
	k.must(cluster.CheckNotInternal(topic))
	k.requireTopic(topic)
	k.arm(testhook.Target{Topic: topic}, outcome, "no producer sent to the topic afterwards")
}

// FailNextCommit makes the next call of [samsa.Consumer.Commit] or [samsa.Consumer.CommitAt] in a
// group fail. Automatic commits and those of package handle are not affected, because the
// application never sees their errors. To test the effect of losing one, use [Cluster.Redeliver].
// For the commit of a transaction, use [Cluster.FailNextTransaction].
//
// Each call fails one more commit. The test fails if it ends before that commit is made.
func (c *Cluster) FailNextCommit(t testing.TB, group string, outcome Outcome) {
	t.Helper()
	k, end := c.begin(t, "FailNextCommit(%q)", group)
	defer end()
	k.must(cluster.ValidateGroupName(group))
	k.arm(testhook.Target{Group: group}, outcome,
		"no consumer of the group called Commit or CommitAt afterwards; for automatic commits and handlers, use Redeliver, and for transactions, FailNextTransaction")
}

// FailNextTransaction makes the next commit of a [samsa.Transactor] fail, after the transaction's
// records and offsets have been stored. That includes the transactions of package handle.
//
//	Rejected      the transaction is aborted, and Do returns samsa.ErrAborted
//	RequestLost   it is aborted, but Do returns samsa.ErrOutcomeUnknown
//	ResponseLost  it commits, and Do returns samsa.ErrOutcomeUnknown
//
// The transactor learns the verdict in its next Do or Resolve. Each call fails one more transaction.
// The test fails if it ends before that commit is made.
func (c *Cluster) FailNextTransaction(t testing.TB, outcome Outcome) {
	t.Helper()
	k, end := c.begin(t, "FailNextTransaction")
	defer end()
	k.arm(testhook.Target{Transaction: true}, outcome, "no Transactor committed records or offsets afterwards")
}

// arm injects a fault. If it is still armed when the test ends, the test fails with the explanation.
func (k *call) arm(target testhook.Target, outcome Outcome, explanation string) {
	k.t.Helper()
	if outcome < Rejected || outcome > ResponseLost {
		k.must(fmt.Errorf("the outcome is %d; give Rejected, RequestLost or ResponseLost", outcome))
	}
	k.cluster.hooks.Arm(testhook.Fault{Target: target, Unknown: outcome != Rejected, Stored: outcome == ResponseLost})
	k.t.Cleanup(func() {
		k.t.Helper()
		if k.cluster.hooks.Disarm(target) > 0 {
			k.t.Errorf("samsatest: %s was never triggered: %s", k.name, explanation)
		}
	})
}
