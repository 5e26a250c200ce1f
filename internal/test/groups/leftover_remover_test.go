package groups

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/samsatest"
)

// firstDue is when a remover's first leftovers are due: a tick and a grace period after its start.
const firstDue = 61 * time.Minute

// A removerFixture runs a remover beside a cluster that removes nothing by itself. It serves as the
// remover's quorum, controller and log.
type removerFixture struct {
	*leftoverService
	cluster *samsatest.Cluster
	remover *leftover.TopicRemover
	started time.Time
	elected chan struct{}

	mu         sync.Mutex // guards the fields below
	term       log.Epoch
	lastActive time.Time
	logs       strings.Builder
}

func withRemover(t *testing.T, brokers int, do func(*testing.T, *removerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		// Unlike Setup, New creates no offsets topic, so a census needs no broker.
		c, err := samsatest.New(t.Context(), samsatest.Config{Brokers: brokers, Broker: samsa.Config{DisableSelfHealing: true}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		f := &removerFixture{leftoverService: &leftoverService{t: t, Client: c.Client()}, cluster: c, started: time.Now(), elected: make(chan struct{})}
		host := leftover.Host{FS: log.NewMemFS(), Dir: "data", Logger: slog.New(slog.NewTextHandler(f, nil))}
		require.NoError(t, host.FS.MkdirAll(host.Dir))
		f.remover = leftover.NewTopicRemover(host, f, f, false)
		f.remover.Attach(unexported.Router(f.Client))
		done := make(chan error, 1)
		go func() { done <- f.remover.Run(t.Context()) }()
		t.Cleanup(func() { require.NoError(t, <-done) })
		do(t, f)
	})
}

func (f *removerFixture) Watch() (quorum.Status, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastActive = time.Now()
	return quorum.Status{Leading: true, Term: f.term}, f.elected
}

func (f *removerFixture) HandleChange(ctx context.Context, request any) partition.ChangeResponse {
	topic, _ := unexported.Router(f.Client).View.TopicByID(request.(partition.DeleteTopicRequest).Topic)
	if err := f.DeleteTopic(ctx, topic.Config.Name); err != nil {
		f.t.Error(err)
	}
	return partition.ChangeResponse{Code: partition.OK}
}

func (f *removerFixture) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs.Write(p)
}

func (f *removerFixture) beginTerm() {
	f.mu.Lock()
	f.term++
	f.mu.Unlock()
	f.elected <- struct{}{}
}

// sleepUntil takes the time since the remover's start.
func (f *removerFixture) sleepUntil(d time.Duration) { time.Sleep(d - time.Since(f.started)) }

// createLeftover creates the signed dead-letter topic of a group that does not exist.
func (f *removerFixture) createLeftover(name string, recs ...samsa.Record) {
	f.createWith(topics.Sign(samsa.TopicConfig{Name: name, Compact: true, MaxBatchBytes: topics.HandlerBatchBytes}), recs...)
}

func endRecordWith(header string) samsa.Record {
	return samsa.Record{Key: []byte(topics.DeadLetterEndKey), Value: []byte{}, Headers: []samsa.Header{{Key: header}}}
}

func TestRemoverWaitsThreeMinutesAfterAnElection(t *testing.T) {
	withRemover(t, 1, func(t *testing.T, f *removerFixture) {
		f.createLeftover("mail.dead")
		f.sleepUntil(firstDue - 30*time.Second)
		f.beginTerm()
		time.Sleep(3 * time.Minute)
		require.Equal(t, []string{"mail.dead"}, unexported.KnownTopics(f.Client))
		time.Sleep(time.Minute)
		require.Empty(t, unexported.KnownTopics(f.Client))
	})
}

