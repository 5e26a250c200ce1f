package roles

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/local"
)

// LogEnd describes the local replica's log for the controller's leader election. The end offset is
// the one that counts for acks under durability d. rep is the running replica, or nil. LogEnd returns
// false if the replica does not exist or is being opened, in which case the controller asks again.
func LogEnd(dir *datadir.Dir, rep *local.Replica, id partition.ID, d partition.Durability) (control.LogEnd, bool) {
	f, _ := dir.Found(id)
	l, damaged := f.Log, f.Behind || f.Damage != nil
	var role log.Epoch // read before the log end, so that the end is at least as recent as the role
	switch {
	case rep != nil:
		role = max(rep.Role().Epoch, 0)
		l, damaged = rep.Log, rep.Behind.Load() || rep.Health.Damage() != nil
	case l == nil && damaged:
		return control.LogEnd{ID: id, Damaged: true, Unusable: true}, true
	case l == nil:
		return control.LogEnd{}, false
	}
	end := l.End()
	if d == partition.Synced {
		end = l.Flushed()
	}
	epoch, ok := l.EpochAt(end - 1)
	if !ok {
		epoch = log.NoEpoch
	}
	committed, committedEpoch := dir.HighWatermarkCheckpoint(id).Load()
	return control.LogEnd{ID: id, LastEpoch: epoch, End: end, Damaged: damaged, Committed: committed, CommittedInEpoch: committedEpoch, CurrentLeaderEpoch: role}, true
}
