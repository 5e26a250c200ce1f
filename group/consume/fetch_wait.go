package consume

import "time"

// maxIdleFetchWait is how long a fetch of idle partitions may wait at the broker. A service with many
// handlers would otherwise spend most of its idle CPU time on empty fetches.
const maxIdleFetchWait = 5 * time.Second

// idleFetchWait returns the wait time of a fetch of idle partitions, or zero if it is the usual one.
// A longer wait also delays the fetch's timeout. That is harmless only if the transport, whose limit
// for an unresponsive peer is silence, fails the call before the usual timeout would.
func idleFetchWait(configured, silence time.Duration) time.Duration {
	if configured != 0 || silence <= 0 || silence > baseRequestTimeout {
		return 0
	}
	return maxIdleFetchWait
}

// fetchWait returns how long a broker may delay the next fetch. The wait is long only if a partition
// that needs data can supersede the fetch promptly; see canSupersedeFetch. The caller must hold mu.
func (c *Consumer) fetchWait(l *brokerFetchLimits) time.Duration {
	if l.caughtUp && 2*l.transferTime <= minLongPollAge {
		return max(c.cfg.MaxWait, c.fetch.idleWait)
	}
	return c.cfg.MaxWait
}

// raiseMinLease keeps the next fetch from costing the session, after a slow transfer during which no heartbeat got
// through. Heartbeats may be queueing behind the fetches. The caller must hold mu.
func (c *Consumer) raiseMinLease(now time.Time, took time.Duration) {
	m := &c.membership
	if took > baseRequestTimeout && m.session != nil && m.session.Lease().Before(now.Add(m.sessionTimeout-took)) {
		c.fetch.minLease = now.Add(min(took+took/2, m.sessionTimeout))
	}
}

// leaseIsTooShort reports whether fetches must wait for a heartbeat. The caller must hold mu.
func (c *Consumer) leaseIsTooShort() bool {
	if c.fetch.minLease.IsZero() {
		return false
	}
	c.renewFromParkedHeartbeat()
	return c.membership.session.Lease().Before(c.fetch.minLease)
}
