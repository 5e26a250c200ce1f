package service

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

// A journalBuild is one build of a process that lists each key's entries, and adds "timer" a minute
// after the entry "1". Entries are numbers, but a later build may also write strings.
type journalBuild struct {
	keyHistory   bool
	attempts     int
	keyFunction  bool
	decodePanics bool
	readsStrings bool
}

type journalEntry struct {
	Key   string
	Value json.RawMessage
}

var journals = JSONState[[]string]("journals")

func (b journalBuild) decode(data []byte) (e journalEntry, err error) {
	if err := json.Unmarshal(data, &e); err != nil || b.readsStrings {
		return e, err
	}
	_, err = strconv.Atoi(string(e.Value))
	if err != nil && b.decodePanics {
		panic(err)
	}
	return e, err
}

func (b journalBuild) open(t *testing.T, c *samsatest.Cluster) *appFixture {
	f := openFixture(t, Config{Client: c.Client()})
	entries := JSON[journalEntry]("entries", nil).With(samsa.TopicConfig{Partitions: 1, KeyHistory: b.keyHistory})
	entries.Codec.Decode = b.decode
	var key func(journalEntry) string
	if b.keyFunction {
		key = func(e journalEntry) string { return e.Key[:3] }
	}
	p := NewProcess(f.App, "journal", journals, func(c *handle.Config) { c.Attempts = b.attempts })
	On(p, entries, key, func(ctx context.Context, e journalEntry, list *[]string) error {
		value := strings.Trim(string(e.Value), `"`)
		*list = append(*list, value)
		switch value {
		case "1":
			return SetTimer(ctx, "timer", time.Minute)
		case "404":
			other := &samsa.DecodeError{Topic: "prices", Err: errPlanned}
			return handle.Permanent(other)
		}
		return nil
	})
	p.OnTimer("timer", func(_ context.Context, _ string, list *[]string) error {
		*list = append(*list, "timer")
		return nil
	})
	require.NoError(t, entries.Create(t.Context(), f.App))
	return f
}

func (f *appFixture) sendEntries(key string, values ...string) {
	f.t.Helper()
	var recs []samsa.Record
	for _, value := range values {
		recs = append(recs, samsa.Record{Topic: "entries", Key: []byte(key), Value: fmt.Appendf(nil, `{"Key":%q,"Value":%s}`, key, value)})
	}
	_, err := f.Producer().SendAll(f.t.Context(), recs)
	require.NoError(f.t, err)
}

func (f *appFixture) requireJournal(key string, want ...string) {
	f.t.Helper()
	got, _, err := journals.Get(f.t.Context(), f.App, key)
	require.NoError(f.t, err)
	require.Equal(f.t, want, got, key)
}

func (f *appFixture) problemOf(group string) (messages string) {
	for _, p := range health.Check(f.t.Context(), health.Config{Client: f.Client()}).Problems {
		if p.Group == group {
			messages += p.Message
		}
	}
	return messages
}

func TestProcessHoldsUndecodableEventUntilDeploy(t *testing.T) {
	sample.Heavy(t)
	for name, build := range map[string]journalBuild{
		"record's key":        {},
		"explicit attempts":   {attempts: -1},
		"record's key, panic": {decodePanics: true},
		"key function":        {keyFunction: true},
		"key function, panic": {keyFunction: true, decodePanics: true},
	} {
		build.keyHistory = true
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := build.open(t, c)
				stop := f.goRun()
				var later []string
				for n := range 500 { // more than a commit can list
					later = append(later, strconv.Itoa(1000+n))
				}
				f.sendEntries("ann", "1", `"two"`)
				f.sendEntries("ann", later...)
				f.sendEntries("bob", "1", "2")
				time.Sleep(25 * time.Minute) // longer than the default attempts

				f.requireJournal("ann", "1")
				switch {
				case build.keyFunction:
					f.requireJournal("bob", "1", "2")
					require.Contains(t, f.problemOf("journal.inputs"), "event entries/0@1 holds all timers")
					require.Contains(t, f.problemOf("journal.timers"), "entries/0@1 ")
				case build.decodePanics:
					f.requireJournal("bob", "1", "2", "timer")
					require.Contains(t, f.problemOf("journal"), "panic")
				default:
					f.requireJournal("bob", "1", "2", "timer")
					require.Contains(t, f.problemOf("journal"), "event entries/0@1 holds its key")
				}
				require.NoError(t, stop())

				build.readsStrings = true
				f = build.open(t, c)
				defer f.goRun()()
				time.Sleep(15 * time.Minute)
				f.requireJournal("ann", append(append([]string{"1", "two"}, later...), "timer")...)
				f.requireJournal("bob", "1", "2", "timer")
				require.Empty(t, f.deadLetterErrors("journal"))
				require.Empty(t, f.deadLetterErrors("journal.inputs"))
			})
		})
	}
}

