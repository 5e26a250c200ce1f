package kafka_test

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The benchmarks in this file send encoded requests to a broker on disk with the default durability.
// They measure the listener, whereas a real client spends more CPU time than the broker.

// BenchmarkPipelinedProduce shows what a connection gains from requests that share an fsync.
func BenchmarkPipelinedProduce(b *testing.B) {
	for _, valueBytes := range []int{1 << 10, 256 << 10} {
		for _, inFlight := range []int{1, 5} {
			b.Run(fmt.Sprintf("%d KiB, %d in flight", valueBytes>>10, inFlight), func(b *testing.B) {
				c := dialBrokerOnDisk(b, 1, false)
				req := newSingleRecordProduceRequest(make([]byte, valueBytes))
				b.SetBytes(int64(valueBytes))
				resp := c.repeat(req, inFlight).(*kmsg.ProduceResponse)
				require.Zero(b, resp.Topics[0].Partitions[0].ErrorCode)
			})
		}
	}
}

// BenchmarkFetch reads one batch from each of 12 partitions. The broker caches all but the largest.
func BenchmarkFetch(b *testing.B) {
	const partitions = 12
	for _, protocol := range []string{"TCP", "TLS"} {
		for _, valueBytes := range []int{1 << 10, 64 << 10, 768 << 10} {
			b.Run(fmt.Sprintf("%s, %d KiB", protocol, valueBytes>>10), func(b *testing.B) {
				c := dialBrokerOnDisk(b, partitions, protocol == "TLS")
				produce := newSingleRecordProduceRequest(make([]byte, valueBytes))
				fetch := kmsg.NewPtrFetchRequest()
				fetch.Version, fetch.Topics = 12, []kmsg.FetchRequestTopic{{Topic: "a"}}
				for n := range int32(partitions) {
					produce.Topics[0].Partitions[0].Partition = n
					c.send(kmsg.NewRequestFormatter().AppendRequest(nil, produce, 1))
					c.receive()
					p := kmsg.NewFetchRequestTopicPartition()
					p.Partition, p.PartitionMaxBytes = n, 1<<20
					fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, p)
				}
				b.SetBytes(int64(partitions * valueBytes))
				resp := c.repeat(fetch, 1).(*kmsg.FetchResponse)
				require.Greater(b, len(resp.Topics[0].Partitions[partitions-1].RecordBatches), valueBytes)
			})
		}
	}
}

// A wireClient sends requests over one connection, and allocates nothing.
type wireClient struct {
	b        *testing.B
	socket   net.Conn
	response []byte // the latest, after its size prefix
}

// dialBrokerOnDisk starts a broker with the topic "a" and a listener, and connects to it.
func dialBrokerOnDisk(b *testing.B, partitions int, useTLS bool) *wireClient {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: b.TempDir()})
	require.NoError(b, err)
	b.Cleanup(func() { _ = broker.Close() })
	require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "a", Partitions: partitions}))
	cfg := kafka.Config{Client: broker.Client()}
	cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	cert, roots := selfSignedCertificate(b, "server")
	if useTLS {
		cfg.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	}
	listener, err := kafka.Listen(cfg)
	require.NoError(b, err)
	b.Cleanup(func() { _ = listener.Close() })
	socket, err := net.Dial("tcp", listener.Addr())
	require.NoError(b, err)
	if useTLS {
		socket = tls.Client(socket, &tls.Config{RootCAs: roots, ServerName: "server"})
	}
	b.Cleanup(func() { _ = socket.Close() })
	return &wireClient{b: b, socket: socket, response: make([]byte, 4)}
}

// repeat runs the benchmark's loop with a request of a flexible version, and returns the last response.
func (c *wireClient) repeat(req kmsg.Request, inFlight int) kmsg.Response {
	encoded := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	for range inFlight - 1 {
		c.send(encoded)
	}
	c.b.ReportAllocs()
	for c.b.Loop() {
		c.send(encoded)
		c.receive()
	}
	resp := req.ResponseKind()
	require.NoError(c.b, resp.ReadFrom(c.response[5:]))
	return resp
}

func (c *wireClient) send(request []byte) {
	if _, err := c.socket.Write(request); err != nil {
		c.b.Fatal(err)
	}
}

func (c *wireClient) receive() {
	_, err := io.ReadFull(c.socket, c.response[:4])
	if err == nil {
		size := int(binary.BigEndian.Uint32(c.response))
		c.response = slices.Grow(c.response[:0], size)[:size]
		_, err = io.ReadFull(c.socket, c.response)
	}
	if err != nil {
		c.b.Fatal(err)
	}
}
