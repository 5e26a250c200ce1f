package service

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

func TestProcessJoinsInputsByItsOwnKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client())
		c.Go(t, m.Run)
		m.request("first", "lonely")
		m.accept("early")
		c.WaitIdle(t)
		waiting, _, err := rides.Get(t.Context(), m.App, "lonely")
		require.NoError(t, err)
		require.Equal(t, ride{Rider: "rider of lonely"}, waiting)

		m.request("early")
		m.accept("first")
		c.Advance(t, noDriverTimeout-time.Second)
		m.requireDecisions("first matched", "early matched")
		c.Advance(t, time.Second)
		m.requireDecisions("first matched", "early matched", "lonely canceled")
		require.NotContains(t, m.logged(), "level=WARN")
	})
}

func TestProcessPassesTheKeyTimeAndHeadersOfARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f, seen := openFixture(t, Config{Client: c.Client()}), make(chan samsa.Record, 1)
		On(NewProcess(f.App, "p", scriptCounts), inbox, nil, func(ctx context.Context, _ string, _ *int) error {
			rec, _ := handle.Current(ctx)
			seen <- rec
			return nil
		})
		sent := time.Now()
		require.NoError(t, inbox.Send(t.Context(), f.App, "a", Header("tenant", "x")))
		time.Sleep(time.Hour)
		c.Go(t, f.Run)
		rec := <-seen
		require.Equal(t, "a", string(rec.Key))
		require.WithinDuration(t, sent, rec.Time, time.Second)
		require.Contains(t, rec.Headers, samsa.Header{Key: "tenant", Value: []byte("x")})
	})
}

func TestProcessTopicsFollowTheInputsAndAreTrimmed(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		m := openMatching(t, c.Client())
		wide := JSON[string]("wide", nil).With(samsa.TopicConfig{Partitions: 8, Replicas: 3, MinISR: 3})
		On(m.process, wide, nil, func(context.Context, string, *ride) error { return nil })
		c.Go(t, m.Run)
		m.request("a", "b")
		c.Advance(t, noDriverTimeout+3*time.Minute)
		for name, want := range map[string]struct{ partitions, minISR int }{topics.InboxTopic("matching"): {8, 3}, topics.TimerTopic("matching"): {1, 3}} {
			info, err := c.Client().Topic(name).Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, []int{want.partitions, want.minISR}, []int{info.Config.Partitions, info.Config.MinISR})
			require.Negative(t, info.Config.Retention)
			var deleted samsa.Offset
			for _, p := range unexported.KnownPartitions(c.Client(), name) {
				start, end, err := p.Bounds(t.Context())
				require.NoError(t, err)
				for rec := range p.Range(t.Context(), start, end.Offset) {
					require.Fail(t, "a finished record remains", "%v", rec)
				}
				deleted += start
			}
			require.Positive(t, deleted)
		}
	})
}

func TestProcessWarnsIfItCannotTrimItsInbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied atomic.Bool
		denied.Store(true)
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpDelete && r.Topic == topics.InboxTopic("script") && denied.Load() {
				return errPlanned
			}
			return nil
		}}})
		s := openScript(t, c)
		c.Go(t, s.Run)
		s.run("k count")
		const warning = "finished records of a process not deleted"
		c.Advance(t, time.Hour)
		require.NotContains(t, s.logged(), warning)
		c.Advance(t, 10*time.Minute)
		require.Equal(t, 1, strings.Count(s.logged(), warning))
		denied.Store(false)
		c.Advance(t, 2*time.Hour)
		require.Equal(t, 1, strings.Count(s.logged(), warning))
	})
}

