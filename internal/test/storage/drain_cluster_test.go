package storage

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/health"
)

// A drainSite is a queue on small disks, with one sender.
type drainSite struct {
	sender
	stopApp func()
	cluster *samsatest.Cluster
	kind    kind // of the jobs that fill sends
	sent    int

	isPostponed func(number int) bool // overrides kind; may be nil
}

func runDrainSite(t *testing.T, brokers int, test func(*drainSite)) {
	runDrainSiteWith(t, brokers, stateless, test)
}

func runDrainSiteWith(t *testing.T, brokers int, style style, test func(*drainSite)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Broker: samsa.Config{DiskLimit: queueDiskBytes}, Logger: quiet})
		q := newQueue(t, cluster.Dial, style)
		app, stop := q.startApp(func(*service.App) {})
		test(&drainSite{queue: q, app: app, stopApp: stop, cluster: cluster})
	})
}

// fill sends jobs until three in a row fail, and returns the last error.
func (s *drainSite) fill(jobBytes int) (err error) {
	for failures := 0; failures < 3; s.sent++ {
		require.Less(s, s.sent*jobBytes, 2*queueDiskBytes, "the disks do not fill up")
		failures++
		j := newJob(s.sent, s.kind, jobBytes)
		if s.isPostponed != nil && s.isPostponed(s.sent) {
			j.Kind = postponed
		}
		if err = s.send(j); err == nil {
			failures = 0
		}
		time.Sleep(100 * time.Millisecond) // lets the controller learn of a full disk
	}
	return err
}

func (s *drainSite) requireDrains() {
	s.Helper()
	s.startHandlers()
	s.requireFinishes()
}

// requireFinishes waits for the running handlers to finish all jobs, and then sends another.
func (s *drainSite) requireFinishes() {
	s.Helper()
	for began := time.Now(); len(s.unfinished()) > 0; time.Sleep(time.Minute) {
		require.Less(s, time.Since(began), time.Hour, "jobs are unfinished")
	}
	time.Sleep(6 * time.Minute)
	require.NoError(s, s.send(newJob(s.sent, plain, 1000)))
}

func (s *drainSite) free(id samsa.BrokerID) int64 {
	status, err := s.client.BrokerStatus(s.Context(), id)
	require.NoError(s, err)
	return status.DiskFree
}

func (s *drainSite) stored(id samsa.BrokerID, topic string) (bytes int64) {
	status, err := s.client.BrokerStatus(s.Context(), id)
	require.NoError(s, err)
	for _, r := range status.Replicas {
		if r.Topic == topic {
			bytes += r.Bytes
		}
	}
	return bytes
}

func (s *drainSite) diskFullMessages() (messages []string) {
	for _, p := range health.Check(s.Context(), health.Config{Client: s.client}).Problems {
		if p.Kind == health.DiskFull {
			messages = append(messages, p.Message)
		}
	}
	return messages
}

// Both styles copy each job or result to a topic of Samsa's own, whose reader must then write too.
func TestCopiesLeaveSpaceForTheirReaders(t *testing.T) {
	for _, style := range []style{asProcess, delaysOutput} {
		runDrainSiteWith(t, 1, style, func(s *drainSite) {
			require.Error(s, s.fill(10_000))
			s.startHandlers()
			time.Sleep(50 * time.Second) // nothing has been deleted yet
			copies := s.stored(1, topics.InboxTopic("work")) + s.stored(1, topics.JobCommandTopic("results"))
			require.InDelta(s, 5<<18, copies, 3<<18, "without a limit, they take over 2 MiB")
			s.requireDrains()
		})
	}
}

// The delivered jobs take the space first, and can go only through the inbox.
func TestProcessDrainsDelayedJobs(t *testing.T) {
	runDrainSiteWith(t, 1, asProcess, func(s *drainSite) {
		s.kind = delayed
		require.Error(s, s.fill(200_000))
		s.requireDrains()
	})
}

// Dead letters and the file of the reserve can take a disk below the limit for records.
func TestSchedulerDeletesAppliedCommandsBelowTheLimit(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		for number := range 5 {
			require.NoError(s, s.send(newJob(number, delayed, 400_000)))
		}
		s.stopApp()
		takeSpace(s.T, s.cluster, 1, s.free(1)-600<<10)
		commands := topics.JobCommandTopic("jobs")
		require.Greater(s, s.stored(1, commands), int64(1<<20))
		require.Less(s, s.free(1), int64(1<<20))

		s.startApp(func(app *service.App) { app.Sends(keptJobs) })
		time.Sleep(4 * time.Minute)
		require.Less(s, s.stored(1, commands), int64(1000))
	})
}

func TestJobTableTakesOnlyTombstonesBelowTheLimit(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		require.NoError(s, s.send(newJob(0, delayed, 1000)))
		producer, err := s.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
		require.NoError(s, err)
		write := func(value []byte) error {
			_, err := producer.Send(s.Context(), samsa.Record{Topic: topics.JobTableTopic("jobs"), Key: []byte("key"), Value: value})
			return err
		}
		s.stopApp()
		leaveFree := func(bytes int64) {
			takeSpace(s.T, s.cluster, 1, 0)
			takeSpace(s.T, s.cluster, 1, s.free(1)-bytes)
		}
		leaveFree(1<<20 + 200<<10)
		require.NoError(s, write([]byte("entry")))
		leaveFree(1<<20 - 200<<10)
		require.ErrorContains(s, write([]byte("entry")), "disk full")
		require.NoError(s, write(nil))
	})
}

