package connectivity

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

const timeout = 3 * time.Second

type ids = []partition.BrokerID

// A path returns how long a probe takes, and whether it succeeds. It is called when the probe is sent.
type path func(p Probe) (took time.Duration, ok bool)

func working(Probe) (time.Duration, bool)  { return 0, true }
func refusing(Probe) (time.Duration, bool) { return 0, false }
func silent(p Probe) (time.Duration, bool) { return p.Timeout, false }

func withoutJumboFrames(p Probe) (time.Duration, bool) {
	if p.Bytes == JumboProbeBytes {
		return silent(p)
	}
	return working(p)
}

// A harness runs the monitor of broker 1, whose peers are 2 and 3.
type harness struct {
	*Monitor
	now      time.Time
	brokers  []partition.Broker
	paths    map[partition.BrokerID]path
	inFlight []flight
	sent     []Probe
	changes  []Change
}

type flight struct {
	Probe
	ends time.Time
	ok   bool
}

func newHarness() *harness {
	return &harness{
		Monitor: NewMonitor(1, timeout),
		now:     time.Unix(1e9, 0),
		brokers: []partition.Broker{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 2}, {ID: 3, Epoch: 3}},
		paths:   map[partition.BrokerID]path{2: working, 3: working},
	}
}

// run lets d pass in steps, and includes the events at its end.
func (h *harness) run(d time.Duration) {
	end := h.now.Add(d)
	for h.step(); h.now.Before(end); h.step() {
		h.now = h.now.Add(100 * time.Millisecond)
	}
}

func (h *harness) step() {
	for busy := true; busy; {
		probes, _ := h.StartProbes(h.now, h.brokers)
		for _, p := range probes {
			took, ok := h.paths[p.To](p)
			h.sent = append(h.sent, p)
			h.inFlight = append(h.inFlight, flight{p, h.now.Add(took), ok})
		}
		var pending []flight
		for _, f := range h.inFlight {
			if f.ends.After(h.now) {
				pending = append(pending, f)
			} else if change := h.EndProbe(h.now, f.Probe, f.ok, 0); change != Unchanged {
				h.changes = append(h.changes, change)
			}
		}
		busy = len(pending) < len(h.inFlight)
		h.inFlight = pending
	}
}

func (h *harness) breakLink(to partition.BrokerID) {
	h.paths[to] = silent
	h.suspect(h.now, to)
	h.run(2 * timeout)
}

func TestMonitorIsIdleUntilSomethingFails(t *testing.T) {
	h := newHarness()
	h.suspect(h.now, 1)
	h.suspect(h.now, 9)
	h.run(time.Minute)
	require.Empty(t, h.sent)
	require.Nil(t, h.Report(h.now, 3))

	h.suspect(h.now, 2)
	require.True(t, h.Report(h.now, 3).NeedsSurvey)
	h.run(time.Minute)
	require.Len(t, h.sent, 2)
	require.Nil(t, h.Report(h.now, 3))
	_, next := h.StartProbes(h.now, h.brokers)
	require.Zero(t, next)
}

func TestMonitorFindsBrokerUnreachableAfterTwoTimeouts(t *testing.T) {
	for name, broken := range map[string]path{"refusing": refusing, "silent": silent, "without jumbo frames": withoutJumboFrames} {
		t.Run(name, func(t *testing.T) {
			h := newHarness()
			h.paths[2] = broken
			h.suspect(h.now, 2)
			h.run(2*timeout - 100*time.Millisecond)
			require.Equal(t, &Report{NeedsSurvey: true}, h.Report(h.now, 3))
			h.run(100 * time.Millisecond)
			require.Equal(t, &Report{Unreachable: ids{2}, NeedsSurvey: true}, h.Report(h.now, 3))

			h.run(time.Hour)
			h.paths[2] = working
			h.suspect(h.now, 2)
			h.run(timeout)
			require.Equal(t, []Change{BecameUnreachable, Recovered}, h.changes)
		})
	}
}

