package service

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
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

var stockLevels = JSONState[int]("stock")

// A stockSite sums the topic "moves" in the state "stock", with a handler or a process named "sum".
type stockSite struct {
	*testing.T
	isProcess bool
	options   []HandlerOption // of the handler
	input     samsa.TopicConfig
	cluster   *samsatest.Cluster
	client    *samsa.Client
	app       *appFixture // the latest one
	stopApp   func() error
	early     backup.Store // has the move of 5, but not that of 70
	failure   error        // of each call
}

// withStockSites runs a test for a handler and for a process, which have not started yet.
func withStockSites(t *testing.T, test func(*stockSite)) {
	for _, kind := range []string{"handler", "process"} {
		t.Run(kind, func(t *testing.T) { withStockSite(t, kind == "process", test) })
	}
}

func withStockSite(t *testing.T, isProcess bool, test func(*stockSite)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stockSite{T: t, isProcess: isProcess, input: samsa.TopicConfig{Name: "moves", Partitions: 3, KeyHistory: true}}
		s.openCluster()
		defer s.stop()
		test(s)
	})
}

func (s *stockSite) openCluster() {
	s.cluster = samsatest.Start(s.T, 1)
	s.client = s.cluster.Client()
}

func (s *stockSite) start() {
	s.app = openFixture(s.T, Config{Client: s.client})
	moves := JSON[int](s.input.Name, nil).With(s.input)
	add := func(_ context.Context, n int, level *int) error {
		*level += n
		return s.failure
	}
	if s.isProcess {
		On(NewProcess(s.app.App, "sum", stockLevels), moves, nil, add)
	} else {
		HandleState(s.app.App, "sum", moves, stockLevels, add, s.options...)
	}
	s.stopApp = s.app.goRun()
	time.Sleep(time.Minute)
}

func (s *stockSite) stop() {
	if s.stopApp != nil {
		require.NoError(s, s.stopApp())
		s.stopApp = nil
	}
}

func (s *stockSite) send(rec samsa.Record) {
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s, err)
	_, err = producer.Send(s.Context(), rec)
	require.NoError(s, err)
	require.NoError(s, producer.Close())
}

func (s *stockSite) move(amount string) {
	s.send(samsa.Record{Topic: "moves", Key: []byte("bolts"), Value: []byte(amount)})
	time.Sleep(time.Minute)
}

// count75 leaves the App running.
func (s *stockSite) count75() {
	s.start()
	s.move("5")
	s.early = s.backUp()
	s.move("70")
	s.requireRunning(75)
}

func (s *stockSite) backUp() backup.Store {
	store := storetest.Memory()
	_, err := backup.Once(s.Context(), s.client, store, backup.Config{})
	require.NoError(s, err)
	return store
}

func (s *stockSite) deleteTopics(names ...string) {
	for _, name := range names {
		require.NoError(s, s.client.DeleteTopic(s.Context(), name))
	}
}

func (s *stockSite) restore(store backup.Store, names ...string) {
	_, err := backup.Restore(s.Context(), s.client, store, backup.RestoreConfig{Topics: names, NewIDs: true})
	require.NoError(s, err)
}

func (s *stockSite) restoreInput() {
	s.deleteTopics("moves")
	s.restore(s.early, "moves")
}

func (s *stockSite) recreateInput() {
	s.deleteTopics("moves")
	require.NoError(s, s.client.CreateTopic(s.Context(), s.input))
}

// restoreAll restores the whole service into the same cluster with new IDs, or into a new one.
func (s *stockSite) restoreAll(store backup.Store, newIDs bool) {
	s.stop()
	if newIDs {
		s.deleteTopics(unexported.KnownTopics(s.client)...)
	} else {
		require.NoError(s, s.cluster.Close())
		s.openCluster()
	}
	_, err := backup.Restore(s.Context(), s.client, store, backup.RestoreConfig{NewIDs: newIDs})
	require.NoError(s, err)
}

// pause returns the problem paused_state, or its zero value.
func (s *stockSite) pause() health.Problem {
	problems := health.Check(s.Context(), health.Config{Client: s.client}).Problems
	problems = slices.DeleteFunc(problems, func(p health.Problem) bool { return p.Kind != health.PausedState })
	if len(problems) == 0 {
		return health.Problem{}
	}
	require.Len(s, problems, 1)
	require.Equal(s, "sum", problems[0].Group)
	return problems[0]
}

func (s *stockSite) requireLevel(want int) {
	s.Helper()
	level, _, err := stockLevels.Get(s.Context(), s.app.App, "bolts")
	require.NoError(s, err)
	require.Equal(s, want, level, s.app.logged())
}

func (s *stockSite) requireRunning(level int) {
	s.Helper()
	require.Zero(s, s.pause())
	s.requireLevel(level)
	require.NotContains(s, s.app.logged(), "continued on a replaced input")
}

// requirePaused adds a move of 1, which must not reach the state.
func (s *stockSite) requirePaused(level int) {
	s.Helper()
	s.move("1")
	s.requireLevel(level)
	require.Contains(s, s.pause().Message, "topic 'moves' was recreated or restored without state 'stock'")
	require.Regexp(s, `level=ERROR msg="state not usable; its handlers are paused".*an input was replaced`, s.app.logged())
}

