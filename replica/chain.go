package replica

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// A sessionEpoch is the leader's position in the sequence of incremental fetches of one session.
// Each fetch after the first names its predecessor, so the leader detects any gap. The session is
// valid only as long as there is none.
type sessionEpoch struct {
	brokerEpoch partition.BrokerEpoch
	sequence    int64     // sequence number of the latest fetch
	inProgress  bool      // the latest fetch has not been responded to yet
	respondedAt time.Time // time of the last response
}

// newSessionEpoch returns the epoch of a session whose first fetch is req.
func newSessionEpoch(req *FetchRequest) sessionEpoch {
	return sessionEpoch{brokerEpoch: req.BrokerEpoch, sequence: req.Sequence, inProgress: true}
}

// isNewer reports whether req was sent after every fetch of the session.
func (c *sessionEpoch) isNewer(req *FetchRequest) bool {
	return req.BrokerEpoch > c.brokerEpoch || req.BrokerEpoch == c.brokerEpoch && req.Sequence > c.sequence
}

// advance makes req the latest fetch of the session, provided that req names the current latest
// fetch as its predecessor and that one has been responded to. Otherwise it changes nothing and
// returns false: the leader has restarted, a response was lost, or req is late or a duplicate.
func (c *sessionEpoch) advance(req *FetchRequest) bool {
	if c.inProgress || req.BrokerEpoch != c.brokerEpoch || req.After != c.sequence || !c.isNewer(req) {
		return false
	}
	c.sequence, c.inProgress = req.Sequence, true
	return true
}

// markResponded records that the response to the latest fetch was sent.
func (c *sessionEpoch) markResponded(now time.Time) { c.inProgress, c.respondedAt = false, now }

// idleSince reports whether no fetch has been in progress since then.
func (c *sessionEpoch) idleSince(then time.Time) bool {
	return !c.inProgress && c.respondedAt.Before(then)
}
