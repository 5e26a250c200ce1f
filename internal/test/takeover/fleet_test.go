package takeover

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

const (
	partitions = 6

	dialled samsa.BrokerID = 0 // stands for an instance without a broker
)

// An event is the Number-th of its partition. The handler copies it to its output, with the count from its state.
type event struct {
	Partition samsa.PartitionID
	Number    int
	Count     int
	Sent      time.Time
}

type counter struct{ Events int }

var (
	events   = service.JSON("events", keyOf).With(samsa.TopicConfig{Partitions: partitions})
	results  = service.JSON("results", keyOf).With(samsa.TopicConfig{Partitions: partitions}) // has one writer per partition
	shared   = service.JSON("shared", keyOf).With(samsa.TopicConfig{Partitions: 1})           // has all instances as writers
	counters = service.StructState[counter]("counters")
)

func keyOf(e event) string {
	for i := 0; ; i++ {
		key := fmt.Sprint(i)
		if p, _ := samsa.Murmur2.Partition([]byte(key), partitions); p == e.Partition {
			return key
		}
	}
}

// A fleet is a cluster of three brokers, and instances of a service. Only an instance uses a dialled client.
type fleet struct {
	*samsatest.Cluster
	t          *testing.T
	controller samsa.BrokerID
	others     []samsa.BrokerID
	observer   *samsa.Client // of a broker that survives
	running    sync.WaitGroup

	mu    sync.Mutex
	log   strings.Builder
	owner [partitions]samsa.BrokerID // the instance that has handled the first event
	sent  [partitions]int
	calls [partitions]int
	seen  map[string]*[partitions]int           // by topic
	pause map[string]*[partitions]time.Duration // the longest time from a send to its output, by topic
}

func (f *fleet) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

func (f *fleet) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

func (f *fleet) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, seen: map[string]*[partitions]int{}, pause: map[string]*[partitions]time.Duration{}}
	var err error
	f.Cluster, err = samsatest.New(t.Context(), samsatest.Config{Logger: f.logger()})
	require.NoError(t, err)
	t.Cleanup(func() {
		f.Heal()
		f.running.Wait()
		_ = f.Close()
		if t.Failed() {
			t.Log(f.logged())
		}
	})
	f.controller = f.Client().Cluster().Controller
	f.others = []samsa.BrokerID{f.controller%3 + 1, (f.controller+1)%3 + 1}
	f.observer = f.Broker(f.others[1]).Client()
	return f
}

// open returns an instance in the process of a broker, or a dialled one.
func (f *fleet) open(id samsa.BrokerID) *service.App {
	client := f.Client()
	if id != dialled {
		client = f.Broker(id).Client()
	}
	app, err := service.Open(f.t.Context(), service.Config{Client: client, Logger: f.logger()})
	require.NoError(f.t, err)
	for _, topic := range []service.Topic[event]{events, results, shared} {
		require.NoError(f.t, topic.Create(f.t.Context(), app))
	}
	return app
}

func (f *fleet) run(app *service.App) {
	f.running.Go(func() { _ = app.Run(f.t.Context()) }) // it fails with its broker
}

// startHandlers starts instances that write to the outputs, and waits until they have shared the partitions.
func (f *fleet) startHandlers(session time.Duration, outputs []service.Topic[event], ids ...samsa.BrokerID) {
	for _, id := range ids {
		app := f.open(id)
		service.HandleState(app, "count", events, counters, func(ctx context.Context, e event, c *counter) error {
			f.mu.Lock()
			f.calls[e.Partition]++
			if e.Number == 1 {
				f.owner[e.Partition] = id
			}
			f.mu.Unlock()
			c.Events++
			e.Count = c.Events
			for _, topic := range outputs {
				if err := topic.Send(ctx, app, e); err != nil {
					return err
				}
			}
			return nil
		}, func(c *handle.Config) { c.Consumer.SessionTimeout = session })
		f.run(app)
	}
	for _, topic := range outputs {
		f.watch(topic.Codec.Name)
	}
	time.Sleep(2 * time.Second)
}

// watch checks that a topic gets the output of each event once and in order, and measures its delay.
func (f *fleet) watch(topic string) {
	seen, pause := new([partitions]int), new([partitions]time.Duration)
	f.seen[topic] = seen
	f.pause[topic] = pause
	consumer, err := f.observer.NewConsumer(samsa.ConsumerConfig{Topics: []string{topic}, AllPartitions: true})
	require.NoError(f.t, err)
	f.running.Go(func() {
		defer consumer.Close()
		for rec, err := range consumer.Records(f.t.Context()) {
			var e event
			if err != nil || json.Unmarshal(rec.Value, &e) != nil {
				return
			}
			f.mu.Lock()
			seen[e.Partition]++
			if n := seen[e.Partition]; e.Number != n || e.Count != n {
				f.t.Errorf("output %d in %s is %+v", n, topic, e)
			}
			pause[e.Partition] = max(pause[e.Partition], time.Since(e.Sent))
			f.mu.Unlock()
		}
	})
}

// place makes one broker lead all partitions of the application, and one coordinate all groups.
func (f *fleet) place(leader, coordinator samsa.BrokerID) {
	for _, topic := range append(unexported.KnownTopics(f.observer), topics.Offsets) {
		to := leader
		if topic == topics.Offsets {
			to = coordinator
		}
		for _, p := range unexported.KnownPartitions(f.observer, topic) {
			require.NoError(f.t, f.observer.TransferLeader(f.t.Context(), topic, p.ID(), to))
		}
	}
	time.Sleep(time.Second)
}

// send sends an event to each partition at each interval, until stop is called.
func (f *fleet) send(interval time.Duration) (stop func()) {
	producer, err := f.observer.NewProducer(samsa.ProducerConfig{})
	require.NoError(f.t, err)
	ctx, cancel := context.WithCancel(f.t.Context())
	var senders sync.WaitGroup
	for p := range samsa.PartitionID(partitions) {
		senders.Go(func() {
			for more := true; more; more = sleep.For(ctx, interval) {
				f.sent[p]++
				rec, _ := events.Record(event{Partition: p, Number: f.sent[p], Sent: time.Now()})
				if _, err := producer.Send(f.t.Context(), rec); err != nil {
					f.t.Error(err)
				}
			}
		})
	}
	return func() {
		cancel()
		senders.Wait()
		require.NoError(f.t, producer.Close())
	}
}

// awaitOutput waits until the watched topics have the output of all events, and no transaction is unfinished.
func (f *fleet) awaitOutput() {
	require.Eventually(f.t, func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, seen := range f.seen {
			if *seen != f.sent {
				return false
			}
		}
		return true
	}, time.Minute, 100*time.Millisecond)
	require.Eventually(f.t, func() bool { return len(f.transactions()) == 0 }, 2*time.Second, 100*time.Millisecond)
}

func (f *fleet) transactions() []samsa.TransactionInfo {
	all, err := f.observer.Transactions(f.t.Context())
	if err != nil {
		f.t.Error(err)
	}
	return all
}

// delayLinks sets the latency of all links.
func (f *fleet) delayLinks(d time.Duration) {
	for from := range samsa.BrokerID(4) {
		for to := range samsa.BrokerID(4) {
			if from != to {
				f.Delay(from, to, d)
			}
		}
	}
}

// kill ends an instance. A dialled one falls silent.
func (f *fleet) kill(id samsa.BrokerID) {
	if id != dialled {
		require.NoError(f.t, f.Kill(id))
		return
	}
	for _, broker := range f.Brokers() {
		f.Cut(dialled, broker)
		f.Cut(broker, dialled)
	}
}
