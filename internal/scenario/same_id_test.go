package scenario

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// rejectedRegistrations returns the log messages about rejected broker registrations, with their
// attributes.
func (h *logRecorder) rejectedRegistrations() (texts []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		text := r.Message
		r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
		if strings.HasPrefix(text, "registration refused") {
			texts = append(texts, text)
		}
	}
	return texts
}

// brokerOpener returns a function that opens an in-memory broker at a given address. If the broker
// is a voter, that address also replaces its entry in its copy of voters.
func brokerOpener(t *testing.T, network *transport.Network, voters []samsa.Voter) func(samsa.BrokerID, string, slog.Handler) *samsa.Broker {
	return func(id samsa.BrokerID, addr string, logs slog.Handler) *samsa.Broker {
		voters := slices.Clone(voters)
		if at := slices.IndexFunc(voters, func(v samsa.Voter) bool { return v.ID == id }); at >= 0 {
			voters[at].Addr = addr
		}
		b, err := samsa.Open(t.Context(), samsa.Config{ID: id, Addr: addr, Transport: network, Voters: voters, Logger: slog.New(logs)})
		require.NoError(t, err)
		t.Cleanup(func() { _ = b.Close() })
		return b
	}
}

// A broker with the same ID as a live broker reports the conflict and the other broker's address.
// It joins the cluster once the other broker has stopped.
func TestDuplicateBrokerIDIsReportedWithAddress(t *testing.T) {
	for name, voters := range map[string][]samsa.Voter{
		"non-voter": {{ID: 1, Addr: "a"}},
		"voter":     {{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open, logs := brokerOpener(t, transport.NewNetwork(), voters), newLogRecorder(slog.LevelWarn)
				open(1, "a", slog.DiscardHandler)
				first := open(2, "b", slog.DiscardHandler)
				open(3, "c", slog.DiscardHandler)
				require.NoError(t, readyWithin(t, first, 10*time.Second))

				second := open(2, "d", logs)
				require.ErrorContains(t, readyWithin(t, second, time.Second),
					`broker 2 is not ready: another live broker has ID 2, at "b"; give each broker an ID of its own`)
				time.Sleep(time.Minute)
				require.Equal(t, []string{"registration refused; another live broker has this ID broker=2 address=b"}, logs.rejectedRegistrations())
				require.NoError(t, readyWithin(t, first, time.Second))

				require.NoError(t, first.Close())
				require.NoError(t, readyWithin(t, second, 10*time.Second))
			})
		})
	}
}

// A broker that lost its disk returns with an empty directory before the controller has noticed its
// absence. Its ID is not a duplicate, so it must not log a warning.
func TestBrokerWithNewDiskIsNotLoggedAsDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, logs := transport.NewNetwork(), newLogRecorder(slog.LevelWarn)
		open := brokerOpener(t, network, []samsa.Voter{{ID: 1, Addr: "a"}})
		open(1, "a", slog.DiscardHandler)
		require.NoError(t, readyWithin(t, open(2, "b", slog.DiscardHandler), 10*time.Second))
		network.Pause("b") // its machine hangs rather than refusing connections
		defer network.Heal()
		again := open(2, "d", logs)
		require.ErrorContains(t, readyWithin(t, again, time.Second), "ID 2")
		require.NoError(t, readyWithin(t, again, 10*time.Second))
		require.Empty(t, logs.rejectedRegistrations())
	})
}
