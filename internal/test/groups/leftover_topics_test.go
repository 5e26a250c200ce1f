package groups

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

var waitTopic = topics.WaitTopic("mail", "orders")

func TestRemoverDeletesTopicsOfDeletedSourceAndGroupAfterGrace(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		s.schedule("refunds", "ok", 0)
		require.NoError(t, s.Group("mail").Reset(t.Context(), samsa.StartLatest, "refunds"))
		time.Sleep(30 * day)
		require.NoError(t, s.DeleteTopic(t.Context(), "orders"))
		time.Sleep(59 * time.Minute)
		require.Equal(t, []string{"mail.again", "mail.dead", waitTopic, "refunds"}, unexported.KnownTopics(s.Client))
		require.Empty(t, s.problems())
		time.Sleep(5 * time.Minute)
		require.Equal(t, []string{"mail.again", "mail.dead", "refunds"}, unexported.KnownTopics(s.Client))

		time.Sleep(3 * day)
		s.deleteGroup("mail")
		time.Sleep(65 * time.Minute)
		require.Equal(t, []string{"refunds"}, unexported.KnownTopics(s.Client))
	})
}

func TestRemoverAddsUpShortRuns(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		s.deleteGroup("mail")
		for run := range 10 {
			s.restartAfter(day)
			time.Sleep(10*time.Minute + time.Second)
			require.True(t, run > 5 || len(unexported.KnownTopics(s.Client)) == 4, "run %d", run)
		}
		require.Equal(t, []string{"orders"}, unexported.KnownTopics(s.Client))
	})
}

func TestRemoverKeepsJobsAndDeadLetters(t *testing.T) {
	for _, finish := range []string{"drop", "send back"} {
		withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
			s.schedule("orders", "bad", 0)
			s.schedule("orders", "reminder", day)
			s.useGroup("mail", "orders")
			s.deleteGroup("mail")
			time.Sleep(3 * day)
			require.Len(t, unexported.KnownTopics(s.Client), 4)
			problems := s.problems()
			require.Len(t, problems, 1)
			require.Equal(t, health.LeftoverTopics, problems[0].Kind)
			require.Contains(t, problems[0].Message, "(mail.dead, "+waitTopic+")")

			do, want := handle.SendBack, unexported.KnownTopics(s.Client)
			if finish == "drop" {
				do, want = handle.Drop, []string{waitTopic, "orders"}
			}
			require.NoError(t, do(t.Context(), s.Client, "mail", s.letters("mail")...))
			time.Sleep(2 * day)
			require.Equal(t, want, unexported.KnownTopics(s.Client))
		})
	}
}

func TestRemoverKeepsAnApplicationsTopicsWithTheSameSettings(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		for from, to := range map[string]string{"mail.dead": "players.dead", "mail.again": "players.again", waitTopic: topics.WaitTopic("players", "orders")} {
			info, err := s.Topic(from).Info(t.Context())
			require.NoError(t, err)
			info.Config.Name = to
			require.NoError(t, s.CreateTopic(t.Context(), info.Config))
		}
		time.Sleep(3 * day)
		require.Len(t, unexported.KnownTopics(s.Client), 7)
		require.Contains(t, s.problems()[0].Message, "3 topics that an earlier release or an application has created")
	})
}

func TestRemoverWaitsForAnOpenTransaction(t *testing.T) {
	withService(t, samsa.Config{}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		s.deleteGroup("mail")
		time.Sleep(58 * time.Minute)
		transactor, err := s.NewTransactor(samsa.TransactorConfig{Timeout: 10 * time.Minute})
		require.NoError(t, err)
		abort := errors.New("abort")
		require.ErrorIs(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			require.NoError(t, tx.Send(samsa.Record{Topic: waitTopic, Key: []byte("k"), Value: []byte("v")}))
			require.NoError(t, tx.Flush())
			time.Sleep(6 * time.Minute)
			require.Equal(t, []string{waitTopic, "orders"}, unexported.KnownTopics(s.Client))
			return abort
		}), abort)
		time.Sleep(2 * day)
		require.Equal(t, []string{"orders"}, unexported.KnownTopics(s.Client))
	})
}

