package backup

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// cutState is the state that a writer keeps between two cuts.
type cutState struct {
	nextHold    time.Time               // a periodic point delays no commit before this time
	nextRenewal time.Time               // holds are not renewed before this time
	readable    map[partition.UUID]bool // whether the client may read each topic of receipts
	unmatched   map[string]time.Time    // when to warn about each entry of Config.Topics that matches nothing
}

// periodic reports whether the point in progress is one of Run's loop, for which no caller waits.
func (w *writer) periodic() bool { return !w.paceUntil.IsZero() }
