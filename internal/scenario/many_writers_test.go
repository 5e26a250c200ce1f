package scenario

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// Producers send more data than fits in a leader's request memory budget. Followers must still be
// able to fetch, because a write only completes once they have replicated it. Some producers use
// embedded clients, so their records go to the same leaders as their brokers' replica fetches.
func TestFollowersFetchWhenProducersExhaustRequestMemory(t *testing.T) {
	var voters []samsa.Voter
	links := make([]*tcp.TCP, 3)
	for i := range links {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		links[i], err = tcp.New(tcp.Config{Listener: ln, RequestBytes: 1 << 20})
		require.NoError(t, err)
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: ln.Addr().String()})
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	clients := make([]*samsa.Client, 4)
	for i, v := range voters {
		b, err := samsa.Open(ctx, samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: links[i], Dir: filepath.Join(t.TempDir(), fmt.Sprint(v.ID))})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, b.Close()) })
		clients[i] = b.Client()
	}
	var err error
	clients[3], err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{voters[0].Addr}, Transport: links[0]})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, clients[3].Close()) })
	require.NoError(t, clients[3].CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 6}))

	var writing sync.WaitGroup
	for _, c := range clients {
		producer, err := c.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 20 * time.Second})
		require.NoError(t, err)
		recs := make([]samsa.Record, 200)
		for i := range recs {
			recs[i] = samsa.Record{Topic: "t", Key: fmt.Append(nil, i), Value: make([]byte, 100<<10)}
		}
		writing.Go(func() {
			if _, err := producer.SendAll(ctx, recs); err != nil {
				t.Error(err)
			}
		})
	}
	writing.Wait()
}
