package scenario

import (
	"context"
	"iter"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// invalidCall is a call with invalid arguments, and the error that it must return.
type invalidCall struct {
	wantText string // a substring of the error text
	wantErr  error  // a sentinel that the error matches, or nil if it has none
	call     func(ctx context.Context) error
}

func invalidCalls(t *testing.T, client *samsa.Client) []invalidCall {
	const offsetsTopic = "__consumer_offsets"
	none, topic := client.Topic("none"), client.Topic("t")
	producer := func(cfg samsa.ProducerConfig) error { _, err := client.NewProducer(cfg); return err }
	consumer := func(cfg samsa.ConsumerConfig) error { _, err := client.NewConsumer(cfg); return err }
	send := func(ctx context.Context, rec samsa.Record) error {
		p, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 10 * time.Millisecond, Partitioner: samsa.Manual})
		require.NoError(t, err)
		_, err = p.Send(ctx, rec)
		require.NoError(t, p.Close())
		return err
	}
	group := samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}}
	with := func(change func(*samsa.ConsumerConfig)) samsa.ConsumerConfig { cfg := group; change(&cfg); return cfg }
	return []invalidCall{
		{`"a b"`, samsa.ErrInvalidTopic, func(ctx context.Context) error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: "a b"}) }},
		{offsetsTopic, samsa.ErrInvalidTopic, func(ctx context.Context) error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: offsetsTopic}) }},
		{"Partitions is -1", samsa.ErrInvalidTopic, func(ctx context.Context) error {
			return client.CreateTopic(ctx, samsa.TopicConfig{Name: "n", Partitions: -1})
		}},
		{"MinISR is -1", samsa.ErrInvalidTopic, func(ctx context.Context) error {
			return client.AlterTopic(ctx, samsa.TopicConfig{Name: "t", MinISR: -1})
		}},
		{`"none"`, samsa.ErrUnknownTopic, func(ctx context.Context) error { return client.AlterTopic(ctx, samsa.TopicConfig{Name: "none"}) }},
		{"taken away", samsa.ErrInvalidTopic, func(ctx context.Context) error { return client.AddPartitions(ctx, "t", -1) }},
		{`"none"`, samsa.ErrUnknownTopic, func(ctx context.Context) error { return client.DeleteTopic(ctx, "none") }},
		{offsetsTopic, samsa.ErrInvalidTopic, func(ctx context.Context) error { return client.DeleteTopic(ctx, offsetsTopic) }},
		{"none/0", samsa.ErrUnknownTopic, func(ctx context.Context) error { return client.Reassign(ctx, "none", 0, brokerIDs(1)) }},
		{"t/7", samsa.ErrUnknownPartition, func(ctx context.Context) error { return client.CancelReassign(ctx, "t", 7) }},
		{"no broker is named", samsa.ErrInvalidReplicas, func(ctx context.Context) error { return client.Reassign(ctx, "t", 0, nil) }},
		{"broker 1 is named twice", samsa.ErrInvalidReplicas, func(ctx context.Context) error { return client.Reassign(ctx, "t", 0, brokerIDs(1, 1)) }},
		{"broker -1", samsa.ErrInvalidReplicas, func(ctx context.Context) error { return client.Reassign(ctx, "t", 0, brokerIDs(-1)) }},
		{"broker 9", samsa.ErrIneligible, func(ctx context.Context) error { return client.TransferLeader(ctx, "t", 0, 9) }},
		{"t/-1", samsa.ErrUnknownPartition, func(ctx context.Context) error { _, err := client.ElectUnclean(ctx, "t", -1, 0); return err }},
		{"voter 0", samsa.ErrInvalidVoters, func(ctx context.Context) error { return client.AddVoter(ctx, 0) }},
		{"voter 9", samsa.ErrInvalidVoters, func(ctx context.Context) error { return client.AddVoter(ctx, 9) }},
		{"voter -1", samsa.ErrInvalidVoters, func(ctx context.Context) error { return client.RemoveVoter(ctx, -1) }},

		{`"none"`, samsa.ErrUnknownTopic, func(ctx context.Context) error { _, err := none.Info(ctx); return err }},
		{"none/0", samsa.ErrUnknownTopic, func(ctx context.Context) error { _, err := none.Partition(0).OffsetAt(ctx, time.Now()); return err }},
		{"t/-1", samsa.ErrUnknownPartition, func(ctx context.Context) error { _, err := topic.Partition(-1).Info(ctx); return err }},
		{"t/7", samsa.ErrUnknownPartition, func(ctx context.Context) error { return topic.Partition(7).AwaitReassigned(ctx) }},
		{"offset -2", samsa.ErrOutOfRange, func(ctx context.Context) error { _, err := topic.Partition(0).DeleteBefore(ctx, -2); return err }},
		{"offset 9", samsa.ErrOutOfRange, func(ctx context.Context) error { _, err := topic.Partition(0).DeleteBefore(ctx, 9); return err }},
		{offsetsTopic, samsa.ErrInvalidTopic, func(ctx context.Context) error {
			_, err := client.Topic(offsetsTopic).Partition(0).DeleteBefore(ctx, -1)
			return err
		}},
		{"t/7", samsa.ErrUnknownPartition, func(ctx context.Context) error { return firstReadError(ctx, topic.Partition(7), 0) }},
		{"t/-1", samsa.ErrUnknownPartition, func(ctx context.Context) error { return firstReadError(ctx, topic.Partition(-1), 0) }},
		{"offset -1", samsa.ErrOutOfRange, func(ctx context.Context) error { return firstReadError(ctx, topic.Partition(0), -1) }},
		{"offset 17", samsa.ErrOutOfRange, func(ctx context.Context) error { return firstReadError(ctx, topic.Partition(0), 17) }},
		{`"a b"`, samsa.ErrInvalidTopic, func(ctx context.Context) error { return firstReadError(ctx, client.Topic("a b").Partition(0), 0) }},
		{`"none"`, samsa.ErrUnknownGroup, func(ctx context.Context) error { _, err := client.Group("none").Info(ctx); return err }},
		{`""`, samsa.ErrUnknownGroup, func(ctx context.Context) error { _, err := client.Group("").Info(ctx); return err }},

		{"Acks", nil, func(context.Context) error { return producer(samsa.ProducerConfig{Acks: 9}) }},
		{"Linger is -1ns", nil, func(context.Context) error { return producer(samsa.ProducerConfig{Linger: -1}) }},
		{"BufferBytes is -1", nil, func(context.Context) error { return producer(samsa.ProducerConfig{BufferBytes: -1}) }},
		{`Name ""`, samsa.ErrInvalidTopic, func(ctx context.Context) error { return send(ctx, samsa.Record{}) }},
		{`"a/b"`, samsa.ErrInvalidTopic, func(ctx context.Context) error { return send(ctx, samsa.Record{Topic: "a/b"}) }},
		{`topic "none"`, samsa.ErrUnknownTopic, func(ctx context.Context) error { return send(ctx, samsa.Record{Topic: "none"}) }},
		{"t/-3", samsa.ErrUnknownPartition, func(ctx context.Context) error { return send(ctx, samsa.Record{Topic: "t", Partition: -3}) }},
		{"room for", samsa.ErrTooLarge, func(ctx context.Context) error {
			return send(ctx, samsa.Record{Topic: "t", Value: make([]byte, 2<<20)})
		}},
		{offsetsTopic, samsa.ErrInvalidTopic, func(ctx context.Context) error { return send(ctx, samsa.Record{Topic: offsetsTopic, Key: []byte("k")}) }},
		{"t/0", samsa.ErrInvalidTimestamp, func(ctx context.Context) error {
			return send(ctx, samsa.Record{Topic: "t", Time: time.Unix(math.MaxInt64/2, 0)})
		}},

		{"Group and Topics", nil, func(context.Context) error { return consumer(samsa.ConsumerConfig{}) }},
		{"Group is set without Topics", nil, func(context.Context) error { return consumer(samsa.ConsumerConfig{Group: "g"}) }},
		{`".."`, samsa.ErrInvalidTopic, func(context.Context) error { return consumer(samsa.ConsumerConfig{Group: "g", Topics: []string{".."}}) }},
		{"t/-1", samsa.ErrUnknownPartition, func(context.Context) error {
			return consumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "t", Partition: -1}}})
		}},
		{"Group has 250 bytes", nil, func(context.Context) error {
			return consumer(with(func(c *samsa.ConsumerConfig) { c.Group = strings.Repeat("g", 250) }))
		}},
		{"Client has 250 bytes", nil, func(context.Context) error {
			return consumer(with(func(c *samsa.ConsumerConfig) { c.Client = strings.Repeat("c", 250) }))
		}},
		{"SessionTimeout is 30ns", nil, func(context.Context) error {
			return consumer(with(func(c *samsa.ConsumerConfig) { c.SessionTimeout = 30 }))
		}},
		{"RebalanceTimeout is 720h", nil, func(context.Context) error {
			return consumer(with(func(c *samsa.ConsumerConfig) { c.RebalanceTimeout = 720 * time.Hour }))
		}},
	}
}

