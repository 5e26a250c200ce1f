//go:build !race

package kafka_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
)

const (
	processMemoryLimit  = 1 << 30
	childProcessEnv     = "SAMSA_TEST_MEMORY_CAP"
	topicPartitionCount = 64
)

// Each load runs in a child process that is limited to 1 GiB and holds the broker, both ports and
// the clients. The race detector multiplies memory use, so this test cannot run under it.
func TestBrokerStaysWithinMemoryLimitUnderHeavyRequests(t *testing.T) {
	for name, load := range map[string]func(memoryLimitedBroker, *testing.T){
		"headers": memoryLimitedBroker.produceRecordsWithManyHeaders, "kafka": memoryLimitedBroker.sendGzipBatchesOverKafkaProtocol,
		"native": memoryLimitedBroker.sendCompressedBatchesOverSamsaProtocol, "overlap": memoryLimitedBroker.sendConcurrentLargeRequests,
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(childProcessEnv) == "" {
				child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
				child.Env = append(os.Environ(), childProcessEnv+"=1", "GOGC=100", "GOMEMLIMIT=off", "GOMAXPROCS=4")
				out, err := child.CombinedOutput()
				require.NoError(t, err, "%.4000s", out)
				require.Contains(t, string(out), "peak")
				t.Logf("%s", out)
				return
			}
			require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: processMemoryLimit, Max: processMemoryLimit}))
			brokers, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, TCP: true})
			require.NoError(t, err)
			defer brokers.Close()
			require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "wide", Partitions: topicPartitionCount}))
			load(memoryLimitedBroker{brokers.Client(), startListener(t, brokers, kafka.Config{}).Addr()}, t)

			status, err := os.ReadFile("/proc/self/status")
			require.NoError(t, err)
			_, rest, _ := strings.Cut(string(status), "VmHWM:")
			var kib int
			_, err = fmt.Sscan(rest, &kib)
			require.NoError(t, err)
			fmt.Printf("peak: %d MiB\n", kib>>10)
			require.Less(t, kib<<10, processMemoryLimit/4*3)
		})
	}
}

type memoryLimitedBroker struct {
	samsaClient *samsa.Client // connected over TCP
	kafkaAddr   string
}

func runConcurrently(n int, do func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

// sendRequestInPieces sends a request in pieces, calling between after each but the last, and
// decodes the response.
func (b memoryLimitedBroker) sendRequestInPieces(resp kmsg.Response, between func(), pieces ...[]byte) error {
	socket, err := net.Dial("tcp", b.kafkaAddr)
	if err != nil {
		return err
	}
	defer socket.Close()
	for i, piece := range pieces {
		if i > 0 {
			between()
		}
		if _, err := socket.Write(piece); err != nil {
			return err
		}
	}
	var size int32
	if err := binary.Read(socket, binary.BigEndian, &size); err != nil {
		return err
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(socket, body); err != nil {
		return err
	}
	return resp.ReadFrom(body[4:])
}

func encodeProduceRequest(batch []byte, partitions int32) []byte {
	topic := kmsg.ProduceRequestTopic{Topic: "wide"}
	for p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

func (b memoryLimitedBroker) produceOverKafkaProtocol(t *testing.T, want error, between func(), pieces ...[]byte) {
	resp := &kmsg.ProduceResponse{Version: 7}
	if assert.NoError(t, b.sendRequestInPieces(resp, between, pieces...)) {
		for _, p := range resp.Topics[0].Partitions {
			assert.Equal(t, want, kerr.ErrorForCode(p.ErrorCode))
		}
	}
}

func (b memoryLimitedBroker) produceOverSamsaProtocol(t *testing.T, want partition.Code, batch log.Batch) {
	router := unexported.Router(b.samsaClient)
	topic, _ := router.View.Topic("wide")
	runConcurrently(topicPartitionCount, func(i int) {
		resp, err := router.Produce(t.Context(), partition.ProduceRequest{ID: partition.ID{Topic: topic.ID, Partition: partition.PartitionID(i)}}, batch)
		assert.NoError(t, err)
		assert.Equal(t, want, resp.Code)
	})
}

// newCompressibleBatch returns a batch with the given number of identical records, which compresses
// to a few KiB.
func newCompressibleBatch(codec log.Compression, records, valueBytes, headers int) log.Batch {
	var b log.Builder
	value, empty := make([]byte, valueBytes), make([]log.Header, headers)
	for range records {
		b.Append(time.Now().UnixMilli(), nil, value, empty)
	}
	return b.Compress(codec)
}

func (b memoryLimitedBroker) produceRecordsWithManyHeaders(t *testing.T) {
	batch := newCompressibleBatch(log.Zstd, 7, 0, 1_000_000)
	runConcurrently(32, func(int) { b.produceOverKafkaProtocol(t, kerr.MessageTooLarge, nil, encodeProduceRequest(batch, 1)) })
	b.produceOverSamsaProtocol(t, partition.BatchTooLarge, batch)
}

func (b memoryLimitedBroker) sendGzipBatchesOverKafkaProtocol(t *testing.T) {
	b.produceOverKafkaProtocol(t, nil, nil, encodeProduceRequest(newCompressibleBatch(log.Gzip, 15, 1<<20, 0), topicPartitionCount))
	runConcurrently(topicPartitionCount, func(i int) { // a lookup by timestamp decompresses too
		req := &kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "wide", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(i), Timestamp: 1}}},
		}}
		assert.NoError(t, b.sendRequestInPieces(req.ResponseKind(), nil, kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)))
	})
}

func (b memoryLimitedBroker) sendCompressedBatchesOverSamsaProtocol(t *testing.T) {
	b.produceOverSamsaProtocol(t, partition.OK, newCompressibleBatch(log.Gzip, 15, 1<<20, 0))
	consumer, err := b.samsaClient.NewConsumer(samsa.ConsumerConfig{Topics: []string{"wide"}, AllPartitions: true})
	require.NoError(t, err)
	defer consumer.Close()
	for left := 15 * topicPartitionCount; left > 0; {
		recs, err := consumer.Poll(t.Context(), left)
		require.NoError(t, err)
		left -= len(recs)
	}
	batch := newCompressibleBatch(log.Zstd, 15, 1<<20, 0) // zstd allocates before it waits for a decoder
	runConcurrently(3, func(int) { b.produceOverSamsaProtocol(t, partition.OK, batch) })
}

func (b memoryLimitedBroker) sendConcurrentLargeRequests(t *testing.T) {
	request := encodeProduceRequest(newCompressibleBatch(log.NoCompression, 1, 17<<20, 0), 1)
	resumeAt := time.Now().Add(time.Second) // the pause makes the requests overlap; the result does not depend on it
	runConcurrently(16, func(int) {
		b.produceOverKafkaProtocol(t, kerr.MessageTooLarge, func() { <-time.After(time.Until(resumeAt)) }, request[:5<<20], request[5<<20:])
	})
}