func TestNothingIsRemovedDuringARestore(t *testing.T) {
	withService(t, samsa.Config{GroupExpiry: time.Hour}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		s.deleteGroup("mail")
		router := unexported.Router(s.Client)
		id, err := router.Backups().RestoreTopic(t.Context(), partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: "restored"}, Mark: "m"})
		require.NoError(t, err)
		require.NoError(t, router.Backups().RestoreGroup(t.Context(), "audit", "m", 0, []offsets.PartitionCommit{{ID: partition.ID{Topic: id}}}))
		time.Sleep(3 * time.Hour)
		require.Subset(t, unexported.KnownTopics(s.Client), []string{"mail.again", "mail.dead", waitTopic})
		require.NoError(t, router.Backups().FinishRestore(t.Context(), "m"))
		time.Sleep(50 * time.Minute)
		require.Equal(t, []string{"audit"}, s.groups(), "its consumers could not work during the restore")
		time.Sleep(time.Hour)
		require.Equal(t, []string{"orders", "restored"}, unexported.KnownTopics(s.Client))
		require.Empty(t, s.groups())
	})
}

func TestRemoverObeysDisableSelfHealing(t *testing.T) {
	withService(t, samsa.Config{DisableSelfHealing: true}, func(t *testing.T, s *leftoverService) {
		s.useGroup("mail", "orders")
		s.deleteGroup("mail")
		time.Sleep(3 * day)
		require.Len(t, unexported.KnownTopics(s.Client), 4)
	})
}

func TestRemoverFindsGroupsThatOtherBrokersHaveDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &leftoverService{t: t, Client: samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Broker: samsa.Config{GroupExpiry: day}}).Client()}
		for i := range 3 {
			s.useGroup(fmt.Sprint("mail-", i), "orders")
			time.Sleep(2*day + 2*time.Hour)
			require.Equal(t, []string{"orders"}, unexported.KnownTopics(s.Client))
		}
	})
}

// Slow links between the brokers stretch the removal, and a handler starts at each stage of it.
func TestHandlerThatStartsDuringRemovalLosesNothing(t *testing.T) {
	const due = 62 * time.Minute // the first tick finds the claims of useGroup, and the second starts the grace period
	recreated := make(map[bool]bool)
	for start := due - 200*time.Millisecond; start < due+600*time.Millisecond; start += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			began, c := time.Now(), samsatest.Start(t, 3)
			s := &leftoverService{t: t, Client: c.Client(), stats: new(handle.Stats)}
			s.useGroup("mail", "orders")
			s.deleteGroup("mail")
			s.schedule("orders", "bad", 0)
			s.schedule("orders", "bad", due+time.Minute)
			view := unexported.Router(s.Client).View
			before, _ := view.Topic("mail.dead")
			time.Sleep(time.Until(began.Add(due - time.Second)))
			for _, to := range c.Brokers() {
				if from := view.Controller(); from != to {
					c.Delay(from, to, 70*time.Millisecond)
				}
			}
			time.Sleep(time.Until(began.Add(start)))
			defer s.startHandler("mail", "orders")()
			time.Sleep(5 * time.Second)
			c.Heal()
			time.Sleep(2 * time.Hour)
			require.Equal(t, []string{"mail.again", "mail.dead", waitTopic, "orders"}, unexported.KnownTopics(s.Client), "start at %v", start)
			require.Len(t, s.letters("mail"), 2, "start at %v", start)
			after, _ := view.Topic("mail.dead")
			recreated[after.ID != before.ID] = true
		})
	}
	require.Len(t, recreated, 2, "the starts must lie on both sides of the removal")
}