func TestProcessSkipsUndecodableRecordOfOtherTopicsOrWithLimitedAttempts(t *testing.T) {
	for name, build := range map[string]journalBuild{
		"no KeyHistory":               {attempts: -1},
		"no KeyHistory, key function": {attempts: -1, keyFunction: true},
		"no KeyHistory, panic":        {attempts: -1, keyFunction: true, decodePanics: true},
		"limited attempts":            {keyHistory: true, attempts: 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := build.open(t, samsatest.Setup(t))
				defer f.goRun()()
				f.sendEntries("ann", "2", `"three"`, "4")
				time.Sleep(30 * time.Minute)
				f.requireJournal("ann", "2", "4")
				require.Len(t, f.deadLetterErrors("journal.inputs"), 1)
			})
		})
	}
}

func TestProcessSkipsUndecodableCopyFromTopicWithoutKeyHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := journalBuild{attempts: -1, readsStrings: true}.open(t, c)
		stop := f.goRun()
		c.WaitIdle(t)
		require.NoError(t, jobs.Pause(t.Context(), f.Client(), "journal"))
		f.sendEntries("ann", "2", `"three"`, "4")
		time.Sleep(time.Minute)
		require.NoError(t, stop())

		f = journalBuild{attempts: -1}.open(t, c)
		defer f.goRun()()
		require.NoError(t, jobs.Resume(t.Context(), f.Client(), "journal"))
		time.Sleep(5 * time.Minute)
		f.requireJournal("ann", "2", "4")
		require.Len(t, f.deadLetterErrors("journal"), 1)
	})
}

func TestProcessDoesNotHoldEventsForOtherPermanentFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := journalBuild{keyHistory: true, attempts: -1, keyFunction: true}.open(t, samsatest.Setup(t))
		defer f.goRun()()
		f.sendEntries("x", "2") // the key function panics
		f.sendEntries("ann", "404", "5")
		time.Sleep(time.Minute)
		f.requireJournal("ann", "5")
		require.Len(t, f.deadLetterErrors("journal.inputs"), 1)
		require.Len(t, f.deadLetterErrors("journal"), 1)
	})
}

func TestCancelingHeldEventReleasesItsKeyAndTheTimers(t *testing.T) {
	sample.Heavy(t)
	for group, keyFunction := range map[string]bool{"journal": false, "journal.inputs": true} {
		t.Run(group, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := journalBuild{keyHistory: true, attempts: -1, keyFunction: keyFunction}.open(t, samsatest.Setup(t))
				defer f.goRun()()
				f.sendEntries("ann", "1", "not JSON", "3")
				time.Sleep(5 * time.Minute)
				f.requireJournal("ann", "1")

				page, err := jobs.List(t.Context(), f.Client(), group, jobs.Query{State: jobs.Retrying})
				require.NoError(t, err)
				require.Len(t, page.Jobs, 1)
				_, err = jobs.Cancel(t.Context(), f.Client(), group, page.Jobs[0].Ref)
				require.NoError(t, err)
				time.Sleep(time.Minute)
				f.requireJournal("ann", "1", "3", "timer")
			})
		})
	}
}
