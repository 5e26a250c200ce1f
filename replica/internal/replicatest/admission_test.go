package replicatest

import (
	"testing"
	"testing/cryptotest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/replica/identity"
)

// The random faults never give one broker's address to another, so in their runs the check of the
// address masks that of the ID.
func TestBrokerRejectsRequestsForThePreviousOwnerOfItsAddress(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	w := newWorld(Options{Seed: 1})
	w.start()
	for (w.brokers[0].p == nil || w.brokers[1].p == nil) && w.runNextEvent() {
	}
	require.NoError(t, w.err)
	sender := w.brokers[0].p
	receiver := w.brokers[1].p
	verdictFor := func(intended *simBroker) identity.Verdict {
		c := &rpcCall{w: w, origin: sender, destination: destination{id: intended.id, addr: receiver.broker.addr}}
		return identity.Check(receiver, new(c.newStamp()), c.requirement())
	}
	require.Equal(t, identity.Admitted, verdictFor(receiver.broker))
	require.Equal(t, identity.WrongBroker, verdictFor(w.brokers[2]))
}
