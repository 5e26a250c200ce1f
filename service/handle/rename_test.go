package handle_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

func groupConfig(group, former string) handle.Config {
	return handle.Config{Group: group, FormerGroup: former, Topics: []string{"orders"}}
}

// pauses returns the pauses that a health check of another client finds.
func (f *fixture) pauses() string {
	var all []string
	for _, p := range health.Check(f.Context(), health.Config{Client: f.cluster.Broker(1).Client()}).Problems {
		if p.Kind == health.PausedHandler || p.Kind == health.PausedState {
			all = append(all, string(p.Kind)+": "+p.Message)
		}
	}
	return strings.Join(all, "\n")
}

func (f *fixture) requireGroups(want ...string) {
	f.Helper()
	groups, err := f.client.Groups(f.Context())
	require.NoError(f, err)
	require.Equal(f, want, groups)
}

// handleAsMail has the group "mail" handle one record, and stops it.
func (f *fixture) handleAsMail(value string) {
	f.send("orders", value)
	f.runHandlersBriefly(groupConfig("mail", ""), f.recordingHandler("mail "))
}

func TestRollingRenameAndRollbackHandleEachRecordOnce(t *testing.T) {
	sample.Heavy(t)
	for _, start := range []samsa.Start{samsa.StartEarliest, samsa.StartLatest} {
		withFixture(t, func(f *fixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
			var want []string
			sendFor := func(seconds int, group string) {
				for range seconds {
					value := strconv.Itoa(len(want))
					want = append(want, group+" "+value)
					f.produce(keyed(value, value))
					time.Sleep(time.Second)
				}
			}
			deploy := func(group, former string) (stop func()) {
				cfg, record := groupConfig(group, former), f.recordingHandler(group+" ")
				cfg.Topics, cfg.Consumer.Start = []string{"ord*"}, start
				first := f.startHandlers(cfg, record)
				second := f.startBatchHandlers(cfg, func(ctx context.Context, recs []samsa.Record) error {
					for _, rec := range recs {
						_ = record(ctx, rec)
					}
					return nil
				})
				time.Sleep(10 * time.Second)
				return func() { require.NoError(f, first()); second() }
			}
			stop, running := deploy("mail", ""), "mail"
			for _, names := range [][2]string{{"post", "mail"}, {"mail", ""}, {"post", "mail"}, {"letters", "post"}, {"mail", ""}} {
				stopNext := deploy(names[0], names[1])
				sendFor(5, running)
				require.Empty(f, f.pauses())
				stop()
				stop, running = stopNext, names[0]
				sendFor(20, running)
				f.requireHandled(want...)
				f.requireGroups(running)
			}
			f.requireLogged(0, "level=WARN")
			f.requireLogged(0, "level=ERROR")
		})
	}
}

func TestRenameKeepsUnfinishedRecordsAndSkipsLaterFinishedOnes(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("a", "unfinished"), keyed("b", "finished"))
		f.runHandlersBriefly(groupConfig("mail", ""), func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Key) == "a" {
				return handle.Later(10*time.Second, nil)
			}
			return f.recordingHandler("mail ")(ctx, rec)
		})
		f.startHandlers(groupConfig("post", "mail"), f.recordingHandler("post "))
		time.Sleep(time.Minute)
		f.requireHandled("mail finished", "post unfinished")
	})
}

func TestRenameWaitsUntilDeadLettersAreDropped(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "dead")
		f.runHandlersBriefly(groupConfig("mail", ""), rejectingHandler)
		f.send("orders", "next")
		stop := f.startHandlers(groupConfig("post", "mail"), f.recordingHandler(""))
		time.Sleep(9 * time.Minute)
		require.Regexp(f, "^paused_handler: Handlers of group post .*samsa dead list mail", f.pauses())
		f.requireLogged(1, `level=ERROR msg="handlers are paused"`)
		require.NoError(f, stop())
		time.Sleep(4 * time.Minute)
		require.Empty(f, f.pauses(), "no handler is waiting")

		f.startHandlers(groupConfig("post", "mail"), f.recordingHandler(""))
		time.Sleep(time.Minute)
		f.requireHandled()
		require.NoError(f, handle.Drop(f.Context(), f.client, "mail", f.deadLetters()...))
		time.Sleep(15 * time.Second)
		f.requireHandled("next")
		require.Empty(f, health.Check(f.Context(), health.Config{Client: f.client}).Problems)
	})
}

func TestRenameReportsFormerMembersThatDoNotStop(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.startHandlers(groupConfig("mail", ""), noopHandler)
		time.Sleep(time.Second)
		f.startHandlers(groupConfig("post", "mail"), noopHandler)
		time.Sleep(4 * time.Minute)
		require.Empty(f, f.pauses())
		time.Sleep(2 * time.Minute)
		require.Contains(f, f.pauses(), "waiting for its members to stop")
		f.requireLogged(1, `level=WARN msg="handlers are paused"`)
	})
}

