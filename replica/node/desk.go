package node

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// controllerRunner runs the controller and passes requests to it while this broker's voter leads
// the quorum. At other times it rejects them.
type controllerRunner struct {
	*core
	lastRegistration sync.Map // time of each broker's latest registration request, by broker ID

	// metadataCache.mu guards the fields below.
	control *control.Controller
	offline []offlinePartition // not yet logged, oldest first
}

// offlinePartition records when a partition lost its leader.
type offlinePartition struct {
	id    partition.ID
	since time.Time
}

func newControllerRunner(c *core) *controllerRunner {
	return &controllerRunner{core: c, control: control.New(control.Config{
		Session: c.cfg.SessionTimeout, InMemory: c.cfg.InMemory, Voters: max(1, len(c.cfg.Voters)),
	}, c.table)}
}