// An invalid request fails immediately, with an error that names the cause.
func TestInvalidInputErrorsNameTheCause(t *testing.T) { synctest.Test(t, checkInvalidCalls) }

func checkInvalidCalls(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
	require.NoError(t, err)
	require.NoError(t, consumer.Close())
	_, err = client.Group("g").Info(ctx) // ensures that the offsets topic exists
	require.ErrorIs(t, err, samsa.ErrUnknownGroup)
	for _, r := range invalidCalls(t, client) {
		err := r.call(ctx)
		require.ErrorContains(t, err, r.wantText)
		requireUserFacing(t, r.wantText, err)
		if r.wantErr != nil {
			require.ErrorIs(t, err, r.wantErr, "%s", r.wantText)
		}
	}
	require.Equal(t, []string{"t"}, unexported.KnownTopics(client))
}

func TestConsumerRejectsInvalidOperations(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "t"})
	require.NoError(t, err)
	here, other := samsa.TopicPartition{Topic: "t"}, samsa.TopicPartition{Topic: "u"}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{here}})
	require.NoError(t, err)
	recs, err := consumer.Poll(ctx, -1)
	require.NoError(t, err)
	require.Len(t, recs, 1, "a negative limit returns one record")
	require.ErrorIs(t, consumer.Commit(ctx), samsa.ErrUnsupported, "there is no group")
	require.ErrorIs(t, consumer.Seek(other, 0), samsa.ErrNotAssigned)
	require.ErrorIs(t, consumer.Seek(here, -1), samsa.ErrOutOfRange)
	require.ErrorIs(t, consumer.Pause(other), samsa.ErrNotAssigned)
	require.NoError(t, consumer.Close())
	require.Empty(t, consumer.Assigned())
	require.ErrorIs(t, consumer.Seek(here, 0), samsa.ErrClosed)
	require.ErrorIs(t, consumer.Resume(here), samsa.ErrClosed)
	_, err = consumer.Poll(ctx, 1)
	require.ErrorIs(t, err, samsa.ErrClosed)
}

