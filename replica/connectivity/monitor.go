package connectivity

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// minFailures keeps a probe that has timed out while its own process was suspended from deciding anything.
const minFailures = 2

// complaintTimeouts is for how many probe timeouts a client's complaint counts. By default, that covers two
// attempts of a batch, each of which repeats the complaint.
const complaintTimeouts = 10

// narrowLinkDivisor gives the fraction of its timeout from which a probe is slow enough to make fetches time out.
const narrowLinkDivisor = 10

// A Monitor tracks the links from one broker to the others. It is not safe for concurrent use.
type Monitor struct {
	self        partition.BrokerID
	timeout     time.Duration
	links       map[partition.BrokerID]*link
	surveyUntil time.Time

	metadata    MetadataProgress // from the latest heartbeat
	behindSince time.Time        // since when the metadata has been behind without advancing; zero if it is current
}

// A link is the state of the path to one other broker.
type link struct {
	epoch partition.BrokerEpoch // of the incarnation that is probed; 0 while the broker is fenced

	// suspect outlasts the fencing and the restart of the other broker, which rarely fix a network. The
	// balancer would otherwise return leadership to it before anybody had probed it again.
	suspect     bool
	unreachable bool
	traffic     traffic // since the link became suspect

	probing      bool
	sendsJumbo   bool // the next probe is the second of a pair
	lastProbe    time.Time
	failures     int // since lastSuccess
	failingSince time.Time
	lastSuccess  time.Time
	trustedFrom  time.Time // no earlier does a success make the broker reachable (N4)
	narrowUntil  time.Time // see N10
}

// NewMonitor returns the monitor of broker self. timeout is that of a probe, and must not be shorter than the
// session timeout.
func NewMonitor(self partition.BrokerID, timeout time.Duration) *Monitor {
	return &Monitor{self: self, timeout: timeout, links: make(map[partition.BrokerID]*link)}
}

func (m *Monitor) link(to partition.BrokerID) *link {
	if m.links[to] == nil {
		m.links[to] = new(link)
	}
	return m.links[to]
}

// suspect records that a real request to a broker has failed, and returns the link. [Monitor.StartProbes] discards
// that if the broker is unknown or this one.
func (m *Monitor) suspect(now time.Time, to partition.BrokerID) *link {
	l := m.link(to)
	l.suspect = true
	l.traffic.lastSuspicion = now
	return l
}

// RecordFetchFailure starts to probe a broker from which a fetch has failed.
func (m *Monitor) RecordFetchFailure(now time.Time, from partition.BrokerID, f Fetch) {
	l := m.suspect(now, from)
	l.traffic.recordFetchFailure(now, f, m.timeout)
}

// RecordComplaint records that a client's batch has got no response from a broker.
func (m *Monitor) RecordComplaint(now time.Time, about partition.BrokerID) {
	l := m.suspect(now, about)
	l.traffic.extendStall(now.Add(complaintTimeouts * m.timeout))
}

// Survey records that the controller has asked for probes of all links. The request expires unless it is repeated.
func (m *Monitor) Survey(now time.Time) { m.surveyUntil = now.Add(m.timeout) }

// RecordTransfer records that a [Fetch] has returned that many bytes, which may be zero. It reports
// whether the broker has thereby ceased to be unreachable.
func (m *Monitor) RecordTransfer(now time.Time, from partition.BrokerID, bytes int) (recovered bool) {
	l := m.links[from]
	if l == nil {
		return false
	}
	l.traffic.lastFetchFailed = false
	if now.Before(l.narrowUntil) {
		l.suspect = false
		l.traffic = traffic{}
	}
	return bytes >= JumboProbeBytes && m.recordSuccess(now, l)
}

// StartProbes returns the probes to send now, and when to call it again. The caller must pass the result of each
// probe to [Monitor.EndProbe]. If next is zero, only another input or a change of brokers makes a probe due.
func (m *Monitor) StartProbes(now time.Time, brokers []partition.Broker) (probes []Probe, next time.Time) {
	m.updateBrokers(brokers)
	for _, to := range slices.Sorted(maps.Keys(m.links)) {
		l := m.links[to]
		due, wanted := m.nextProbeTime(now, l)
		switch {
		case !wanted:
		case !now.Before(due):
			probes = append(probes, m.startProbe(now, to, l))
		case next.IsZero() || due.Before(next):
			next = due
		}
	}
	return probes, next
}