func TestFailedProbesAloneSustainNoSurveyAndBackOff(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	h.run(timeout)
	require.Equal(t, &Report{Unreachable: ids{2}}, h.Report(h.now, 3))
	h.sent = nil
	h.run(30 * timeout)
	require.Len(t, h.sent, 10)

	h.paths[2] = working
	h.run(3 * timeout)
	require.Equal(t, []Change{BecameUnreachable, Recovered}, h.changes)
}

func TestMonitorToleratesSlowness(t *testing.T) {
	t.Run("a narrow link gets no jumbo probe", func(t *testing.T) {
		h := newHarness()
		h.paths[2] = func(p Probe) (time.Duration, bool) { return time.Second, p.Bytes == probeBytes }
		for range 2 {
			h.Survey(h.now)
			h.run(timeout)
		}
		require.Equal(t, &Report{Reachable: ids{2, 3}}, h.Report(h.now, 3))
	})
	t.Run("a jumbo probe would take most of a second", func(t *testing.T) {
		h := newHarness()
		h.paths[2] = func(Probe) (time.Duration, bool) { return 170 * time.Millisecond, true }
		h.suspect(h.now, 2)
		h.run(timeout)
		require.Len(t, h.sent, 1)
	})
	t.Run("one probe of a suspended process", func(t *testing.T) {
		h := newHarness()
		h.paths[2] = func(Probe) (time.Duration, bool) { return time.Hour, false }
		h.suspect(h.now, 2)
		h.run(time.Hour)
		require.Empty(t, h.changes)
	})
	t.Run("large responses arrive", func(t *testing.T) {
		h := newHarness()
		h.paths[2] = silent
		for range 10 {
			h.suspect(h.now, 2)
			h.run(5 * time.Second)
			h.RecordTransfer(h.now, 2, JumboProbeBytes)
		}
		require.Empty(t, h.changes)
	})
	t.Run("a busy process", func(t *testing.T) {
		h := newHarness()
		h.suspect(h.now, 2)
		for range 3 {
			probes, _ := h.StartProbes(h.now, h.brokers)
			h.now = h.now.Add(timeout)
			require.Equal(t, Unchanged, h.EndProbe(h.now, probes[0], false, 2*timeout))
		}
	})
}

func TestSmallResponsesDoNotClearALink(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	require.False(t, h.RecordTransfer(h.now, 2, JumboProbeBytes-1))
	require.True(t, h.RecordTransfer(h.now, 2, JumboProbeBytes))
}

// A controller that saw one link as reachable and the other as unreachable would move a leader in vain.
func TestLinksThatFailAndHealTogetherNeverDiffer(t *testing.T) {
	sample.Heavy(t)
	const step = 100 * time.Millisecond
	for _, broken := range []path{refusing, silent} {
		for phase := time.Duration(0); phase < timeout; phase += 3 * step {
			for duration := 5 * time.Second; duration < 15*time.Second; duration += 7 * step {
				h := newHarness()
				surveyFor := func(d time.Duration) {
					for end := h.now.Add(d); h.now.Before(end); h.run(step) {
						h.Survey(h.now)
						r := h.Report(h.now, 3)
						require.False(t, r.cannotReach(2) && r.Reaches(3) || r.cannotReach(3) && r.Reaches(2), "phase %v, duration %v", phase, duration)
					}
				}
				surveyFor(timeout + phase)
				h.paths = map[partition.BrokerID]path{2: broken, 3: broken}
				h.suspect(h.now, 2)
				surveyFor(duration)
				h.paths = map[partition.BrokerID]path{2: working, 3: working}
				surveyFor(4 * timeout)
				require.Equal(t, &Report{Reachable: ids{2, 3}}, h.Report(h.now, 3))
			}
		}
	}
}