// steps returns the names in a part of the pause's remedy.
func (s *stockSite) steps(pattern string) []string {
	message := s.pause().Message
	match := regexp.MustCompile(pattern).FindStringSubmatch(message)
	require.NotNil(s, match, message)
	return match[1:]
}

// rebuild follows the remedy that computes the values again.
func (s *stockSite) rebuild() {
	if s.isProcess {
		names := s.steps(`stop process 'sum', and delete the groups '(\S+)', '(\S+)' and '(\S+)', and the topics ([^;]+);`)
		s.stop()
		for _, group := range names[:3] {
			require.NoError(s, s.client.Group(group).Delete(s.Context()))
		}
		s.deleteTopics(strings.Fields(names[3])...)
		s.start()
		return
	}
	names := s.steps(`reset group '(\S+)' to the start of '(\S+)', and delete topic '(\S+)';`)
	s.stopAndDeleteStaleTopics()
	require.NoError(s, s.client.Group(names[0]).Reset(s.Context(), samsa.StartEarliest, names[1]))
	s.deleteTopics(names[2])
	s.start()
}

// restoreBoth follows the other remedy of a handler.
func (s *stockSite) restoreBoth(store backup.Store) {
	names := s.steps(`delete the topics '(\S+)' and '(\S+)', and restore '(\S+)' and '(\S+)' together with new IDs`)
	s.stopAndDeleteStaleTopics()
	s.deleteTopics(names[:2]...)
	s.restore(store, names[2:]...)
	require.Zero(s, s.pause())
	s.start()
}

func (s *stockSite) stopAndDeleteStaleTopics() {
	names := strings.Fields(s.steps(`stop the service, and delete those of these topics that exist: ([^;]+);`)[0])
	s.stop()
	existing := unexported.KnownTopics(s.client)
	s.deleteTopics(slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(existing, name) })...)
}

func (s *stockSite) sendBackAll() {
	for letter, err := range handle.Letters(s.Context(), s.client, "sum") {
		require.NoError(s, err)
		require.NoError(s, handle.SendBack(s.Context(), s.client, "sum", letter))
	}
	time.Sleep(time.Hour)
}

// A copy of a failed move may be a dead letter, requeued or waiting, at the backup's point or later.
func TestRemediesCountExactlyTheMovesOfTheInput(t *testing.T) {
	sample.Heavy(t)
	for name, failure := range map[string]error{
		"dead":    handle.Permanent(errors.New("bug")),
		"waiting": handle.Later(30*time.Minute, errors.New("outage")),
	} {
		for _, remedy := range []string{"rebuild", "restore both"} {
			t.Run(name+"/"+remedy, func(t *testing.T) {
				withStockSite(t, false, func(s *stockSite) {
					s.start()
					s.move("300")
					s.stop()
					s.failure = failure
					s.start()
					s.move("5")
					s.early = s.backUp()
					s.move("70")
					s.stop()
					s.failure = nil
					s.recreateInput()
					s.start()
					s.requirePaused(300)
					if remedy == "rebuild" {
						s.sendBackAll()
						s.rebuild()
						s.sendBackAll()
						s.requireRunning(1)
						return
					}
					s.restoreBoth(s.early)
					s.sendBackAll()
					s.requireRunning(305)
				})
			})
		}
	}
}

func TestStatePausesAfterInputIsReplacedUntilRebuilt(t *testing.T) {
	sample.Heavy(t)
	for name, test := range map[string]struct {
		replace func(*stockSite)
		rebuilt int
	}{
		"restored":  {(*stockSite).restoreInput, 7},
		"recreated": {(*stockSite).recreateInput, 2},
	} {
		for _, when := range []string{"running", "stopped"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				withStockSites(t, func(s *stockSite) {
					s.count75()
					if when == "running" {
						test.replace(s)
					} else {
						s.stop()
						test.replace(s)
						require.NotZero(s, s.pause(), "health needs no running handler")
						s.start()
					}
					s.requirePaused(75)
					s.stop()
					s.start()
					s.requirePaused(75)

					s.rebuild()
					s.requireRunning(test.rebuilt)
					s.stop()
					s.start()
					s.move("10")
					s.requireRunning(test.rebuilt + 10)
				})
			})
		}
	}
}

func TestStateIsRebuiltFromInputWithFewerPartitions(t *testing.T) {
	withStockSites(t, func(s *stockSite) {
		s.count75()
		s.stop()
		s.input.Partitions = 1
		s.recreateInput()
		s.start()
		s.requirePaused(75)
		s.rebuild()
		s.requireRunning(1)
	})
}

func TestStateContinuesAfterRestoreOfBoth(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.count75()
		s.restoreInput()
		s.requirePaused(75)
		s.restoreBoth(s.early)
		s.move("10")
		s.requireRunning(15)
	})
}