// A call on a closed client, or with a cancelled context, returns an error and must have no effect
// on the cluster.
func TestClosedClientAndCancelledContextHaveNoEffect(t *testing.T) {
	ctx := testContext(t)
	network := transport.NewNetwork()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	require.NoError(t, broker.Ready(ctx))
	dialed, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, dialed.Close()) })
	require.NoError(t, dialed.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := dialed.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "t"})
	require.NoError(t, err)

	client := broker.Client()
	requireAllFail := func(ctx context.Context, want error) {
		p := client.Topic("t").Partition(0)
		require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "new"}), want)
		require.ErrorIs(t, client.AddPartitions(ctx, "t", 2), want)
		require.ErrorIs(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "t", Compact: true}), want)
		require.ErrorIs(t, client.DeleteTopic(ctx, "t"), want)
		_, err := p.DeleteBefore(ctx, -1)
		require.ErrorIs(t, err, want)
		_, err = p.Info(ctx)
		require.ErrorIs(t, err, want)
		_, err = client.Group("g").Info(ctx)
		require.ErrorIs(t, err, want)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	requireAllFail(ended, context.Canceled)
	require.NoError(t, client.Close())
	requireAllFail(ctx, samsa.ErrClosed)
	_, err = client.NewProducer(samsa.ProducerConfig{})
	require.ErrorIs(t, err, samsa.ErrClosed)

	info, err := dialed.Topic("t").Info(ctx)
	require.NoError(t, err)
	require.False(t, info.Config.Compact)
	require.Len(t, info.Partitions, 1)
	require.Zero(t, info.Partitions[0].Start)
	require.Equal(t, []string{"t"}, unexported.KnownTopics(dialed))
}