// Two probes fail in different faults and form a verdict. The other link has worked between the faults.
func TestSuccessBetweenTwoFaultsExpiresBeforeAVerdict(t *testing.T) {
	const step = 100 * time.Millisecond
	for phase := step; phase < timeout; phase += step {
		h := newHarness()
		surveyFor := func(d time.Duration) {
			for end := h.now.Add(d); h.now.Before(end); h.run(step) {
				h.Survey(h.now)
				r := h.Report(h.now, 3)
				require.False(t, r.cannotReach(2) && r.Reaches(3), "phase %v", phase)
			}
		}
		h.suspect(h.now, 3) // shifts the probes of this link
		h.run(phase)
		surveyFor(3*timeout - step)
		require.True(t, h.Report(h.now, 3).Reaches(3))
		h.paths[2] = silent
		surveyFor(timeout)
		h.paths[3] = silent
		surveyFor(2 * timeout)
		require.True(t, h.Report(h.now, 3).cannotReach(2))
	}
}

func TestSuccessOutlastsTheProbeIntervalOnlyOnANarrowLink(t *testing.T) {
	h := newHarness()
	h.paths[2] = func(Probe) (time.Duration, bool) { return timeout / narrowLinkDivisor, true }
	for range 7 {
		h.Survey(h.now)
		h.run(time.Second)
	}
	require.Equal(t, ids{2, 3}, h.Report(h.now, 3).Reachable)
	due := h.links[3].lastSuccess.Add(timeout)
	require.Equal(t, ids{2, 3}, h.Report(due, 3).Reachable)
	require.Equal(t, ids{2}, h.Report(due.Add(1), 3).Reachable)
	require.Equal(t, ids{2}, h.Report(due.Add(time.Second), 3).Reachable)
}

func TestRestartedBrokerIsProbedAnew(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	h.brokers[1].Fenced = true
	h.sent = nil
	h.run(time.Minute)
	require.Empty(t, h.sent)
	require.Nil(t, h.Report(h.now, 3))

	h.brokers[1] = partition.Broker{ID: 2, Epoch: 20}
	h.run(timeout)
	require.Nil(t, h.Report(h.now, 3))
	h.run(timeout)
	require.True(t, h.Report(h.now, 3).cannotReach(2))
}

func TestMissesMetadataOnlyIfStuckBehindUnreachableController(t *testing.T) {
	behind := MetadataProgress{Controller: 2, Applied: 5, Committed: 9}
	tests := map[string]struct {
		controllerPath path
		later          MetadataProgress
		want           bool
	}{
		"stuck":                   {silent, behind, true},
		"stuck on a working link": {working, behind, false},
		"advancing":               {silent, MetadataProgress{Controller: 2, Applied: 6, Committed: 9}, false},
		"current":                 {silent, MetadataProgress{Controller: 2, Applied: 9, Committed: 9}, false},
		"another controller":      {silent, MetadataProgress{Controller: 3, Applied: 5, Committed: 9}, false},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHarness()
			h.paths[2] = test.controllerPath
			h.breakLink(3)
			h.RecordMetadataProgress(h.now, behind)
			h.run(2 * timeout)
			require.False(t, h.MissesMetadata(h.now, 3), "the verdict concerns one controller")
			h.RecordMetadataProgress(h.now, test.later)
			require.Equal(t, test.want, h.MissesMetadata(h.now, test.later.Controller))
			require.Equal(t, test.want, h.Report(h.now, test.later.Controller).MissesMetadata)
		})
	}
}

func TestReplicaOutsideTheISRPausesFetchingFromANewUnreachableLeader(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	require.True(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{2, 3}}, 0))
	require.False(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{2, 3}}, timeout))
	require.False(t, h.PausesFetching(&partition.State{Leader: 3, ISR: ids{2, 3}}, 0))
	require.False(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{1, 2}}, 0))
	require.True(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{2}, ELR: ids{1}}, 0))
}

func TestEchoIsAsLargeAsTheProbe(t *testing.T) {
	require.Nil(t, Echo(make([]byte, 100)))
	for _, size := range []int{probeBytes, JumboProbeBytes} {
		w := wire.NewWriter(nil)
		Probe{Bytes: size}.Pad(w)
		require.InDelta(t, size, len(w.Bytes()), 16)
		require.InDelta(t, size, len(Echo(w.Bytes())[0]), 16)
	}
	require.Len(t, Echo(make([]byte, 1<<20))[0], JumboProbeBytes)
}