func TestRestoreOfWholeServiceEndsPauseOnlyFromEarlierPoint(t *testing.T) {
	sample.Heavy(t)
	for name, newIDs := range map[string]bool{"same IDs": false, "new IDs": true} {
		t.Run(name, func(t *testing.T) {
			withStockSites(t, func(s *stockSite) {
				s.count75()
				s.restoreInput()
				s.requirePaused(75)
				s.steps("a restore needs a backup point from before the replacement")
				s.restoreAll(s.backUp(), newIDs)
				s.start()
				s.requirePaused(75)

				s.restoreAll(s.early, newIDs)
				require.Zero(s, s.pause())
				s.start()
				s.requireRunning(5)

				s.recreateInput() // before any commit under the new IDs
				s.requirePaused(5)
			})
		})
	}
}

func TestResetOfGroupDoesNotEndPauseForReplacedInput(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.count75()
		s.restoreInput()
		s.requirePaused(75)
		for _, start := range []samsa.Start{samsa.StartAt(time.Now()), samsa.StartEarliest} {
			require.NoError(s, s.client.Group("sum").Reset(s.Context(), start, "moves"))
			s.requirePaused(75)
		}
	})
}

func TestRemovalOfUnusedStateDeletesValuesBeforeOwnerTopic(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.count75()
		s.stop()
		s.restoreInput()
		var deleted []string
		for _, match := range regexp.MustCompile("`samsa topic delete (\\S+)`").FindAllStringSubmatch(s.pause().Remedy, -1) {
			s.deleteTopics(match[1])
			deleted = append(deleted, match[1])
		}
		require.Equal(s, []string{"stock", topics.StateOwnerTopic("stock")}, deleted)
		require.Zero(s, s.pause())
	})
}

func TestStateContinuesOnReplacedInputWithoutKeyHistory(t *testing.T) {
	withStockSites(t, func(s *stockSite) {
		s.input.KeyHistory = false
		s.count75()
		s.restoreInput()
		s.move("1")
		s.requireRunning(76)
		s.stop()
		s.recreateInput()
		s.start()
		s.move("1")
		s.requireRunning(77)
	})
}

func TestStatePausesWhenRecreatedInputGetsKeyHistoryLater(t *testing.T) {
	withStockSites(t, func(s *stockSite) {
		s.count75()
		s.input.KeyHistory = false
		s.recreateInput()
		time.Sleep(time.Minute)
		require.NoError(s, s.client.AlterTopic(s.Context(), samsa.TopicConfig{Name: "moves", KeyHistory: true}))
		s.requirePaused(75)
	})
}

func TestUnusedStateAcceptsReplacedInput(t *testing.T) {
	withStockSites(t, func(s *stockSite) {
		s.start()
		s.recreateInput()
		s.move("5")
		s.stop()
		s.start()
		s.requireRunning(5)
	})
}

func TestAdoptedValuesPauseAfterInputIsReplaced(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.count75()
		s.stop()
		s.deleteTopics(topics.StateOwnerTopic("stock"))
		s.start()
		s.requireRunning(75)
		s.restoreInput()
		s.requirePaused(75)
	})
}

func TestStateOnlyWarnsAfterEarlierReleaseHasCommittedOnReplacedInput(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.count75()
		s.stop()
		s.restoreInput()
		router := unexported.Router(s.client)
		input, _ := router.View.Topic("moves")
		owner, _ := router.View.Topic(topics.StateOwnerTopic("stock"))
		home, _ := input.Config.KeyHash.Partition([]byte("bolts"), len(input.Partitions))
		mark, err := json.Marshal(map[string]any{"partition": home, "input_id": input.ID.String(), "owner_id": owner.ID.String()})
		require.NoError(s, err)
		s.send(samsa.Record{Topic: owner.Config.Name, Value: mark})

		for level := 76; level <= 77; level++ {
			s.start()
			s.move("1")
			require.Zero(s, s.pause())
			s.requireLevel(level)
			require.Equal(s, 1, strings.Count(s.app.logged(), `level=WARN msg="state has continued on a replaced input`))
			s.stop()
		}
		s.start()
		s.recreateInput()
		s.requirePaused(77)
	})
}

// A lost event may have deleted a value, so a state without values can be wrong too.
func TestStateWithoutValuesPausesAfterInputIsReplaced(t *testing.T) {
	withStockSite(t, false, func(s *stockSite) {
		s.options = []HandlerOption{func(c *handle.Config) { c.Attempts = 10 }}
		s.start()
		s.move("no number")
		time.Sleep(time.Hour)
		require.Len(s, s.app.deadLetterErrors("sum"), 1)
		s.recreateInput()
		s.requirePaused(0)
		s.rebuild()
		s.requireRunning(1)
		require.Empty(s, s.app.deadLetterErrors("sum"))
	})
}

func TestProcessContinuesAfterFormerInputIsReplaced(t *testing.T) {
	withStockSite(t, true, func(s *stockSite) {
		s.count75()
		s.stop()
		s.input.Name = "later-moves"
		s.start()
		s.restoreInput()
		s.send(samsa.Record{Topic: "later-moves", Key: []byte("bolts"), Value: []byte("1")})
		time.Sleep(time.Minute)
		s.requireRunning(76)
	})
}
