package roles

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
)

// LogEnd says how complete this broker's copy of a partition is, by what counts for an
// acknowledgement of its topic. c is the copy in use, or nil. It is false if there is no copy, or
// if it is being opened: then the controller asks again.
func LogEnd(dir *datadir.Dir, c *local.Copy, id partition.ID, d partition.Durability) (control.LogEnd, bool) {
	f, _ := dir.Found(id)
	l, damaged := f.Log, f.Behind || f.Damage != nil
	var role log.Epoch // read before the log end, which it vouches for
	switch {
	case c != nil:
		role = max(c.Role().Epoch, 0)
		l, damaged = c.Log, c.Behind.Load() || c.Health.Damage() != nil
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
	committed, in := dir.Watermark(id).Load()
	return control.LogEnd{ID: id, LastEpoch: epoch, End: end, Damaged: damaged, Committed: committed, CommittedIn: in, RoleEpoch: role}, true
}
