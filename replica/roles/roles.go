package roles

import (
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
)

// A Host is the broker around [Roles], or the simulator in its place.
type Host interface {
	// Agenda calls do with the agenda and the broker epoch. Nothing else uses the agenda meanwhile.
	Agenda(do func(g *Agenda, epoch partition.BrokerEpoch))
	// Copy returns the copy of a partition that is in use, or nil.
	Copy(id partition.ID) *local.Copy

	// Start takes a copy into use.
	Start(f datadir.Found) *local.Copy
	// Give has the copy's owner give it the role that it is assigned, and waits for that.
	Give(c *local.Copy, a *replica.Assignment)
	// Quit ends the use of a copy for good. Its log stays open.
	Quit(c *local.Copy)

	// Announce tells the controller that a copy must be rebuilt, which has led or followed in
	// the epoch spoke at last. It does not wait.
	Announce(id partition.ID, spoke log.Epoch)
	// Sound reports that a copy is not damaged after all.
	Sound(id partition.ID)
	// Refused reports that the disk does not give a copy. It passes, unless err is of the kind
	// log.ErrCorrupt: then the copy is damaged.
	Refused(id partition.ID, t partition.TopicConfig, err error)
	// Later reports that the disk has refused a small file, which is tried again soon.
	Later(err error)
	// Offline ends the broker, because its disk cannot be trusted. Down reports that it has.
	Offline(err error)
	Down() bool
}

// A View is what the newest metadata says of a partition.
type View struct {
	replica.Assignment
	Topic partition.TopicConfig
	Mine  bool // this broker is to have a copy
	Gone  bool // a committed record has taken the copy from this broker

	Level    int32 // of the metadata
	Predates bool  // see partition.Table.PredatesLifecycle
}

// Roles brings the copies of a broker in line with the metadata. Its calls must not overlap.
type Roles struct {
	self partition.BrokerID
	dir  *datadir.Dir
	host Host
	seen View // by the last call of view, which needs no new memory for it
}

// New returns the roles of a broker's copies.
func New(self partition.BrokerID, dir *datadir.Dir, host Host) *Roles {
	return &Roles{self: self, dir: dir, host: host}
}

// Update looks at some partitions.
func (r *Roles) Update(ids []partition.ID) {
	r.startAll(ids)
	var gone []partition.ID
	for _, id := range ids {
		if r.host.Down() {
			return
		}
		if v := r.view(id); v.Mine {
			r.update(id, &v)
		} else if v.Gone {
			gone = append(gone, id)
		}
	}
	r.remove(gone)
	if r.host.Down() {
		return
	}
	if err := r.list(); err != nil {
		r.later(err)
	}
}

// startAll takes copies into use, and makes those that are not there. All new ones are made together,
// and listed together.
func (r *Roles) startAll(ids []partition.ID) {
	var wanted []datadir.Label
	for _, id := range ids {
		v := r.view(id)
		if !v.Mine || r.host.Copy(id) != nil {
			continue
		}
		if _, found := r.dir.Found(id); found {
			r.start(id, &v)
		} else if v.Registered {
			wanted = append(wanted, r.dir.NewLabel(&v.Assignment, id, v.Topic))
		}
	}
	for i, err := range r.dir.Make(wanted) {
		if l := wanted[i]; err != nil {
			r.refuse(l.ID, l.Topic, err)
		} else if f, ok := r.dir.Take(l.ID); ok {
			r.host.Start(f)
		}
	}
}

// update brings one copy in line that this broker is to have.
func (r *Roles) update(id partition.ID, v *View) {
	c := r.treat(id, v, r.host.Copy(id))
	if c == nil && !r.host.Down() {
		c = r.start(id, v)
	}
	if c == nil || r.host.Down() {
		return
	}
	if err := r.dir.List(); err != nil { // a new copy does nothing before it stands there
		r.later(err)
		return
	}
	if v.Registered && v.Counts(r.self) {
		// Until the label is written the copy's word counts for less than it might.
		if err := c.Counted(&v.Assignment, v.Topic.Compact); err != nil && !r.later(err) {
			return
		}
	}
	c.Keep(v.Topic)
	c.SetLevel(v.Level, v.Predates)
	a := v.Assignment // the host may keep it; the rest of v needs no new memory
	r.host.Give(c, &a)
}

// view returns what the newest metadata says of a partition.
func (r *Roles) view(id partition.ID) View {
	r.host.Agenda(func(g *Agenda, epoch partition.BrokerEpoch) { r.seen = g.View(id, epoch) })
	return r.seen
}

// start takes the copy of a partition into use. It is nil if there can be none now.
func (r *Roles) start(id partition.ID, v *View) *local.Copy {
	if _, found := r.dir.Found(id); !v.Registered && !found {
		return nil // whether a new copy is complete only its registration tells
	}
	f, ok, err := r.dir.Use(&v.Assignment, id, v.Topic)
	if err != nil {
		r.refuse(id, v.Topic, err)
	}
	if err != nil || !ok {
		return nil
	}
	return r.host.Start(f)
}

// list makes durable which copies there are, and that these are all, once they are.
func (r *Roles) list() error {
	if err := r.dir.List(); err != nil || r.dir.IsComplete() {
		return err
	}
	var assigned []partition.ID
	var registered bool
	r.host.Agenda(func(g *Agenda, epoch partition.BrokerEpoch) { assigned, registered = g.Assigned(epoch) })
	if !registered {
		return nil
	}
	return r.dir.Complete(assigned)
}

// remove ends this broker's copies of some partitions.
func (r *Roles) remove(ids []partition.ID) {
	var unwanted []datadir.Unwanted
	for _, id := range ids {
		f, _ := r.dir.Found(id)
		u := datadir.Unwanted{ID: id, Path: f.Path}
		if c := r.host.Copy(id); c != nil {
			r.host.Quit(c)
			u.Path, u.Log = c.Path, c.Log
		}
		if u.Path == "" {
			r.setGone(id, false)
			continue
		}
		unwanted = append(unwanted, u)
	}
	for i, err := range r.dir.Remove(unwanted) {
		if err == nil || r.later(err) {
			r.setGone(unwanted[i].ID, err != nil)
		}
	}
}

// setGone says whether the copy of a partition is still to be removed.
func (r *Roles) setGone(id partition.ID, gone bool) {
	r.host.Agenda(func(g *Agenda, _ partition.BrokerEpoch) { g.SetGone(id, gone) })
}

// refuse says why a partition has no copy here. Damage concerns it alone, and a full disk may
// have room later. Any other fault concerns the whole directory.
func (r *Roles) refuse(id partition.ID, t partition.TopicConfig, err error) {
	switch {
	case errors.Is(err, log.ErrCorrupt):
		r.host.Refused(id, t, err)
		r.dir.Refuse(id, t, err)
	case log.Transient(err):
		r.host.Refused(id, t, err)
		r.putOff()
	default:
		r.host.Offline(err)
	}
}

// later deals with an error of a small file, and reports whether the error may pass. If it may,
// the roles are looked at again soon. Otherwise the broker goes offline.
func (r *Roles) later(err error) bool {
	if !log.Transient(err) {
		r.host.Offline(err)
		return false
	}
	r.host.Later(err)
	r.putOff()
	return true
}

// putOff has the roles looked at again soon.
func (r *Roles) putOff() {
	r.host.Agenda(func(g *Agenda, _ partition.BrokerEpoch) { g.PutOff() })
}