func TestProcessKeepsUnfinishedRecordsBeyondTheRetentionOfItsInputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		release := time.Now().Add(30 * 24 * time.Hour)
		On(NewProcess(f.App, "p", scriptCounts), inbox, nil, func(ctx context.Context, value string, _ *int) error {
			if time.Now().Before(release) {
				return handle.Later(time.Until(release), nil)
			}
			return decisions.Send(ctx, f.App, value)
		})
		stop := c.Go(t, f.Run)
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		c.Advance(t, 5*time.Minute)
		stop()
		time.Sleep(time.Until(release))
		f = openFixture(t, Config{Client: c.Client()})
		On(NewProcess(f.App, "p", scriptCounts), inbox, nil, func(ctx context.Context, value string, _ *int) error { return decisions.Send(ctx, f.App, value) })
		c.Go(t, f.Run)
		c.Advance(t, time.Minute)
		f.requireDecisions("a")
	})
}

func TestProcessPausesInsteadOfApplyingItsInputsAgain(t *testing.T) {
	sample.Heavy(t)
	for _, ranFor := range []time.Duration{time.Second, time.Hour} { // before and after the inbox is trimmed
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c)
			stop := c.Go(t, s.Run)
			s.run("k count")
			c.Advance(t, ranFor)
			stop()
			stoppedAt := time.Now()
			require.NoError(t, c.Client().Group("script.inputs").Delete(t.Context()))

			s = openScript(t, c)
			c.Go(t, s.Run)
			require.NoError(t, scriptCommands.Send(t.Context(), s.App, "k count"))
			time.Sleep(time.Minute)
			require.Contains(t, s.logged(), "samsa group reset script.inputs")
			require.NoError(t, c.Client().Group("script.inputs").Reset(t.Context(), samsa.StartAt(stoppedAt), "commands"))
			c.Advance(t, time.Minute)
			count, _, err := scriptCounts.Get(t.Context(), s.App, "k")
			require.NoError(t, err)
			require.Equal(t, 2, count)
		})
	}
}

func TestProcessRefusesAnotherStateUntilItStartsOver(t *testing.T) {
	sample.Heavy(t)
	for _, state := range []string{"renamed", "counts"} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c, "a")
			stop := c.Go(t, s.Run)
			s.run("k count, set a 1h")
			c.Advance(t, 5*time.Minute)
			stop()
			require.NoError(t, c.Client().DeleteTopic(t.Context(), "counts"))
			require.NoError(t, c.Client().Group("script").Delete(t.Context()))
			start := func() (*appFixture, func()) {
				f := openFixture(t, Config{Client: c.Client()})
				On(NewProcess(f.App, "script", JSONState[int](state)), scriptCommands, nil, func(ctx context.Context, command string, _ *int) error {
					return decisions.Send(ctx, f.App, command)
				})
				return f, c.Go(t, f.Run)
			}
			f, stop := start()
			time.Sleep(time.Minute)
			stop()
			require.Contains(t, f.logged(), `stop process \"script\", and delete the groups`)

			for _, group := range []string{"script.inputs", "script.timers"} {
				require.NoError(t, c.Client().Group(group).Delete(t.Context()))
			}
			for topic := range strings.FieldsSeq(regexp.MustCompile(`and the topics ([^"]+)`).FindStringSubmatch(f.logged())[1]) {
				if err := c.Client().DeleteTopic(t.Context(), topic); !errors.Is(err, samsa.ErrUnknownTopic) {
					require.NoError(t, err)
				}
			}
			f, _ = start()
			c.Advance(t, 2*time.Hour)
			f.requireDecisions("k count, set a 1h")
		})
	}
}

func TestRemovedInputIsNoHealthProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c)
		On(s.process, inbox, nil, func(context.Context, string, *int) error { return nil })
		stop := c.Go(t, s.Run)
		samsatest.SeedKeyed(t, c, inbox, "read")
		c.WaitIdle(t)
		stop()
		samsatest.SeedKeyed(t, c, inbox, "read")
		time.Sleep(time.Hour)
		problems := func() string {
			report := health.Check(t.Context(), health.Config{Client: c.Client()})
			return fmt.Sprint(slices.DeleteFunc(report.Problems, func(p health.Problem) bool { return p.Kind != health.StalledGroup }))
		}
		require.Contains(t, problems(), "Start process script")
		c.Go(t, openScript(t, c).Run)
		c.WaitIdle(t)
		require.Equal(t, "[]", problems())
	})
}

