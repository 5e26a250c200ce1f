package kafkaclients

import (
	"context"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
)

const (
	heartbeat = 500 * time.Millisecond
	session   = 6 * time.Second
	patience  = 45 * time.Second
)

var clients = []client{franz, ibm, segmentio, librdkafka, kafkaPython, kafkaJS, java}

// A ledger has the records that the members of a group have read, by number.
type ledger struct {
	mu    sync.Mutex
	read  map[int][]record
	alien []record // without a number
	news  chan struct{}
}

func newLedger() *ledger { return &ledger{read: make(map[int][]record), news: make(chan struct{}, 1)} }

func (l *ledger) got(r record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(r.Headers) == 0 {
		l.alien = append(l.alien, r)
		return
	}
	n, err := strconv.Atoi(r.Headers[0][1])
	if err != nil {
		l.alien = append(l.alien, r)
		return
	}
	l.read[n] = append(l.read[n], r)
	select {
	case l.news <- struct{}{}:
	default:
	}
}

// await waits until as many different records have been read.
func (l *ledger) await(t *testing.T, n int) {
	t.Helper()
	late := time.After(patience)
	for {
		l.mu.Lock()
		have := len(l.read)
		l.mu.Unlock()
		if have >= n {
			return
		}
		select {
		case <-l.news:
		case <-late:
			t.Fatalf("%d of %d records read", have, n)
		}
	}
}

// repeats returns how many records were read more than once.
func (l *ledger) repeats() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, all := range l.read {
		n += len(all) - 1
	}
	return n
}

func create(t *testing.T, cluster *kafkatest.Cluster, topic string, partitions int) {
	t.Helper()
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions}))
}

// Each client reads what it has written, with each codec. One member reads the records of all codecs, because some
// clients take long to start.
func TestRoundTrip(t *testing.T) {
	records := 5000 // of all codecs together
	if os.Getenv("SAMSA_TESTS") == "full" {
		records = 50_000
	}
	cluster := kafkatest.Start(t, 3)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.need(t)
			t.Parallel()
			topic := c.name
			create(t, cluster, topic, 3)
			if c.produceAll != nil {
				c.produceAll(t, cluster.Addr(), topic, c.codecs, records)
			} else {
				for i, codec := range c.codecs {
					from, to := part(i, len(c.codecs), records)
					c.produce(t, cluster.Addr(), topic, codec, from, to)
				}
			}
			book := newLedger()
			ctx, stop := context.WithCancel(t.Context())
			var reading sync.WaitGroup
			reading.Go(func() { c.consume(ctx, t, cluster.Addr(), topic, "g-"+c.name, book.got) })
			defer reading.Wait()
			defer stop()
			book.await(t, records)
			stop()
			reading.Wait()
			require.Empty(t, book.alien)
			for n, all := range book.read {
				require.Len(t, all, 1, "record %d", n)
				want := numbered(n)
				want.Partition, want.Offset = all[0].Partition, all[0].Offset
				require.Equal(t, want, all[0])
			}
		})
	}
}

// Members come and go, and the leader of a partition dies. Each record is read, and the group's commits
// hold for the next member. The client's own producer sends while the leader is dead; the quickest one does the rest.
func TestGroupAndFailover(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.need(t)
			t.Parallel()
			cluster, err := kafkatest.New(t.Context(), samsatest.Config{})
			require.NoError(t, err)
			defer cluster.Close()
			create(t, cluster, "a", 4)
			book := newLedger()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var reading sync.WaitGroup
			defer reading.Wait()
			defer stop()
			join := func() context.CancelFunc {
				ctx, leave := context.WithCancel(ctx)
				reading.Go(func() { c.consume(ctx, t, cluster.Addr(), "a", "g", book.got) })
				return leave
			}
			join()
			franz.produce(t, cluster.Addr(), "a", "none", 0, 1000)
			book.await(t, 1000)
			leave := join()
			wait, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			require.NoError(t, cluster.WaitAssigned(wait, "g", 2))
			leader, err := cluster.Leader(ctx, "a", 0)
			require.NoError(t, err)
			require.NoError(t, cluster.Kill(leader))
			c.produce(t, cluster.Addr(), "a", "none", 1000, 2000)
			book.await(t, 2000)
			leave()
			franz.produce(t, cluster.Addr(), "a", "none", 2000, 3000)
			book.await(t, 3000)
			t.Log("read again:", book.repeats())
			require.Less(t, book.repeats(), 1000, "the commits count")
		})
	}
}

func TestOffsetsByTime(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	create(t, cluster, "a", 1)
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 {
		_, err := producer.Send(t.Context(), samsa.Record{Topic: "a", Time: at.Add(time.Duration(i) * time.Minute)})
		require.NoError(t, err)
	}
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.need(t)
			require.EqualValues(t, 4, c.offsetAt(t, cluster.Addr(), "a", at.Add(3*time.Minute+time.Second)))
		})
	}
}