func TestInterruptedRenameCopiesTheLatestProgress(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.handleAsMail("1")
		f.deniedOperations.Store("write mail.dead", true)
		f.runHandlersBriefly(groupConfig("post", "mail"), f.recordingHandler("post "))
		f.deniedOperations.Clear()
		f.handleAsMail("2")
		f.send("orders", "3")
		f.runHandlersBriefly(groupConfig("post", "mail"), f.recordingHandler("post "))
		f.requireHandled("mail 1", "mail 2", "post 3")
	})
}

func TestRenameOverwritesNoProgress(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.handleAsMail("1")
		f.send("orders", "2")
		f.runHandlersBriefly(groupConfig("post", "mail"), f.recordingHandler("post "))
		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest, "orders"))
		f.runHandlersBriefly(groupConfig("post", "mail"), f.recordingHandler("post "))
		f.requireHandled("mail 1", "post 2")

		f.runHandlersBriefly(handle.Config{Group: "tax", FormerGroup: "mail", Topics: []string{"refunds"}}, noopHandler)
		f.requireGroups("mail", "post", "tax")
		f.requireLogged(2, "former group not taken over")
	})
}

func TestMemberThatMissedTheRenameRepeatsNothing(t *testing.T) {
	for _, start := range []samsa.Start{samsa.StartEarliest, samsa.StartLatest} {
		withFixture(t, func(f *fixture) {
			cfg := groupConfig("mail", "")
			cfg.Consumer.Start = start
			f.startHandlers(cfg, f.recordingHandler("mail "))
			time.Sleep(time.Second)
			f.send("orders", "1")
			time.Sleep(5 * time.Second)
			f.cluster.Cut(0, 1)
			f.client = f.cluster.Broker(1).Client()
			f.startHandlers(groupConfig("post", "mail"), f.recordingHandler("post "))
			time.Sleep(2 * time.Minute)
			f.cluster.Heal()
			time.Sleep(time.Minute)
			f.send("orders", "2")
			time.Sleep(time.Minute)
			f.requireHandled("mail 1", "post 2")
		})
	}
}

func TestFormerNameIsRememberedForAWeek(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.client = f.cluster.Broker(1).Client()
		f.handleAsMail("1")
		f.runHandlersBriefly(groupConfig("post", "mail"), noopHandler)
		time.Sleep(6 * 24 * time.Hour)
		require.Contains(f, unexported.KnownTopics(f.client), "mail.dead")
		time.Sleep(2 * 24 * time.Hour)
		require.False(f, slices.ContainsFunc(unexported.KnownTopics(f.client), func(name string) bool { return strings.HasPrefix(name, "mail.") }))
	})
}

func TestRenameWithdrawsAnObstacleThatIsFixedDuringTheDeploy(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "dead")
		f.startHandlers(groupConfig("mail", ""), rejectingHandler)
		time.Sleep(time.Second)
		f.startHandlers(groupConfig("post", "mail"), noopHandler)
		time.Sleep(5 * time.Second)
		require.Contains(f, f.pauses(), "samsa dead list mail")
		require.NoError(f, handle.Drop(f.Context(), f.client, "mail", f.deadLetters()...))
		time.Sleep(15 * time.Second)
		require.Empty(f, f.pauses())
	})
}

func TestAnotherProgramDoesNotTakeRenamedGroupsProgress(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.handleAsMail("first")
		f.runHandlersBriefly(groupConfig("post", "mail"), f.recordingHandler("post "))
		part := f.client.Topic("mail.dead").Partition(0)
		var marker samsa.Record
		for rec, err := range part.Range(f.Context(), 0, -1) {
			require.NoError(f, err)
			marker = samsa.Record{Topic: rec.Topic, Key: rec.Key, Value: rec.Value, Headers: slices.Clone(rec.Headers)}
		}
		require.Equal(f, "samsa-renamed-by", marker.Headers[1].Key)
		marker.Headers[1].Value = []byte("example.com/other")
		f.produce(marker)

		f.startHandlers(groupConfig("mail", ""), f.recordingHandler("new "))
		time.Sleep(time.Minute)
		require.Contains(f, f.pauses(), "reserved for a rollback of program 'example.com/other'")
		f.requireHandled("mail first")

		require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.dead"))
		time.Sleep(time.Minute)
		f.requireHandled("mail first", "new first")
		f.requireGroups("mail", "post")
		require.Empty(f, f.pauses())
	})
}

func TestUnknownFormerGroupIsLoggedIfRecordsAreRepeated(t *testing.T) {
	const warning = "former group does not exist"
	withFixture(t, func(f *fixture) {
		f.runHandlersBriefly(groupConfig("audit", "none"), f.recordingHandler("audit "))
		f.requireLogged(0, warning)
		f.handleAsMail("first")
		for range 2 {
			f.runHandlersBriefly(groupConfig("post", "mial"), f.recordingHandler("post "))
			f.requireLogged(1, warning)
		}
	})
}