func TestZeroValueBatchErrorHasMessage(t *testing.T) {
	require.Equal(t, "samsa: 0 of 0 records were not confirmed", (&samsa.BatchError{}).Error())
}

func TestInvalidNamesFailWithoutACluster(t *testing.T) {
	errOnly := func(_ any, err error) error { return err }
	first := func(recs iter.Seq2[samsa.Record, error]) error {
		for _, err := range recs {
			return err
		}
		return nil
	}
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		p := ordersProducer(t, client, samsa.ProducerConfig{})
		require.NoError(t, c.Kill(1))
		began := time.Now()
		for _, name := range []string{"", "a b", strings.Repeat("a", 250), strings.Repeat("a", 100_000)} {
			cfg, part, recs := samsa.TopicConfig{Name: name}, client.Topic(name).Partition(0), []samsa.Record{{Topic: name}}
			for i, err := range []error{
				client.CreateTopic(ctx, cfg), client.EnsureTopic(ctx, cfg), client.AlterTopic(ctx, cfg),
				client.DeleteTopic(ctx, name), client.AddPartitions(ctx, name, 2), client.TransferLeader(ctx, name, 0, 1),
				client.Reassign(ctx, name, 0, []samsa.BrokerID{1}), client.CancelReassign(ctx, name, 0), errOnly(client.ElectUnclean(ctx, name, 0, 1)),
				errOnly(client.Topic(name).Info(ctx)), errOnly(part.Info(ctx)), errOnly(part.OffsetAt(ctx, began)), errOnly(part.DeleteBefore(ctx, 0)),
				errOnly(client.Topic(name).Partitions(ctx)), part.AwaitReassigned(ctx), first(part.Range(ctx, 0, -1)), first(part.Records(ctx, 0)),
				errOnly(p.Send(ctx, recs[0])), errOnly(p.SendAll(ctx, recs)), errOnly(p.SendTogether(ctx, recs)),
				errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{name}})),
				client.Group("g").Reset(ctx, samsa.StartEarliest, name),
				client.Group("g").Commit(ctx, samsa.Position{Topic: name}),
				c.WaitISR(ctx, name, 1), errOnly(c.Leader(ctx, name, 0)),
			} {
				require.ErrorIs(t, err, samsa.ErrInvalidTopic, "call %d", i)
				require.Less(t, len(err.Error()), 2000, "call %d", i)
			}
		}
		long := strings.Repeat("g", 5000)
		g := client.Group(long)
		for i, err := range []error{
			errOnly(g.Info(ctx)), g.Delete(ctx), g.Evict(ctx, "m"), c.WaitLagZero(ctx, long), c.WaitAssigned(ctx, long, 1),
			errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: long, Topics: []string{ordersTopic}})),
			errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: "g", InstanceID: long, Topics: []string{ordersTopic}})),
			client.Reassign(ctx, ordersTopic, 0, make([]samsa.BrokerID, 5000)),
		} {
			require.ErrorContains(t, err, "5000 b", "call %d", i)
		}
		require.ErrorContains(t, errOnly(samsa.Open(ctx, samsa.Config{InMemory: true, Addr: long, Transport: transport.NewNetwork()})), "1024 bytes")
		require.Zero(t, time.Since(began))
	})
}

// Dial waits for a broker that is not up yet, but fails immediately for a malformed address. This
// test attempts no connection.
func TestDialRejectsMalformedAddresses(t *testing.T) {
	for _, addrs := range [][]string{{"127.0.0.1"}, {"http://a:1"}, {"::1:9092"}, {"127.0.0.1:kafka?"}, {"127.0.0.1:99999"}, {"a", "b"}} {
		link, err := tcp.New(tcp.Config{})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: link})
		require.NoError(t, ctx.Err(), "%v: Dial waited", addrs)
		cancel()
		require.ErrorContains(t, err, "an address has the form host:port", addrs)
		for _, addr := range addrs {
			require.ErrorContains(t, err, addr)
		}
	}
}

// internalPackagePrefix matches an error prefix that names a package which users never import.
// Packages log and transport are allowed, because users do import them.
var internalPackagePrefix = regexp.MustCompile(`(^|: |\n)(samsa|cluster|consume|control|datadir|group|local|node|offsets|partition|produce|replica|span|wire): `)

