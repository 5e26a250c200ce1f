package transactor

import (
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// maxPooledIDs limits the size of a [Pool].
const maxPooledIDs = 1024

// A Pool keeps the random transactional IDs of closed transactors for new ones. Without it, a program
// that creates a transactor for each request would pay for an Init each time, and the brokers would
// have to remember an hour's worth of IDs. The zero value is empty. It is safe for concurrent use.
type Pool struct {
	mu   sync.Mutex
	idle []pooledID // most recently closed last
}

// A pooledID is a transactional ID whose identity has no open transaction.
type pooledID struct {
	init     txn.InitRequest
	group    string
	identity txn.Identity
	mayDefer bool
	lastUsed time.Time
	unmarked []partition.ID
}

func (t *Transactor) presentID() pooledID {
	return pooledID{t.cfg.Init, t.cfg.Group, t.identity, t.mayDefer, t.lastUsed, t.unmarked}
}

// resumeID changes only the fields of cfg.Init that differ between IDs, because the timers of earlier transactions read the others.
func (t *Transactor) resumeID(id pooledID) {
	t.cfg.Init.Name, t.cfg.Init.Owner, t.cfg.Init.Home = id.init.Name, id.init.Owner, id.init.Home
	t.identity, t.mayDefer, t.lastUsed = id.identity, id.mayDefer, id.lastUsed
	t.unmarked = id.unmarked
	t.needsInit = false
}

func (p *Pool) put(id pooledID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == maxPooledIDs {
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	p.idle = append(p.idle, id)
}

// take removes and returns an ID that was initialized with the same settings as in want, and generated
// for the same group. Another ID would depend on a second coordinator. The ID of a member is only for that member.
func (p *Pool) take(want *txn.InitRequest, group string) (pooledID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, id := range slices.Backward(p.idle) {
		ofMember := txn.IsMemberOwner(id.init.Owner) || txn.IsMemberOwner(want.Owner)
		if ofMember && id.init.Owner != want.Owner {
			continue
		}
		if id.init.TimeoutMs == want.TimeoutMs && id.init.Client == want.Client && id.group == group {
			p.idle = slices.Delete(p.idle, i, i+1)
			return id, true
		}
	}
	return pooledID{}, false
}