func TestRecordWithoutKeyBecomesDeadLetterAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "t")
		c.Go(t, s.Run)
		s.run("") // the key function panics
		m := openMatching(t, c.Client())
		c.Go(t, m.Run)
		m.request("")
		c.Seed(t, "requests", samsatest.Record{Key: "k", Value: "{"})
		_, err := m.Producer().Send(t.Context(), samsa.Record{Topic: "requests", Key: []byte("k")})
		require.NoError(t, err)
		c.WaitIdle(t)
		c.Seed(t, topics.InboxTopic("matching"), samsatest.Record{Key: "k", Value: "{}"})
		c.WaitIdle(t)
		require.Contains(t, strings.Join(s.deadLetterErrors("script.inputs"), ""), "the key function")
		letters := m.deadLetterErrors("matching.inputs")
		require.Len(t, letters, 3)
		require.Contains(t, strings.Join(letters, ""), `the record has no key for process "matching"`)
		require.Contains(t, strings.Join(letters, ""), "pass nil to service.On")
		require.Contains(t, strings.Join(m.deadLetterErrors("matching"), ""), "may write to its inbox")
	})
}

func TestProcessRejectsMistakenRegistrations(t *testing.T) {
	apply := func(context.Context, string, *int) error { return nil }
	valid := func(a *App, options ...HandlerOption) *Process[int] {
		p := NewProcess(a, "p", scriptCounts, options...)
		On(p, inbox, nil, apply)
		return p
	}
	for want, register := range map[string]func(*App){
		"it has no input":           func(a *App) { NewProcess(a, "p", scriptCounts) },
		"the name is empty":         func(a *App) { On(NewProcess(a, "", scriptCounts), inbox, nil, apply) },
		"the limit is 199":          func(a *App) { NewProcess(a, strings.Repeat("p", 200), scriptCounts) },
		"cannot be renamed":         func(a *App) { valid(a, func(c *handle.Config) { c.FormerGroup = "q" }) },
		"an option changes Topics":  func(a *App) { valid(a, func(c *handle.Config) { c.Topics = []string{"x"} }) },
		`process "p": it is regist`: func(a *App) { valid(a); valid(a) },
		`group "p.inputs": it is r`: func(a *App) { valid(a); Handle(a, "p.inputs", inbox, ignoreValue) },
		"is already updated by":     func(a *App) { valid(a); HandleState(a, "q", inbox, scriptCounts, apply) },
		"handle both cases":         func(a *App) { On(valid(a), inbox, nil, apply) },
		`"outbox": the function is`: func(a *App) { On(valid(a), outbox, nil, nil) },
		"it has no Codec.Decode":    func(a *App) { On(valid(a), Topic[string]{Codec: samsa.TypedTopic[string]{Name: "x"}}, nil, apply) },
		"the process itself writes": func(a *App) { On(valid(a), JSON[string]("counts", nil), nil, apply) },
		"two declarations":          func(a *App) { a.Sends(outbox.With(samsa.TopicConfig{Partitions: 1})); On(valid(a), outbox, nil, apply) },
		"a name has 1 to 100 bytes": func(a *App) { valid(a).OnTimer("", apply) },
		"bytes of UTF-8":            func(a *App) { valid(a).OnTimer("\xff", apply) },
		`timer "t": the function`:   func(a *App) { valid(a).OnTimer("t", nil) },
		`timer "t": it is regist`:   func(a *App) { p := valid(a); p.OnTimer("t", apply); p.OnTimer("t", apply) },
		"ExpireAfter got 60ns":      func(a *App) { valid(a).ExpireAfter(60) },
		"was called twice":          func(a *App) { p := valid(a); p.ExpireAfter(time.Millisecond); p.ExpireAfter(time.Hour) },
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := openFixture(t, Config{Client: c.Client()})
				register(f.App)
				require.ErrorContains(t, f.Run(t.Context()), want)
				require.Empty(t, unexported.KnownTopics(c.Client()))
			})
		})
	}
}

