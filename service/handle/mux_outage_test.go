package handle_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// routeByKind passes the records of the kind "mail" to mail, and accepts all others. The nested
// muxes have equal routes, which must not share their outages.
func routeByKind(f *fixture, mail handle.Func) handle.Func {
	mux := func(routes ...handle.Route) handle.Func {
		m, err := handle.NewMux(routes...)
		require.NoError(f, err)
		return m.Handle
	}
	return mux(
		handle.Route{Header: "kind", Value: "mail", Func: mux(handle.Route{Func: mail})},
		handle.Route{Header: "kind", Value: "audit", Func: mux(handle.Route{Func: noopHandler})},
	)
}

func ofKind(kind string, recs ...samsa.Record) []samsa.Record {
	for i := range recs {
		recs[i].Headers = []samsa.Header{{Key: "kind", Value: []byte(kind)}}
	}
	return recs
}

// sendSteadily sends good records of a kind for the time d.
func sendSteadily(f *fixture, kind string, d time.Duration) {
	const interval = 5 * time.Second
	for range d / interval {
		time.Sleep(interval)
		f.produce(ofKind(kind, keyed("steady", "good"))...)
	}
}

func twoAttemptsConfig(maxOutage time.Duration) handle.Config {
	cfg := patientConfig("orders", maxOutage)
	cfg.Attempts = 2
	cfg.Backoff = func(int) time.Duration { return 20 * time.Second }
	return cfg
}

func TestRouteWaitsForItsOutageWhileAnotherSucceeds(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		const records = 400 // most move to the wait topic
		f.produce(ofKind("mail", numbered(records, strconv.Itoa)...)...)
		mail := downFor(3 * time.Minute)
		for range 3 {
			stop := f.startHandlers(twoAttemptsConfig(time.Hour), routeByKind(f, mail.handle))
			sendSteadily(f, "audit", 80*time.Second)
			require.NoError(f, stop())
		}
		require.Empty(f, f.deadLetters())
		require.EqualValues(f, records, mail.handled.Load())
	})
}

func TestOutageOfARouteEndsOnTimeDespiteRestarts(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(ofKind("mail", keyed("k", "poison"))...)
		for _, deadLetters := range []int{0, 0, 1} {
			stop := f.startHandlers(twoAttemptsConfig(150*time.Second), routeByKind(f, downFor(0).handle))
			sendSteadily(f, "audit", time.Minute)
			require.NoError(f, stop())
			require.Len(f, f.deadLetters(), deadLetters)
		}
	})
}

func TestBadRecordIsNotHeldInOrBeforeAWorkingRoute(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(ofKind("mail", keyed("k", "poison"), keyed("l", "unsigned"))...)
		routes := routeByKind(f, downFor(0).handle)
		f.startHandlers(twoAttemptsConfig(time.Hour), func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "unsigned" {
				return errors.New("no signature")
			}
			return routes(ctx, rec)
		})
		sendSteadily(f, "mail", 30*time.Second)
		require.Len(f, f.deadLetters(), 2)
	})
}

func TestFailingKeyLosesItsAttemptsOnlyIfItsRouteWorks(t *testing.T) {
	for succeeding, attempts := range map[string]int{"mail": 1, "audit": 2} {
		withFixture(t, func(f *fixture) {
			f.startHandlers(twoAttemptsConfig(0), routeByKind(f, downFor(0).handle))
			for range 2 {
				f.produce(ofKind("mail", keyed("k", "poison"))...)
				sendSteadily(f, succeeding, 40*time.Second)
			}
			dead := f.deadLetters()
			require.Len(f, dead, 2)
			require.Equal(f, attempts, dead[1].Attempts, succeeding)
		})
	}
}
