package service

import (
	"context"
	"io"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/statetest"
)

// commands has the key before the colon, and an instruction for the handler after it.
var commands = JSON("commands", func(s string) string { return strings.Split(s, ":")[0] })

// runBuild runs one build of a service until it has handled the values, and returns its log.
func runBuild[S any](t *testing.T, c *samsatest.Cluster, state State[S], fn func(context.Context, string, *S) error, values ...string) string {
	t.Helper()
	f := openFixture(t, Config{Client: c.Client()})
	HandleState(f.App, "sum", commands, state, fn)
	stop := c.Go(t, f.Run)
	for _, value := range values {
		require.NoError(t, commands.Send(t.Context(), f.App, value))
		c.WaitIdle(t)
	}
	stop()
	return f.logged()
}

// storedValues returns all values that were written for a key of the state "totals".
func storedValues(t *testing.T, c *samsatest.Cluster, key string) (values []string) {
	for _, rec := range c.Collect(t, "totals", 0) {
		if rec.Key == key {
			values = append(values, rec.Value)
		}
	}
	return values
}

type (
	olderTotals struct {
		Rides int
		Last  struct{ City string }
	}
	newerTotals struct {
		Rides, Tips int
		Last        struct{ City, Street string }
	}
)

const newerValue = `{"Rides":1,"Tips":5,"Last":{"City":"","Street":"High"}}`

func writeNewerTotals(_ context.Context, _ string, s *newerTotals) error {
	s.Rides, s.Tips, s.Last.Street = 1, 5, "High"
	return nil
}

func updateOlderTotals(ctx context.Context, command string, s *olderTotals) error {
	switch {
	case strings.HasSuffix(command, "ride"):
		s.Rides++
	case strings.HasSuffix(command, "delete"):
		return handle.DeleteState(ctx)
	}
	return nil
}

func TestOlderBuildWithoutMergeWritesOnlyChangesAndWarnsOncePerDroppedField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		older := JSONState[olderTotals]("totals")
		older.Codec.Merge = nil
		runBuild(t, c, JSONState[newerTotals]("totals"), writeNewerTotals, "ann", "bob", "cat")
		log := runBuild(t, c, older, updateOlderTotals, "ann:read", "cat:delete")
		require.Equal(t, []string{newerValue}, storedValues(t, c, "ann"))
		require.NotContains(t, log, "WARN")

		log = runBuild(t, c, older, updateOlderTotals, "ann:ride", "bob:ride")
		require.Equal(t, []string{newerValue, `{"Rides":2,"Last":{"City":""}}`}, storedValues(t, c, "bob"))
		require.Equal(t, 2, strings.Count(log, "WARN"), log)
		require.Contains(t, log, "state=totals field=Tips")
		require.Contains(t, log, "state=totals field=Last.Street")
	})
}

func TestStateKeepsUnknownFieldsUntilTheKeyIsDeleted(t *testing.T) {
	for name, older := range map[string]State[olderTotals]{
		"StructState": StructState[olderTotals]("totals"),
		"JSONState":   JSONState[olderTotals]("totals"),
		"samsa.JSON":  {Codec: samsa.JSON[olderTotals]("totals")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				runBuild(t, c, StructState[newerTotals]("totals"), writeNewerTotals, "ann")
				log := runBuild(t, c, older, updateOlderTotals, "ann:read", "ann:ride", "ann:ride", "ann:delete", "ann:ride")
				require.Equal(t, []string{
					newerValue,
					`{"Rides":2,"Last":{"City":"","Street":"High"},"Tips":5}`,
					`{"Rides":3,"Last":{"City":"","Street":"High"},"Tips":5}`,
					"",
					`{"Rides":1,"Last":{"City":""}}`,
				}, storedValues(t, c, "ann"))
				require.NotContains(t, log, "WARN")
			})
		})
	}
}

func TestOlderBuildRemovesAnElementWithoutAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		runBuild(t, c, JSONState[[]newerTotals]("totals"), func(_ context.Context, _ string, list *[]newerTotals) error {
			*list = []newerTotals{{Rides: 1, Tips: 10}, {Rides: 2, Tips: 20}}
			return nil
		}, "ann")
		log := runBuild(t, c, JSONState[[]olderTotals]("totals"), func(_ context.Context, _ string, list *[]olderTotals) error {
			*list = (*list)[1:]
			return nil
		}, "ann")
		require.Equal(t, `[{"Rides":2,"Last":{"City":"","Street":""},"Tips":20}]`, storedValues(t, c, "ann")[1])
		require.NotContains(t, log, "WARN")
	})
}

func TestProcessKeepsAKeyWhoseOnlyValueIsAnUnknownNestedField(t *testing.T) {
	type older struct {
		Rides int
		Last  struct{ City string } `json:",omitzero"`
	}
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		run := func(register func(*App)) {
			f := openFixture(t, Config{Client: c.Client()})
			register(f.App)
			stop := c.Go(t, f.Run)
			require.NoError(t, commands.Send(t.Context(), f.App, "ann"))
			c.WaitIdle(t)
			stop()
		}
		run(func(a *App) {
			On(NewProcess(a, "sum", JSONState[newerTotals]("totals")), commands, nil, func(_ context.Context, _ string, s *newerTotals) error {
				s.Rides = 1
				s.Last.Street = "High"
				return nil
			})
		})
		run(func(a *App) {
			On(NewProcess(a, "sum", JSONState[older]("totals")), commands, nil, func(_ context.Context, _ string, s *older) error {
				s.Rides = 0
				return nil
			})
		})
		require.Equal(t, `{"Rides":0,"Last":{"City":"","Street":"High"},"Tips":0}`, storedValues(t, c, "ann")[1])
	})
}

func TestFailedMergeKeepsTheStoredValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		runBuild(t, c, StructState[newerTotals]("totals"), writeNewerTotals, "ann")
		state := JSONState[olderTotals]("totals")
		state.Codec.Merge = func(_, _ []byte) ([]byte, error) { return nil, handle.Permanent(io.EOF) }
		log := runBuild(t, c, state, updateOlderTotals, "ann:ride")
		require.Contains(t, log, "merge with the stored value: EOF")
		require.Equal(t, []string{newerValue}, storedValues(t, c, "ann"))
	})
}

func TestStateStoresValuesWithPointerMarshalers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type balance struct{ Cents big.Int }
		c := samsatest.Setup(t)
		runBuild(t, c, StructState[balance]("totals"), func(_ context.Context, _ string, b *balance) error {
			b.Cents.Add(&b.Cents, big.NewInt(2))
			return nil
		}, "ann", "ann")
		require.Equal(t, []string{`{"Cents":2}`, `{"Cents":4}`}, storedValues(t, c, "ann"))
	})
}

// The codec's results share memory with their arguments, and its encoding differs from the stored one.
func TestStateNoticesAChangeInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		runBuild(t, c, JSONState[int]("totals"), func(_ context.Context, _ string, n *int) error { *n = 123; return nil }, "ann")
		state := State[[]byte]{Codec: samsa.TypedTopic[[]byte]{
			Name:   "totals",
			Encode: func(b []byte) ([]byte, error) { return b, nil },
			Decode: func(b []byte) ([]byte, error) { return b[:2], nil },
		}}
		runBuild(t, c, state, func(_ context.Context, _ string, b *[]byte) error { (*b)[0]++; return nil }, "ann", "ann")
		require.Equal(t, []string{"123", "22", "32"}, storedValues(t, c, "ann"))
	})
}

func TestStateGetReturnsACopy(t *testing.T) {
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Dir: dir})
		runBuild(t, c, JSONState[int]("totals"), func(_ context.Context, s string, n *int) error { *n = len(s); return nil }, "ann", "bo", "carl")
		state := State[[]byte]{Codec: samsa.TypedTopic[[]byte]{Name: "totals", Decode: func(b []byte) ([]byte, error) {
			if string(b) == "2" {
				return nil, errNilFunction
			}
			if string(b) == "4" {
				panic("bad value")
			}
			return b, nil
		}}}
		f := openFixture(t, Config{Client: c.Client()})
		for range 2 {
			value, ok, err := state.Get(t.Context(), f.App, "ann")
			require.NoError(t, err)
			require.True(t, ok)
			require.Equal(t, "3", string(value))
			value[0] = 'x'
		}
		_, ok, err := state.Get(t.Context(), f.App, "nobody")
		require.NoError(t, err)
		require.False(t, ok)
		_, _, err = state.Get(t.Context(), f.App, "bo")
		require.ErrorAs(t, err, new(*samsa.DecodeError))
		_, _, err = state.Get(t.Context(), f.App, "carl")
		require.ErrorAs(t, err, new(*samsa.DecodeError))

		require.NoError(t, f.Close())
		_, _, err = state.Get(t.Context(), f.App, "ann")
		require.ErrorIs(t, err, samsa.ErrClosed)
	})
}

func TestHandleStateRefusesRecordsWithAnotherKeyThanTheDeclaredOne(t *testing.T) {
	for name, c := range map[string]struct {
		key     func(string) string
		letters int
	}{
		"same":      {commands.Key, 0},
		"none":      {nil, 0},
		"empty":     {func(string) string { return "" }, 0},
		"panicking": {func(string) string { panic("no key") }, 0},
		"other":     {strings.ToUpper, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, totals := samsatest.Setup(t), JSONState[int]("totals")
			f := openFixture(t, Config{Client: cluster.Client()})
			HandleState(f.App, "sum", JSON("commands", c.key), totals, countRecord)
			cluster.Go(t, f.Run)
			for range 2 {
				require.NoError(t, commands.Send(t.Context(), f.App, "ann:ride"))
			}
			cluster.Advance(t, 10*time.Second)
			total, _, err := totals.Get(t.Context(), f.App, "ann")
			require.NoError(t, err)
			require.Equal(t, 2-c.letters, total, name)
			letters := 0
			for letter, err := range handle.Letters(t.Context(), f.Client(), "sum") {
				require.NoError(t, err)
				require.Equal(t, handle.ReasonDecode, letter.Reason)
				require.Contains(t, letter.Error, `it has "ann", and the declared Key gives "ANN:RIDE"`)
				letters++
			}
			require.Equal(t, c.letters, letters, name)
		})
	}
}

func TestHandleStateRejectsANilFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		HandleState(f.App, "mail", inbox, JSONState[int]("totals"), nil)
		require.ErrorIs(t, f.Close(), errNilFunction)
	})
}
