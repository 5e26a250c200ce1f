package group

import (
	"math"
	"time"

	"github.com/samsalog/samsa/internal/classic"
)

// A listener of an earlier release does not forward classic requests. It runs a proxy for each
// client, or one proxy for all clients if they must assign, and those proxies are ordinary members.
// During an upgrade, clients move between the two kinds of listeners.

const (
	// removalSequence is the sequence number of a heartbeat that removes a member on its behalf.
	removalSequence = math.MaxInt64

	// legacyProxyGrace is how long a group stays closed to classic clients after the proxy of all its
	// clients has gone. The clients notice that only at their next heartbeat.
	legacyProxyGrace = 3 * time.Second
)

// isLegacyProxy reports whether the member stands for all clients of a group that a listener runs.
func (m *member) isLegacyProxy() bool {
	return m.classic == nil && m.options.Instance == classic.ProxyInstanceID && classic.IsProxyID(m.record.Member)
}

// awaitsLegacyProxy reports whether the group's clients may still be working with an assignment
// from a listener. It removes a proxy that has stopped.
func (c *Coordinator) awaitsLegacyProxy() bool {
	if m := c.memberByInstanceID(classic.ProxyInstanceID); m != nil && m.isLegacyProxy() {
		if m.options.Away {
			c.removeMember(m)
		}
		return true
	}
	return c.now.Before(c.legacyProxyGraceEnd)
}
