package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestProjectionOfKeyHistoryOutlastsTheDefaultAttempts(t *testing.T) {
	sample.Heavy(t)
	const (
		never = iota
		declared
		whileRunning
	)
	for name, tt := range map[string]struct {
		kind        string
		keyHistory  int
		attempts    int
		deadLetters int
	}{
		"state":                      {"state", declared, 0, 0},
		"process":                    {"process", declared, 0, 0},
		"state, KeyHistory later":    {"state", whileRunning, 0, 0},
		"process, KeyHistory later":  {"process", whileRunning, 0, 0},
		"state with a limit":         {"state", declared, 10, 1},
		"process with a limit":       {"process", declared, 10, 1},
		"state without KeyHistory":   {"state", never, 0, 1},
		"process without KeyHistory": {"process", never, 0, 1},
		"handler that has no state":  {"plain", declared, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := openFixture(t, Config{Client: c.Client()})
				events := commands.With(samsa.TopicConfig{Partitions: 1, KeyHistory: tt.keyHistory == declared})
				outageEnd := time.Now().Add(time.Hour)
				project := func(_ context.Context, event string, list *[]string) error {
					if event == "ann:2" && time.Now().Before(outageEnd) {
						return errPlanned
					}
					*list = append(*list, event)
					return nil
				}
				option := func(cfg *handle.Config) { cfg.Attempts = tt.attempts }
				switch tt.kind {
				case "state":
					HandleState(f.App, "journal", events, journals, project, option)
				case "process":
					On(NewProcess(f.App, "journal", journals, option), events, nil, project)
				default:
					Handle(f.App, "journal", events, func(ctx context.Context, event string) error { return project(ctx, event, new([]string)) })
				}
				c.Go(t, f.Run)
				c.Advance(t, time.Minute)
				if tt.keyHistory == whileRunning {
					require.NoError(t, c.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: "commands", KeyHistory: true}))
				}
				for _, event := range []string{"ann:1", "ann:2", "ann:3"} {
					require.NoError(t, events.Send(t.Context(), f.App, event))
				}
				time.Sleep(75 * time.Minute)
				require.Len(t, f.deadLetterErrors("journal"), tt.deadLetters)
				if tt.deadLetters == 0 {
					f.requireJournal("ann", "ann:1", "ann:2", "ann:3")
				}
			})
		})
	}
}

func TestStateHoldsAnUndecodableEventByDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		entries := JSON[journalEntry]("entries", nil).With(samsa.TopicConfig{Partitions: 1, KeyHistory: true})
		HandleState(f.App, "journal", entries, journals, func(_ context.Context, e journalEntry, list *[]string) error {
			*list = append(*list, string(e.Value))
			return nil
		})
		require.NoError(t, entries.Create(t.Context(), f.App))
		c.Go(t, f.Run)
		f.sendEntries("ann", "1", "not JSON", "3")
		f.sendEntries("bob", "1")
		time.Sleep(time.Hour)
		f.requireJournal("ann", "1")
		f.requireJournal("bob", "1")
		require.Empty(t, f.deadLetterErrors("journal"))
	})
}
