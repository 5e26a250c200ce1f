package node

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// readError fails each call that reads a closed broker's disk as the broker opens, one at a time.
// Then only the copy that was hit does not open.
func (c *cluster) readError(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	disk, hit := c.members[id].disk, false
	for n := 1; n < 200; n++ {
		disk.FailNth(logtest.Read|logtest.Open, n, syscall.EIO)
		opened, err := Open(c.config(id))
		disk.Revive()
		if err != nil {
			require.ErrorIs(c.t, err, syscall.EIO)
			continue
		}
		for _, other := range opened.dir.IDs() {
			f := mustFind(opened, other)
			require.Equal(c.t, f.Log == nil, f.Suspect, "call %d", n)
			if f.Log != nil {
				continue
			}
			require.ErrorIs(c.t, f.Damage, syscall.EIO)
			require.Contains(c.t, opened.dir.Suspects(), other)
			hit = hit || other == bad
		}
		require.NoError(c.t, opened.Close())
	}
	require.True(c.t, hit)
}

// unreadable stops a broker, and has its copy of a partition not open the next time. Only this copy
// has a segment that begins at offset 3.
func (c *cluster) unreadable(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	require.True(c.t, c.node(id).replica(bad).roll())
	require.NoError(c.t, c.stop(id))
	c.readError(id, bad)
	c.members[id].disk.Inject(logtest.Fault{Op: logtest.Open, Name: "00000000000000000003.log", Err: syscall.EIO})
}

// What the disk cannot read of one copy keeps that copy out of service, and no other. If it
// was for a moment, and no other copy is there, nothing is lost.
func TestACopyThatCannotBeReadStaysOutAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bad, good := newTwoCopies(t)
		c.unreadable(1, bad)
		c.start(1)
		c.ready(1)
		c.until("the good one", func() bool { return c.leader(good) != nil })
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), all(good), batch(1, 10)).Code)
		require.Equal(t, partition.ReplicaDamaged, c.node(1).Produce(t.Context(), all(bad), batch(1, 10)).Code)
		end, ok := c.node(1).logEnd(bad)
		require.True(t, ok && end.Damaged)
		require.Contains(t, c.node(1).damageOf(bad), syscall.EIO.Error())

		require.NoError(t, c.stop(1))
		c.start(1)
		c.until("the bad one", func() bool { return c.leader(bad) != nil })
		require.Equal(t, log.Offset(3), c.node(1).Produce(t.Context(), all(bad), batch(1, 10)).First)
	})
}

// A sync that fails while a copy is opened is no matter of that copy: what the disk has
// made durable elsewhere is not known either.
func TestASyncThatFailsKeepsABrokerFromStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.create(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), all(id), batch(3, 10)).Code)
		c.kill(1)
		disk := c.members[1].disk
		refused := 0
		for n := 1; n < 40; n++ {
			f, err := disk.Open("data/rides-0/00000000000000000000.log") // there is something to cut
			require.NoError(t, err)
			_, err = f.WriteAt([]byte(strings.Repeat("torn", 30)), int64(len(batch(3, 10))))
			require.NoError(t, err)
			require.NoError(t, f.Close())
			disk.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.EIO)
			opened, err := Open(c.config(1))
			disk.Fail(errKilled)
			if err != nil {
				refused++
			} else {
				require.NotNil(t, mustFind(opened, id).Log, "call %d", n)
				_ = opened.Close()
			}
			disk.Revive()
		}
		require.Greater(t, refused, 5)
	})
}

// Where there are others the copy leaves the ISR, is made anew, and joins again.
func TestACopyThatCannotBeReadIsMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		bad := c.create(partition.TopicConfig{Name: "bad", Replicas: 3})
		c.waitISR(bad, 3)
		require.Equal(t, partition.OK, c.leader(bad).Produce(t.Context(), all(bad), batch(3, 10)).Code)
		other := partition.BrokerID(2)
		if c.leader(bad) == c.node(2) {
			other = 3
		}
		c.unreadable(other, bad)
		c.start(other)
		require.Equal(t, []partition.ID{bad}, c.node(other).dir.Suspects())
		c.until("the copy is there again", func() bool {
			r := c.node(other).replica(bad)
			return r != nil && c.node(other).damageOf(bad) == "" && !r.Behind.Load()
		})
		c.waitISR(bad, 3)
		require.Equal(t, log.Offset(3), c.node(other).replica(bad).Log.End())
	})
}
