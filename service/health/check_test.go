package health_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
)

// These limits are short, because idle virtual time is not free.
const stallAfter, blockedAfter = 10 * time.Second, 30 * time.Second

// check runs a check, and requires exactly the given kinds of problems.
func check(t *testing.T, client *samsa.Client, want ...health.Kind) health.Report {
	t.Helper()
	r := health.Check(t.Context(), health.Config{Client: client, StallAfter: stallAfter, BlockedAfter: blockedAfter})
	var got []health.Kind
	for _, p := range r.Problems {
		got = append(got, p.Kind)
	}
	require.Equal(t, want, got, "%v", r.Problems)
	return r
}

func send(t testing.TB, client *samsa.Client, topic string, values ...string) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for _, v := range values {
		_, err := producer.Send(t.Context(), samsa.Record{Topic: topic, Value: []byte(v)})
		require.NoError(t, err)
	}
	require.NoError(t, producer.Close())
}

func startWithOrders(t *testing.T, brokers int) (*samsatest.Cluster, *samsa.Client) {
	t.Helper()
	cluster := samsatest.Start(t, brokers)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	return cluster, cluster.Client()
}

func TestCheckCollectsTopicsAndGroupsOfHealthyBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer broker.Close()
		require.NoError(t, broker.Ready(t.Context()))
		client := broker.Client()
		require.Empty(t, check(t, client).Topics, "a check creates no internal topic")

		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		send(t, client, "orders", "lamp", "desk")
		time.Sleep(3 * time.Second)
		r := check(t, client)
		orders, mail := r.Topics[1], r.Groups[0]
		require.True(t, r.Topics[0].Internal)
		require.Positive(t, orders.Bytes)
		require.EqualValues(t, 2, orders.Records)
		require.Equal(t, []string{"mail"}, orders.Groups)
		info, err := client.Group("mail").Info(t.Context())
		require.NoError(t, err)
		require.Equal(t, info, mail.GroupInfo)
		require.Equal(t, []handle.Lag{{Topic: "orders", Records: 2, Age: mail.Age}}, mail.Lags)
		require.InDelta(t, 3, mail.Age.Seconds(), 0.5)

		require.NoError(t, broker.Close())
		require.False(t, health.Check(t.Context(), health.Config{Client: client}).Healthy())
	})
}

func TestCheckFollowsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client := startWithOrders(t, 3)
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		require.Equal(t, 1, check(t, client).Tolerance.Brokers)

		cluster.Pause(3)
		time.Sleep(10 * time.Second)
		degraded := check(t, client, health.UnderReplicated, health.BrokerDown)
		require.Zero(t, degraded.Tolerance.Brokers)
		require.Contains(t, degraded.Problems[0].Message, "9 partitions: orders/0, __consumer_offsets/0,")

		cluster.Pause(1)
		cluster.Pause(2)
		for range 2 { // before and after the client has noticed
			r := health.Check(t.Context(), health.Config{Client: client})
			require.LessOrEqual(t, time.Since(r.Time), 5*time.Second)
			require.Equal(t, health.NoLiveBroker, r.Problems[0].Kind)
			require.NotEmpty(t, r.GroupsError)
			require.EqualValues(t, -1, r.Topics[1].Records)
			time.Sleep(10 * time.Second)
		}
		cluster.Heal()
	})
}

func TestCheckFindsLostVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, network := t.Context(), transport.NewNetwork()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		brokers := make([]*samsa.Broker, len(voters))
		startEmpty := func(i int) {
			b, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: voters[i].ID, Addr: voters[i].Addr, Voters: voters, Transport: network, DisableSelfHealing: true})
			require.NoError(t, err)
			t.Cleanup(func() { _ = b.Close() })
			brokers[i] = b
		}
		for i := range voters {
			startEmpty(i)
		}
		for _, b := range brokers {
			require.NoError(t, b.InSync(ctx))
		}
		client := brokers[0].Client()
		require.Equal(t, 1, check(t, client).Tolerance.Brokers)

		require.NoError(t, brokers[2].Shutdown(ctx))
		startEmpty(2)
		require.NoError(t, brokers[2].Ready(ctx))
		r := check(t, client, health.LostVote)
		require.EqualValues(t, 3, r.Problems[0].Broker)
		require.False(t, r.Healthy())
		require.Zero(t, r.Tolerance.Brokers)

		require.NoError(t, client.AddVoter(ctx, 3))
		require.NoError(t, brokers[2].InSync(ctx))
		require.Equal(t, 1, check(t, client).Tolerance.Brokers)
	})
}

func TestCheckReportsUnknownLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Replicas: 1}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		leader, err := cluster.Leader(t.Context(), "orders", 0)
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(leader))
		time.Sleep(10 * time.Second)
		r := check(t, client, health.Offline, health.UnderReplicated, health.BrokerDown, health.Unchecked, health.SingleReplica)
		require.EqualValues(t, -1, r.Groups[0].Lag)
		require.True(t, r.Groups[0].Lags[0].Incomplete)
	})
}