func TestRemoverRestartsTheGracePeriodOnlyOfAClaimedTopic(t *testing.T) {
	withRemover(t, 1, func(t *testing.T, f *removerFixture) {
		f.createLeftover("claimed.dead")
		f.createLeftover("other.dead")
		f.sleepUntil(firstDue - 30*time.Second)
		end := f.remover.Gate.BeginCreation("claimed.dead")
		end()
		time.Sleep(time.Hour)
		require.Equal(t, []string{"claimed.dead"}, unexported.KnownTopics(f.Client))
		time.Sleep(2 * time.Minute)
		require.Empty(t, unexported.KnownTopics(f.Client))
	})
}

func TestRemoverLogsWhetherTopicsAreKeptOrRemoved(t *testing.T) {
	withRemover(t, 1, func(t *testing.T, f *removerFixture) {
		f.createLeftover("empty.dead")
		f.createLeftover("full.dead", samsa.Record{Key: []byte("k"), Value: []byte("v")})
		f.sleepUntil(firstDue + time.Minute)
		f.mu.Lock()
		defer f.mu.Unlock()
		require.Contains(t, f.logs.String(), `"leftover topics removed" group=empty`)
		require.Contains(t, f.logs.String(), `"leftover topics kept, because one is not empty" group=full`)
	})
}

func TestRemoverPollsOnlyIfOtherBrokersMayCoordinateHandlers(t *testing.T) {
	for _, test := range []struct {
		brokers   int
		topic     string
		lastRound time.Duration
	}{
		{1, "mail.dead", time.Minute},
		{3, "orders", time.Minute},
		{3, "mail.dead", day + time.Minute},
	} {
		withRemover(t, test.brokers, func(t *testing.T, f *removerFixture) {
			f.createWith(samsa.TopicConfig{Name: test.topic, MaxBatchBytes: topics.HandlerBatchBytes})
			f.sleepUntil(day + time.Hour)
			f.mu.Lock()
			defer f.mu.Unlock()
			require.Equal(t, test.lastRound, f.lastActive.Sub(f.started), "%+v", test)
		})
	}
}

func TestRemoverKeepsTheRecordOfARenameForAWeek(t *testing.T) {
	withRemover(t, 1, func(t *testing.T, f *removerFixture) {
		f.createLeftover("other.dead", endRecordWith("other"))
		f.createLeftover("purged.dead", endRecordWith(topics.RenamedToHeader))
		f.createLeftover("renamed.dead", endRecordWith(topics.RenamedToHeader))
		f.sleepUntil(firstDue + time.Minute)
		require.Equal(t, []string{"purged.dead", "renamed.dead"}, unexported.KnownTopics(f.Client))

		producer, err := f.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "purged.dead", Key: []byte(topics.DeadLetterEndKey)})
		require.NoError(t, err)
		require.NoError(t, producer.Close())
		time.Sleep(day + time.Minute)
		require.Equal(t, []string{"renamed.dead"}, unexported.KnownTopics(f.Client), "the record is checked daily")

		f.sleepUntil(topics.RenameRetention - time.Minute)
		require.Equal(t, []string{"renamed.dead"}, unexported.KnownTopics(f.Client))
		f.sleepUntil(topics.RenameRetention + 2*time.Minute)
		require.Empty(t, unexported.KnownTopics(f.Client))
	})
}

// The outage outlasts the timeout of one request, but not of two.
func TestRemoverKeepsTheRecordOfARenameThatItFailsToRead(t *testing.T) {
	withRemover(t, 1, func(t *testing.T, f *removerFixture) {
		f.createLeftover("renamed.dead", endRecordWith(topics.RenamedToHeader))
		f.sleepUntil(firstDue - 10*time.Second)
		require.NoError(t, f.cluster.Kill(1))
		f.sleepUntil(firstDue + 70*time.Second)
		require.NoError(t, f.cluster.Restart(t.Context(), 1))
		f.sleepUntil(day)
		require.Equal(t, []string{"renamed.dead"}, unexported.KnownTopics(f.Client))
		f.sleepUntil(topics.RenameRetention + 2*time.Minute)
		require.Empty(t, unexported.KnownTopics(f.Client))
	})
}
