package kafka

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const oversizedBytes = 300 << 10 // in the budget of withOversizedRecord

// A pipeListener is a net.Listener whose connections are in memory.
type pipeListener struct {
	idleListener
	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.idleListener:
		return nil, net.ErrClosed
	}
}

func (l pipeListener) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.idleListener:
		return nil, net.ErrClosed
	}
}

// dialBrokerOverTCP returns the client of a new broker with the topic "a", which it reaches through package tcp.
func dialBrokerOverTCP(t *testing.T) *samsa.Client {
	port := pipeListener{make(idleListener), make(chan net.Conn)}
	tr, err := tcp.New(tcp.Config{Listener: port, Dial: port.dial})
	require.NoError(t, err)
	b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: port.Addr().String(), Transport: tr})
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.Close() })
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{port.Addr().String()}, Transport: tr})
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	return client
}

// withOversizedRecord runs test with a local and a remote leader. The record at offset 1 is oversized.
func withOversizedRecord(t *testing.T, test func(t *testing.T, f *wireFixture, logged *strings.Builder)) {
	for _, leader := range []string{"local", "remote"} {
		t.Run(leader, func(t *testing.T) {
			withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
				var logged strings.Builder
				cfg := Config{Logger: slog.New(slog.NewTextHandler(&logged, nil))}
				if leader == "remote" {
					cfg.Client = dialBrokerOverTCP(t)
				}
				f.fetchBudgetBytes = 1 << 20
				f.connect(cfg, memoryBudgetBytes)
				if leader == "remote" {
					require.Zero(t, f.produceTo("a").ErrorCode)
				}
				time.Sleep(time.Millisecond) // it gets the greatest timestamp
				f.send(produceRequest(-1, 0, batchOf(strings.Repeat("x", oversizedBytes))))
				f.expectOffset(1)
				test(t, f, &logged)
			})
		})
	}
}

// holdOversizedTurn makes the listener's readers of oversized batches wait.
func (f *wireFixture) holdOversizedTurn() (release func()) {
	r := f.listener.fetchBudget.NewClient(func() {}).NewReservation()
	require.True(f.t, r.Charge(oversizedBytes))
	return r.Release
}

// A wireFetcher builds the fetches of partition 0 of the topic "a".
type wireFetcher struct {
	f              *wireFixture
	session, epoch int32
}

// newFetcher opens a fetch session if inSession is true.
func (f *wireFixture) newFetcher(inSession bool) *wireFetcher {
	c := &wireFetcher{f: f, epoch: sessionlessEpoch}
	if inSession {
		c.epoch = initialSessionEpoch
		req := c.request(0)
		req.MaxBytes = 100
		c.session = f.roundTrip(req).(*kmsg.FetchResponse).SessionID
		require.NotZero(f.t, c.session)
	}
	return c
}

func (c *wireFetcher) request(offset int64) *kmsg.FetchRequest {
	req := &kmsg.FetchRequest{Version: 7, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 1 << 20, SessionID: c.session, SessionEpoch: c.epoch, Topics: []kmsg.FetchRequestTopic{
		{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}},
	}}
	if c.epoch != sessionlessEpoch {
		c.epoch++
	}
	return req
}

// receive returns the partition in the next response, or zero.
func (c *wireFetcher) receive() (p kmsg.FetchResponseTopicPartition) {
	resp := c.f.receive().(*kmsg.FetchResponse)
	require.Zero(c.f.t, resp.ErrorCode)
	require.Equal(c.f.t, c.session, resp.SessionID)
	if len(resp.Topics) > 0 {
		p = resp.Topics[0].Partitions[0]
	}
	return p
}

func TestFetchWaitsForItsTurn(t *testing.T) {
	for _, inSession := range []bool{false, true} {
		withOversizedRecord(t, func(t *testing.T, f *wireFixture, _ *strings.Builder) {
			c := f.newFetcher(inSession)
			release, start := f.holdOversizedTurn(), time.Now()
			f.send(c.request(1))
			empty := c.receive()
			require.Zero(t, empty.ErrorCode)
			require.Empty(t, empty.RecordBatches)
			require.Equal(t, maxFetchTurns*fetchbudget.MaxWait, time.Since(start))

			start = time.Now()
			f.send(c.request(1))
			release()
			synctest.Wait()
			reserved, _ := f.memoryUse()
			require.Less(t, reserved, oversizedBytes/2, "other requests would wait for readers")
			require.False(t, f.listener.fetchBudget.NewClient(nil).NewReservation().Charge(oversizedBytes), "the response is not written yet")
			require.Greater(t, len(c.receive().RecordBatches), oversizedBytes)
			require.Zero(t, time.Since(start))

			f.send(c.request(2))
			f.holdOversizedTurn() // a long poll holds nothing
			require.Empty(t, c.receive().RecordBatches)
			require.Equal(t, maxFetchWait, time.Since(start))
		})
	}
}

func TestListOffsetsWaitsForTheMemoryOfItsBatch(t *testing.T) {
	withOversizedRecord(t, func(t *testing.T, f *wireFixture, _ *strings.Builder) {
		const held = 2500 * time.Millisecond
		time.AfterFunc(held, f.holdOversizedTurn())
		start := time.Now()
		got := f.roundTrip(&kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "a", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: maxTimestamp}}},
		}}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		require.Zero(t, got.ErrorCode)
		require.EqualValues(t, 1, got.Offset)
		require.Equal(t, held, time.Since(start))
		f.holdOversizedTurn()
	})
}

func TestStalledReaderIsDisconnectedWhileOthersWait(t *testing.T) {
	withOversizedRecord(t, func(t *testing.T, f *wireFixture, logged *strings.Builder) {
		release := f.holdOversizedTurn()
		f.send(f.newFetcher(false).request(1))
		r, served := f.listener.fetchBudget.NewClient(nil).NewReservation(), make(chan time.Time)
		go func() {
			for !r.Charge(oversizedBytes) {
				r.Await(t.Context())
			}
			served <- time.Now()
		}()
		synctest.Wait()
		release()
		time.Sleep(2500 * time.Millisecond)
		_, err := io.ReadFull(f.socket, make([]byte, contendedChunkBytes))
		require.NoError(t, err)
		lastRead := time.Now()
		require.Equal(t, fetchbudget.StallTimeout+fetchbudget.MaxWait/2, (<-served).Sub(lastRead))
		synctest.Wait()
		require.Contains(t, logged.String(), fetchbudget.ErrStalled.Error())
	})
}
