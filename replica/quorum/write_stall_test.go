package quorum

import (
	"fmt"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

// mayRefuse are the calls that a full disk, or a process without descriptors, refuses.
const mayRefuse = logtest.Create | logtest.Open | logtest.Write | logtest.Rename | logtest.Remove | logtest.Truncate

// The disk refuses one call after another, while a voter promises, appends, overwrites
// entries, and goes on from a snapshot. Each time the voter tries again with the same, and
// has it all after a power cut.
func TestWhatTheDiskRefusesIsWrittenLater(t *testing.T) {
	for _, fault := range []error{syscall.ENOSPC, syscall.EMFILE, syscall.ENOMEM} {
		for n, retried := 1, 0; ; n++ {
			disk := logtest.NewDisk(log.NewMemFS())
			s := formedStorage(t, disk)
			calls := 0
			disk.Before(func(op logtest.Op, _ string) {
				if op&mayRefuse != 0 {
					calls++
				}
			})
			disk.Inject(logtest.Fault{Op: mayRefuse, Nth: n, Err: fault})
			save := func(hard *pb.HardState, snap *snapshot, entries ...*pb.Entry) {
				for {
					err := s.saveAll(hard, snap, entries)
					if err == nil {
						return
					}
					require.True(t, log.Transient(err), "call %d: %v", n, err)
					retried++
				}
			}
			save(hardState(1, 0, 0), nil, entry(1, 1, "a"), entry(2, 1, "b"), entry(3, 1, "c"))
			save(hardState(2, 3, 1), nil)
			save(hardState(2, 3, 1), nil, entry(2, 2, "B"), entry(3, 2, "C"))
			first := [][]byte{s.tail[0].GetData(), s.tail[1].GetData(), s.tail[2].GetData()}
			require.Equal(t, [][]byte{[]byte("a"), []byte("B"), []byte("C")}, first)
			snap := snapshotAt(9, 2)
			save(hardState(3, 0, 9), &snap)
			save(hardState(3, 0, 9), nil, entry(10, 3, "j"))
			disk.Before(nil)
			require.NoError(t, disk.PowerFail(nil))
			s, err := openStorage(storageConfig(disk))
			require.NoError(t, err, "call %d", n)
			require.Equal(t, mark{9, 2}, s.snap.mark)
			require.EqualValues(t, 10, s.last())
			require.EqualValues(t, 3, s.kept.Term)
			require.NoError(t, s.close())
			if calls < n {
				require.Positive(t, calls)
				break
			}
		}
	}
}

// refuses makes the disk of a voter refuse all that is written.
func (h *rigHost) refuses() (end func()) {
	return h.disk.Inject(logtest.Fault{Op: logtest.Create | logtest.Write, Every: 1, Err: syscall.ENOSPC})
}

// Other programs fill the disk of one voter after another, then of all. The rest elects a
// leader and goes on. Each voter goes on by itself when there is room.
func TestAQuorumOutlivesFullDisks(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 41)
	r := newRig(t, 41, 3)
	r.startAll()
	r.say("first")
	r.alike(time.Minute)
	for round := range 3 {
		old := r.leader()
		room := old.refuses()
		old.propose(fmt.Sprint("into the full disk ", round))
		r.run(10*time.Second, func() bool {
			now := r.leader()
			return now != nil && now != old && !old.engine.Status().Leading
		})
		_, err := old.engine.Propose(log.NoEpoch, []byte("x"))
		require.ErrorIs(t, err, ErrBusy)
		require.ErrorIs(t, err, syscall.ENOSPC)
		r.say(fmt.Sprint("without it ", round))
		r.pass(time.Minute)
		room()
		r.say(fmt.Sprint("with it ", round))
		r.alike(time.Minute)
	}
	var rooms []func()
	for _, h := range r.hosts {
		rooms = append(rooms, h.refuses())
	}
	r.leader().propose("into full disks")
	r.pass(time.Minute)
	require.Nil(t, r.leader())
	for _, room := range rooms {
		room()
	}
	r.say("last")
	r.alike(time.Minute)
}

// The disks are full when a cluster is to be formed.
func TestAClusterIsFormedWhenThereIsRoom(t *testing.T) {
	for _, n := range []int{1, 3} {
		cryptotest.SetGlobalRandom(t, 42)
		r := newRig(t, 42, n)
		var rooms []func()
		for _, h := range r.hosts {
			require.NoError(t, log.MakeDir(h.disk, h.cfg.Dir))
			s, err := openStorage(h.cfg.withDefaults())
			require.NoError(t, err)
			require.NoError(t, s.close())
			rooms = append(rooms, h.disk.Inject(logtest.Fault{Op: logtest.Write, Name: stateName + ".tmp", Every: 1, Err: syscall.ENOSPC}))
		}
		r.startAll()
		r.pass(10 * time.Second)
		require.Nil(t, r.leader())
		for _, room := range rooms {
			room()
		}
		r.say("first")
		r.alike(time.Minute)
	}
}