// requireUserFacing asserts that an error starts with "samsa: ", does not repeat that prefix, and
// names no internal package.
func requireUserFacing(t *testing.T, what string, err error) {
	t.Helper()
	require.Error(t, err, what)
	text, ok := strings.CutPrefix(err.Error(), "samsa: ")
	if !ok || internalPackagePrefix.MatchString(text) {
		t.Errorf("%s: an error for users names a package: %v", what, err)
	}
}

func TestOpenErrorsNameNoInternalPackages(t *testing.T) {
	ctx := testContext(t)
	dir := t.TempDir()
	broker, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	for what, cfg := range map[string]samsa.Config{
		"locked": {Dir: dir}, "a file": {Dir: file}, "config": {ID: -1, SessionTimeout: 1},
	} {
		_, err := samsa.Open(ctx, cfg)
		requireUserFacing(t, what, err)
	}
	require.NoError(t, broker.Close())
	requireUserFacing(t, "closed", broker.Ready(ctx))
}

// This test covers calls that time out, calls on a closed client, and the error of a failed broker.
func TestRuntimeErrorsNameNoInternalPackages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Second})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "t"})
		require.NoError(t, err)
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		calls := map[string]func(context.Context) error{
			"Send":        func(ctx context.Context) error { _, err := producer.Send(ctx, samsa.Record{Topic: "t"}); return err },
			"Send none":   func(ctx context.Context) error { _, err := producer.Send(ctx, samsa.Record{Topic: "none"}); return err },
			"Poll":        func(ctx context.Context) error { _, err := consumer.Poll(ctx, 1); return err },
			"Commit":      func(ctx context.Context) error { return consumer.Commit(ctx, samsa.Record{Topic: "t"}) },
			"CreateTopic": func(ctx context.Context) error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: "u"}) },
			"DeleteTopic": func(ctx context.Context) error { return client.DeleteTopic(ctx, "t") },
			"Info":        func(ctx context.Context) error { _, err := client.Topic("none").Info(ctx); return err },
			"OffsetAt": func(ctx context.Context) error {
				_, err := client.Topic("t").Partition(0).OffsetAt(ctx, time.Now())
				return err
			},
			"Groups":     func(ctx context.Context) error { _, err := client.Groups(ctx); return err },
			"Group.Info": func(ctx context.Context) error { _, err := client.Group("g").Info(ctx); return err },
			"AddVoter":   func(ctx context.Context) error { return client.AddVoter(ctx, 1) },
			"Ready":      c.Broker(1).Ready,
			"Dial": func(ctx context.Context) error {
				_, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"nowhere"}, Transport: transport.NewNetwork()})
				return err
			},
		}
		c.Disk(1).Inject(logtest.Fault{Op: logtest.Sync, Err: syscall.EIO, Every: 1})
		<-c.Broker(1).Done()
		requireUserFacing(t, "Err", c.Broker(1).Err())
		require.NoError(t, c.Kill(2))
		for what, call := range calls {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			requireUserFacing(t, "without a quorum: "+what, call(ctx))
			cancel()
		}
		require.NoError(t, client.Close())
		for what, call := range calls {
			if what == "Ready" || what == "Dial" {
				continue
			}
			requireUserFacing(t, "closed: "+what, call(t.Context()))
		}
	})
}

// When a call times out because there is no controller, the error gives that reason.
func TestTimeoutErrorsMentionMissingController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client, _ := startWithConsumer(t, true)
		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Kill(2))
		time.Sleep(10 * time.Second)
		for name, c := range map[string]*samsa.Client{"dialled": client, "embedded": cluster.Broker(3).Client()} {
			for what, call := range map[string]func(context.Context) error{
				"create topic": func(ctx context.Context) error { return c.CreateTopic(ctx, samsa.TopicConfig{Name: "new"}) },
				"delete topic": func(ctx context.Context) error { return c.DeleteTopic(ctx, "t") },
				"info": func(ctx context.Context) error {
					_, err := c.Topic("t").Partition(0).Info(ctx)
					return err
				},
				"group": func(ctx context.Context) error {
					_, err := c.Group("g").Info(ctx)
					return err
				},
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				err := call(ctx)
				cancel()
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorContains(t, err, "no controller has answered", "%s: %s", name, what)
			}
		}
	})
}
