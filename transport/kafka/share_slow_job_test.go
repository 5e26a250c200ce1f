package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowJobOptions and pollAndRenew have the code of docs/kafka/share-groups.md; see TestDocSnippetsAppearInExamples.
func slowJobOptions() []kgo.Opt {
	options := []kgo.Opt{
		kgo.ShareGroup("video"), kgo.ConsumeTopics("uploads"),
		kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict(),
		kgo.ConnIdleTimeout(15 * time.Minute), // the maximum; by default, it closes a quiet connection after 30 to 60 s
	}
	return options
}

func pollAndRenew(ctx context.Context, worker *kgo.Client, encode func(*kgo.Record) kgo.AckStatus) {
	for rec := range worker.PollFetches(ctx).RecordsAll() {
		if time.Until(rec.AcquisitionDeadline()) < 5*time.Second { // it was fetched ahead, and another worker may have it
			rec.Ack(kgo.AckRelease)
		} else {
			done := make(chan kgo.AckStatus)
			go func() { done <- encode(rec) }() // AckAccept, AckRelease or AckReject
			for running := true; running; {
				rec.Ack(kgo.AckRenew)
				select {
				case status := <-done:
					rec.Ack(status)
					running = false
				case <-time.After(10 * time.Second):
				}
			}
		}
		_ = worker.FlushAcks(ctx) // or one expired lock would fail the other acknowledgements of its request
	}
}

func pollWithoutRenewing(ctx context.Context, worker *kgo.Client, encode func(*kgo.Record) kgo.AckStatus) {
	for rec := range worker.PollFetches(ctx).RecordsAll() {
		rec.Ack(encode(rec))
	}
}

func TestManualsWorkerRunsEachSlowJobOnce(t *testing.T) {
	for name, q := range map[string]slowQueue{
		"90 s":            {job: 90 * time.Second, lock: 4 * time.Minute, poll: pollWithoutRenewing},
		"7 min":           {job: 7 * time.Minute, lock: 15 * time.Minute, poll: pollWithoutRenewing},
		"90 s, renewed":   {job: 90 * time.Second, lock: 30 * time.Second, poll: pollAndRenew},
		"70 min, renewed": {job: 70 * time.Minute, lock: 30 * time.Second, poll: pollAndRenew},
	} {
		t.Run(name, func(t *testing.T) {
			runs, logged := q.run(t, 3, slowJobOptions())
			require.Equal(t, map[string]int{"0": 1, "1": 1, "2": 1}, runs)
			require.NotContains(t, logged, "ended with their session")
		})
	}
}

// A second record in the poll stands for one that the client has fetched ahead. Its lock expires during the first job.
func TestManualsWorkerKeepsItsResultWhenALaterLockExpires(t *testing.T) {
	q := slowQueue{job: 95 * time.Second, lock: 30 * time.Second, poll: pollAndRenew}
	runs, _ := q.run(t, 2, append(slowJobOptions(), kgo.ShareMaxRecords(2)))
	require.Equal(t, map[string]int{"0": 1, "1": 1}, runs)
}

func TestListenerLogsLockThatEndsWithAnIdleConnection(t *testing.T) {
	q := slowQueue{job: 90 * time.Second, lock: 4 * time.Minute, poll: pollWithoutRenewing}
	runs, logged := q.run(t, 1, append(slowJobOptions(), kgo.ConnIdleTimeout(30*time.Second)))
	require.Equal(t, map[string]int{"0": 5}, runs, "the default timeout of franz-go")
	require.Regexp(t, `ended with their session" group=video .* records=1 cause="the client has closed the connection" .*kgo.ConnIdleTimeout`, logged)
}

// A slowQueue is a share group with one worker, in virtual time.
type slowQueue struct {
	job, lock time.Duration
	poll      func(context.Context, *kgo.Client, func(*kgo.Record) kgo.AckStatus)
}

// run works until the group has finished n records. It returns the number of runs by value, and the warnings.
func (q slowQueue) run(t *testing.T, n int, options []kgo.Opt) (runs map[string]int, logged string) {
	runs = make(map[string]int)
	var warnings strings.Builder // the handler serializes its writes
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.SetupConfig(t, samsatest.Config{
			Brokers: 1, Topics: []samsa.TopicConfig{{Name: "uploads", Partitions: 1}},
			Logger: slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		port := &pipePort{conns: make(chan net.Conn), closed: make(chan struct{})}
		l, err := kafka.Listen(kafka.Config{Client: cluster.Broker(1).Client(), Listener: port})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		q.configure(t, newKafkaClient(t, l.Addr(), kgo.Dialer(port.dial)))
		for i := range n {
			cluster.Seed(t, "uploads", samsatest.Record{Value: fmt.Sprint(i)})
		}

		worker := newKafkaClient(t, l.Addr(), append(options, kgo.Dialer(port.dial))...)
		encode := func(rec *kgo.Record) kgo.AckStatus {
			runs[string(rec.Value)]++
			time.Sleep(q.job)
			return kgo.AckAccept
		}
		for polls, finished := 0, false; !finished; polls++ {
			require.Less(t, polls, 20*n, "the group does not finish")
			ctx, cancel := context.WithTimeout(t.Context(), q.job+time.Minute)
			q.poll(ctx, worker, encode)
			cancel()
			info, err := cluster.Client().Group("video").Info(t.Context())
			require.NoError(t, err)
			finished = info.Partitions[0].Committed == samsa.Offset(n)
		}
	})
	return runs, warnings.String()
}

func (q slowQueue) configure(t *testing.T, admin *kgo.Client) {
	defer admin.Close()
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "video",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.record.lock.duration.ms", Value: new(fmt.Sprint(q.lock.Milliseconds()))},
		},
	}}}).RequestWith(t.Context(), admin)
	require.NoError(t, err)
	require.Zero(t, resp.Resources[0].ErrorCode)
}

// A pipePort is a net.Listener for in-memory connections.
type pipePort struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (*pipePort) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092} }

func (p *pipePort) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipePort) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipePort) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.conns <- far:
		return near, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