// updateBrokers discards the results that concern a fenced broker or an earlier incarnation.
func (m *Monitor) updateBrokers(brokers []partition.Broker) {
	maps.DeleteFunc(m.links, func(id partition.BrokerID, _ *link) bool {
		return id == m.self || !slices.ContainsFunc(brokers, func(b partition.Broker) bool { return b.ID == id })
	})
	for _, b := range brokers {
		if b.ID == m.self {
			continue
		}
		epoch := b.Epoch
		if b.Fenced && b.ID != m.metadata.Controller { // N7 needs a verdict even if outdated metadata shows it as fenced
			epoch = 0
		}
		if l := m.link(b.ID); l.epoch != epoch {
			*l = link{epoch: epoch, suspect: l.suspect, traffic: l.traffic}
		}
	}
}

func (m *Monitor) nextProbeTime(now time.Time, l *link) (due time.Time, wanted bool) {
	isNarrow := now.Before(l.narrowUntil)
	isSurveying := now.Before(m.surveyUntil)
	switch {
	case l.epoch == 0 || l.probing:
		return time.Time{}, false
	case l.sendsJumbo:
		return now, true
	case isNarrow && !isSurveying:
		return l.narrowUntil, l.suspect
	case l.unreachable && !isSurveying && !m.needsSurvey(now, l):
		return l.lastProbe.Add(m.quietInterval()), true
	case l.suspect && !isNarrow:
		return l.lastProbe.Add(m.retryInterval()), true
	}
	return l.lastProbe.Add(m.timeout), isSurveying
}

// needsSurvey reports whether real requests on a link have failed lately (N1, N10).
func (m *Monitor) needsSurvey(now time.Time, l *link) bool {
	if now.Before(l.narrowUntil) {
		return false
	}
	return l.traffic.isStalled(now) || now.Sub(l.traffic.lastSuspicion) < m.quietInterval()
}

func (m *Monitor) startProbe(now time.Time, to partition.BrokerID, l *link) Probe {
	p := Probe{To: to, Bytes: probeBytes, Timeout: m.timeout, MayQueue: !l.unreachable, epoch: l.epoch, sent: now}
	if l.sendsJumbo {
		p.Bytes = JumboProbeBytes
	}
	l.probing = true
	l.sendsJumbo = false
	l.lastProbe = now
	return p
}

// A Change is the effect of a probe on its link.
type Change uint8

// The effects of a probe.
const (
	Unchanged Change = iota
	BecameUnreachable
	Recovered
)

// EndProbe records the result of a probe. slack is the time by which busy processes extend timeouts.
func (m *Monitor) EndProbe(now time.Time, p Probe, succeeded bool, slack time.Duration) Change {
	l := m.links[p.To]
	if l == nil || l.epoch != p.epoch || !l.lastProbe.Equal(p.sent) {
		return Unchanged
	}
	l.probing = false
	l.narrowUntil = time.Time{}
	if succeeded && now.Sub(p.sent) >= m.timeout/narrowLinkDivisor {
		l.narrowUntil = now.Add(m.quietInterval())
	}
	switch {
	case succeeded && p.Bytes == probeBytes && now.Sub(p.sent) < m.timeout/jumboSpeedMargin:
		l.sendsJumbo = true
	case succeeded:
		if m.recordSuccess(now, l) {
			return Recovered
		}
	case l.lastSuccess.After(p.sent): // records have arrived meanwhile
	default:
		m.recordFailure(now, p.sent, l)
		if !l.unreachable && l.failures >= minFailures && now.Sub(l.failingSince) >= m.verdictDelay()+slack {
			l.unreachable = true
			return BecameUnreachable
		}
	}
	return Unchanged
}

func (m *Monitor) retryInterval() time.Duration { return m.timeout / 3 }

// quietInterval is the time between the probes of a link while they are not urgent.
func (m *Monitor) quietInterval() time.Duration { return 3 * m.timeout }

func (m *Monitor) verdictDelay() time.Duration { return 2 * m.timeout }