func TestTransactionsWithoutAConsumerLeaveSpaceForHandlers(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		var err error
		s.transactor, err = s.client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(s, err)
		require.ErrorContains(s, s.fill(100_000), "disk full")
		require.Greater(s, s.free(1), int64(4<<20))
		s.requireDrains()
	})
}

func TestLeaderLeavesSpaceForHandlersOnAFollowerThatItNeeds(t *testing.T) {
	runDrainSite(t, 3, func(s *drainSite) {
		takeSpace(s.T, s.cluster, 1, 7<<20)
		takeSpace(s.T, s.cluster, 2, 5<<20)
		for _, p := range unexported.KnownPartitions(s.client, "jobs") { // so broker 2 refuses nothing itself
			require.NoError(s, s.client.TransferLeader(s.Context(), "jobs", p.ID(), 3))
		}
		require.ErrorContains(s, s.fill(100_000), "the partition needs broker 2 for its MinISR")
		require.Greater(s, s.free(2), int64(4<<20))
		require.Less(s, s.free(1), int64(4<<20), "one full follower holds nothing up")
		require.False(s, s.client.Cluster().Brokers[2].Full)
		s.requireDrains()
	})
}

func TestWaitingJobsLeaveSpaceOnAFollowerThatTheLeaderNeeds(t *testing.T) {
	runDrainSite(t, 3, func(s *drainSite) {
		takeSpace(s.T, s.cluster, 1, 7<<20)
		takeSpace(s.T, s.cluster, 2, 5<<20)
		s.kind = scheduled
		require.ErrorContains(s, s.fill(100_000), "disk full")
		s.startHandlers()
		time.Sleep(30 * time.Second)
		stored := s.stored(2, topics.WaitTopic("work", "jobs"))
		require.Greater(s, stored, int64(100_000))
		require.Less(s, stored, int64(1<<20), "they get 512 KiB, and what the leader frees meanwhile")
	})
}

func TestBrokerIsStillFullAfterARestart(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		for free, isFull := range map[int64]bool{5<<20 - 256<<10: true, 5<<20 + 256<<10: false} {
			takeSpace(s.T, s.cluster, 1, 0)
			takeSpace(s.T, s.cluster, 1, s.free(1)-free)
			require.Equal(s, isFull, s.client.Cluster().Brokers[0].Full, "%d bytes are free", free)
		}
	})
}

func TestFullBrokerRejoinsAnISRThatNeedsIt(t *testing.T) {
	runDrainSite(t, 3, func(s *drainSite) {
		takeSpace(s.T, s.cluster, 1, 1<<20)
		require.ErrorContains(s, s.fill(100_000), "disk full")
		info, err := s.client.Topic("results").Info(s.Context())
		require.NoError(s, err)
		require.False(s, slices.Contains(info.Partitions[0].ISR, 1))

		require.NoError(s, s.cluster.Kill(2))
		s.requireDrains()
	})
}

// Deleting records needs MinISR, so a broker must rejoin even if it has no space left.
func TestBrokerWithoutSpaceRejoinsAnISRThatNeedsIt(t *testing.T) {
	runDrainSite(t, 3, func(s *drainSite) {
		takeSpace(s.T, s.cluster, 1, queueDiskBytes-s.cluster.Disk(1).Used()-3<<19)
		require.NoError(s, s.send(newJob(0, plain, 1000)))
		require.NoError(s, s.cluster.Kill(2))
		time.Sleep(time.Minute)
		info, err := s.client.Topic("results").Info(s.Context())
		require.NoError(s, err)
		require.Equal(s, []samsa.BrokerID{1, 3}, info.Partitions[0].ISR)
	})
}

// Broker 3 fills up first and leaves the ISRs, but keeps most of the handlers' space. Broker 1 then runs out of
// space as a member that MinISR needs.
func TestFullBrokerReplacesAnISRMemberWithoutSpace(t *testing.T) {
	runDrainSite(t, 3, func(s *drainSite) {
		takeSpace(s.T, s.cluster, 3, 7<<20)
		takeSpace(s.T, s.cluster, 1, 6<<20)
		require.ErrorContains(s, s.fill(100_000), "disk full")
		info, err := s.client.Topic("results").Info(s.Context())
		require.NoError(s, err)
		require.Equal(s, []samsa.BrokerID{1, 2}, info.Partitions[0].ISR)
		require.Greater(s, s.free(3), int64(3<<20))

		s.cluster.Disk(1).Limit(s.cluster.Disk(1).Used() + 100<<10) // after a restart, broker 3 would be in the ISRs
		s.requireDrains()
	})
}

func TestHealthTellsWhetherHandlersStillHaveSpace(t *testing.T) {
	runDrainSite(t, 1, func(s *drainSite) {
		require.Error(s, s.fill(100_000))
		require.Contains(s, s.diskFullMessages()[0], "Handlers can still finish their backlog")

		s.keepsAllOutput = true
		s.startHandlers()
		time.Sleep(30 * time.Minute)
		require.NotEmpty(s, s.unfinished())
		require.Contains(s, s.diskFullMessages()[0], "nothing deletes enough records")
	})
}