func TestProcessRunsWithTheGrantsOfItsApp(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		m := registerMatching(f.openAs("matcher"))
		grants := m.Grants("matcher")
		require.NoError(t, f.Client().Grant(t.Context(), grants...))
		f.cluster.Go(t, m.Run)
		f.request("a", "b")
		f.accept("a")
		f.cluster.Advance(t, noDriverTimeout+3*time.Minute)
		f.requireDecisions("a matched", "b canceled")
		require.NotContains(t, m.logged(), "level=WARN")
		require.Equal(t, grants, m.Grants("matcher"))
		start, _, err := f.Client().Topic(topics.TimerTopic("matching")).Partition(0).Bounds(t.Context())
		require.NoError(t, err)
		require.Positive(t, start)
	})
}

func TestProcessNamesItsMissingGrant(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		client, err := f.cluster.DialAs(t.Context(), "matcher")
		require.NoError(t, err)
		defer client.Close()
		m := openMatching(t, client)
		missing := samsa.Grant{Principal: "matcher", May: samsa.MayRunProcess, Name: "matching"}
		for _, g := range m.Grants("matcher") {
			if g != missing {
				require.NoError(t, f.Client().Grant(t.Context(), g))
			}
		}
		defer f.cluster.Go(t, m.Run)()
		f.request("a")
		time.Sleep(time.Minute)
		require.Contains(t, m.logged(), "samsa acl grant matcher process matching")
		require.NoError(t, f.Client().Grant(t.Context(), missing))
		time.Sleep(noDriverTimeout + time.Minute)
		f.requireDecisions("a canceled")
	})
}

func TestTimersNameTheMissingGrantForAnInput(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		client, err := f.cluster.DialAs(t.Context(), "matcher")
		require.NoError(t, err)
		defer client.Close()
		m := openMatching(t, client)
		require.NoError(t, f.Client().Grant(t.Context(), m.Grants("matcher")...))
		stop := f.cluster.Go(t, m.Run)
		f.request("a")
		f.cluster.WaitIdle(t)
		stop()

		require.NoError(t, inbox.Create(t.Context(), f.App))
		m = openMatching(t, client)
		On(m.process, inbox, nil, func(context.Context, string, *ride) error { return nil })
		defer f.cluster.Go(t, m.Run)()
		time.Sleep(noDriverTimeout + time.Minute)
		f.requireDecisions()
		require.Regexp(t, "the timers of process.*samsa acl grant matcher handle inbox -group matching.inputs", m.logged())
		require.NotContains(t, m.logged(), "send inbox")
	})
}

func TestRestoreOfSelectedTopicsIncludesTheTimersOfTheirProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, store := samsatest.Setup(t), storetest.Memory()
		m := openMatching(t, old.Client())
		stop := old.Go(t, m.Run)
		m.request("a", "b", "c")
		m.accept("a")
		old.WaitIdle(t)
		stop()
		_, err := backup.Once(t.Context(), old.Client(), store, backup.Config{})
		require.NoError(t, err)

		c := samsatest.Setup(t)
		_, err = backup.Restore(t.Context(), c.Client(), store, backup.RestoreConfig{Topics: []string{"requests", "acceptances", "rides", "decisions"}})
		require.NoError(t, err)
		m = openMatching(t, c.Client())
		m.accept("b")
		time.Sleep(time.Hour)
		c.Go(t, m.Run)
		c.Advance(t, time.Minute)
		m.requireDecisions("a matched", "b matched", "c canceled")
	})
}

func numbered(format string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}