func TestCheckFindsConsumerThatHangsOnItsFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}})
		require.NoError(t, err)
		send(t, client, "orders", "lamp", "desk")
		for rec, err := range consumer.Records(t.Context()) {
			require.NoError(t, err)
			check(t, client)
			time.Sleep(2 * stallAfter)
			require.Equal(t, "mail", check(t, client, health.StalledGroup).Problems[0].Group)
			require.NoError(t, consumer.Commit(t.Context(), rec))
			require.Greater(t, check(t, client).Groups[0].Age, stallAfter, "slow, but moving again")
			break
		}
	})
}

func TestCheckDistinguishesRetriesFromStallsAndCountsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Attempts: 2, Backoff: func(int) time.Duration { return 3 * stallAfter }}
		go func() {
			done <- handle.Run(ctx, client, cfg, func(_ context.Context, rec samsa.Record) error {
				if string(rec.Value) == "hang" {
					<-ctx.Done()
					return nil
				}
				return errors.New("mail server is down")
			})
		}()
		send(t, client, "orders", "fail")
		time.Sleep(2 * stallAfter)
		check(t, client, health.RetryingGroup)

		time.Sleep(2 * stallAfter)
		require.Equal(t, 1, check(t, client, health.DeadLetters).Groups[0].DeadLetters)
		for letter, err := range handle.Letters(ctx, client, "mail") {
			require.NoError(t, err)
			require.NoError(t, handle.Drop(ctx, client, "mail", letter))
		}
		check(t, client)

		send(t, client, "orders", "hang")
		time.Sleep(2 * stallAfter)
		check(t, client, health.StalledGroup)
		cancel()
		require.NoError(t, <-done)
	})
}

func TestCheckDistinguishesHungDiskFromFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client := startWithOrders(t, 3)
		release := cluster.Disk(3).Hold(logtest.Sync, "*.log")
		defer release()
		send(t, client, "orders", "lamp")
		time.Sleep(5 * time.Second)
		r := check(t, client, health.DiskHung, health.UnderReplicated)
		require.EqualValues(t, 3, r.Problems[0].Broker)
		require.Equal(t, health.Critical, r.Problems[0].Severity)
	})
}

// earlierRelease makes brokers reject the status request.
type earlierRelease struct{ transport.Transport }

func (e earlierRelease) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	return e.Transport.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		if f.Kind == protocol.BrokerStatus.Kind {
			return transport.Frame{}, transport.ErrUnknownKind
		}
		return h(ctx, from, f)
	})
}

func TestCheckFindsStalledGroupOnEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: earlierRelease{network}})
		require.NoError(t, err)
		defer broker.Close()
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer client.Close()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		send(t, client, "orders", "lamp")
		time.Sleep(2 * stallAfter)
		r := check(t, client, health.StalledGroup, health.Unchecked)
		require.EqualValues(t, 1, r.Groups[0].Lag)
		require.EqualValues(t, -1, r.Topics[1].Bytes)
	})
}

func TestCheckWithoutClientIsNotSilent(t *testing.T) { check(t, nil, health.Unchecked) }

func TestMonitorReusesOnlySlowReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client := startWithOrders(t, 1)
		monitor := health.NewMonitor(health.Config{Client: client})
		require.True(t, monitor.Report(t.Context()).Healthy())

		cluster.Pause(1)
		impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		reports := make(chan health.Report)
		go func() { reports <- monitor.Report(t.Context()) }()
		synctest.Wait()
		require.NotEmpty(t, monitor.Report(impatient).Problems)
		slow := <-reports
		require.False(t, slow.Healthy())

		cluster.Resume(1)
		time.Sleep(29 * time.Second)
		require.Equal(t, slow.Time, monitor.Report(t.Context()).Time)
		time.Sleep(2 * time.Second)
		require.True(t, monitor.Report(t.Context()).Healthy())
	})
}

// The runbook's index must list each kind under its severity, with a link to an entry that names it.
func TestRunbookCoversAllKinds(t *testing.T) {
	page, err := os.ReadFile("../../docs/run/runbook.md")
	require.NoError(t, err)
	entries := make(map[string]string) // by anchor
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		entries[strings.ReplaceAll(strings.ToLower(heading), " ", "-")] = text
	}
	for _, kind := range health.Kinds() {
		link := regexp.MustCompile(fmt.Sprintf(`(?m)^\| %s \|.*\[%s\]\(#([a-z-]+)\)`, kind.Severity(), kind)).FindSubmatch(page)
		require.NotNil(t, link, "the index lacks %s under %s", kind, kind.Severity())
		require.Contains(t, entries[string(link[1])], fmt.Sprintf("`%s`", kind))
	}
}

// BenchmarkCheck checks three brokers with 1,000 topics and 200 groups, each of which lags in five
// topics.
func BenchmarkCheck(b *testing.B) {
	client := samsatest.Start(b, 3).Client()
	var topics []string
	for i := range 1000 {
		topics = append(topics, fmt.Sprint("topic-", i))
		require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: topics[i]}))
		send(b, client, topics[i], "lamp")
	}
	for i := range 200 {
		require.NoError(b, client.Group(fmt.Sprint("group-", i)).Reset(b.Context(), samsa.StartEarliest, topics[5*i:5*i+5]...))
	}
	b.ReportAllocs()
	for b.Loop() {
		r := health.Check(b.Context(), health.Config{Client: client, Timeout: time.Minute})
		require.Len(b, r.Groups, 200)
		require.EqualValues(b, 5, r.Groups[199].Lag)
	}
}