// successLifetime is one and a half intervals of a survey.
func (m *Monitor) successLifetime() time.Duration { return m.timeout * 3 / 2 }

func (m *Monitor) recordSuccess(now time.Time, l *link) (recovered bool) {
	// While the link was not probed, it may have shared a fault whose verdicts other brokers still report.
	if end := now.Add(m.successLifetime()); now.Sub(l.lastSuccess) >= m.successLifetime() && end.After(l.trustedFrom) {
		l.trustedFrom = end
	}
	recovered = l.unreachable
	l.suspect = false
	l.unreachable = false
	l.traffic = traffic{}
	l.failures = 0
	l.lastSuccess = now
	return recovered
}

func (m *Monitor) recordFailure(now, sent time.Time, l *link) {
	if l.failures == 0 {
		l.failingSince = sent
	}
	l.suspect = true
	l.failures++
	l.trustedFrom = now.Add(m.verdictDelay())
}

// Report returns the state of the links for the given controller, or nil if there is nothing to report.
func (m *Monitor) Report(now time.Time, controller partition.BrokerID) *Report {
	r := Report{MissesMetadata: m.MissesMetadata(now, controller)}
	for _, to := range slices.Sorted(maps.Keys(m.links)) {
		l := m.links[to]
		if l.epoch == 0 {
			continue
		}
		r.NeedsSurvey = r.NeedsSurvey || m.needsSurvey(now, l)
		switch {
		case l.unreachable:
			r.Unreachable = append(r.Unreachable, to)
			if l.traffic.isStalled(now) || (r.MissesMetadata && to == controller) {
				r.Stalled = append(r.Stalled, to)
			}
		case m.isReachable(now, l):
			r.Reachable = append(r.Reachable, to)
		}
	}
	if !r.NeedsSurvey && len(r.Reachable) == 0 && len(r.Unreachable) == 0 {
		return nil
	}
	return &r
}

// isReachable implements N4.
func (m *Monitor) isReachable(now time.Time, l *link) bool {
	isNarrow := now.Before(l.narrowUntil)
	if !isNarrow && now.Sub(l.lastSuccess) > m.timeout { // the next success is overdue
		return false
	}
	return now.Before(l.lastSuccess.Add(m.successLifetime())) && !now.Before(l.trustedFrom)
}

// A MetadataProgress is what a broker learns about its metadata from a heartbeat that the controller has accepted.
type MetadataProgress struct {
	Controller partition.BrokerID
	Applied    log.Offset // by this broker
	Committed  log.Offset // when the controller received the heartbeat
	IsFenced   bool
}

// RecordMetadataProgress makes the link to the controller suspect if this broker is behind. The controller holds
// the response to an unfenced broker for long enough that it should not be.
func (m *Monitor) RecordMetadataProgress(now time.Time, p MetadataProgress) {
	isBehind := p.Applied < p.Committed
	if isBehind && !p.IsFenced {
		m.suspect(now, p.Controller)
	}
	switch {
	case !isBehind:
		m.behindSince = time.Time{}
	case m.behindSince.IsZero() || p.Controller != m.metadata.Controller || p.Applied != m.metadata.Applied:
		m.behindSince = now
	}
	m.metadata = p
}

// MissesMetadata reports whether rule N7 applies to this broker under the given controller.
func (m *Monitor) MissesMetadata(now time.Time, controller partition.BrokerID) bool {
	isStuck := !m.behindSince.IsZero() && now.Sub(m.behindSince) >= m.retryInterval()
	return isStuck && controller == m.metadata.Controller && m.isUnreachable(controller)
}

// PausesFetching reports whether rule N8 applies to this broker's replica of a partition, which has followed the
// current leader for the given time.
func (m *Monitor) PausesFetching(s *partition.State, followedFor time.Duration) bool {
	if slices.Contains(s.ISR, m.self) || !m.isUnreachable(s.Leader) {
		return false
	}
	hasMinISR := len(s.ELR) == 0 && len(s.LastKnownELR) == 0
	return followedFor < m.timeout || (hasMinISR && m.links[s.Leader].traffic.losesFetches)
}

func (m *Monitor) isUnreachable(id partition.BrokerID) bool {
	return m.links[id] != nil && m.links[id].unreachable
}
