package node

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/logtest"
)

// Another program may have used up even the broker's reserved space. A rebuilt replica that has
// caught up then updates its label later.
func TestRebuiltReplicaRetriesLabelWriteOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		id := w.follower()
		old := w.node(id).replica(w.id)
		// The first label write marks the replica as behind, and the second as caught up.
		end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Create, Name: "partition" + "*", Nth: 2, Every: 1, Err: syscall.ENOSPC})
		w.corruptSegment(id, 2)
		w.waitFor("a rebuilt replica", func() bool { r := w.node(id).replica(w.id); return r != nil && r != old })
		w.waitISR(w.id, 3)
		time.Sleep(5 * time.Second)
		require.NoError(t, w.node(id).ctx.Err())
		require.True(t, w.node(id).replica(w.id).Behind.Load())
		end()
		w.requireReplicasEqual()
	})
}

// The damage file is written as soon as there is free space.
func TestDamageFileIsWrittenOnceSpaceIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		id := w.leader(w.id).self
		for other := range w.brokers {
			if other != id {
				w.quorum.setLeader(id)
				w.kill(other) // prevents a rebuild
			}
		}
		w.waitISR(w.id, 1)
		end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Create, Name: "damage" + "*", Every: 1, Err: syscall.ENOSPC})
		w.corruptSegment(id, 2)
		w.waitFor("the damage", func() bool { return w.node(id).damageOf(w.id) != "" })
		time.Sleep(5 * time.Second)
		require.Empty(t, w.filesWithSuffix(id, "damage"))
		end()
		time.Sleep(5 * time.Second)
		require.Equal(t, []string{"damage"}, w.filesWithSuffix(id, "damage"))
	})
}
