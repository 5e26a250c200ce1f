package kafka

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

func TestFetchEncodingEqualsKmsgAndSharesRecords(t *testing.T) {
	large := randomBytes(minUncopiedRecordBytes)
	topic := kmsg.FetchResponseTopic{Topic: "orders", TopicID: [16]byte{1, 2, 3}}
	for i, records := range [][]byte{large, {}, randomBytes(200), large} {
		p := newFetchPartitionResponse(int32(i), int16(i))
		p.HighWatermark, p.LastStableOffset, p.LogStartOffset, p.RecordBatches = 30, 20, 10, records
		topic.Partitions = append(topic.Partitions, p)
	}
	topic.Partitions[1].CurrentLeader.LeaderID, topic.Partitions[1].CurrentLeader.LeaderEpoch = 2, 5
	api := findAPIHandler(int16(kmsg.Fetch))
	for version := api.minVersion; version <= api.maxVersion; version++ {
		full := &kmsg.FetchResponse{Version: version, ThrottleMillis: 1, SessionID: 9, Topics: []kmsg.FetchResponseTopic{{Topic: "empty"}, topic}}
		if version >= 16 {
			full.Brokers = []kmsg.FetchResponseBroker{{NodeID: 2, Host: string(randomBytes(200)), Port: 9092}, {NodeID: 3, Rack: new("east")}}
		}
		for _, resp := range []*kmsg.FetchResponse{{Version: version, ErrorCode: 70}, full} {
			_, pieces := encodeFetchResponse([]byte("header"), resp)
			require.Equal(t, resp.AppendTo([]byte("header")), slices.Concat(pieces...), "version %d", version)
			if resp == full {
				require.Same(t, &large[0], &pieces[1][0])
				require.Same(t, &large[0], &pieces[3][0])
			}
		}
	}
}

// A recordingSocket is a net.Conn that keeps the bytes that are written to it.
type recordingSocket struct {
	net.Conn
	written   bytes.Buffer
	deadlines int
}

func (s *recordingSocket) SetWriteDeadline(time.Time) error { s.deadlines++; return nil }
func (s *recordingSocket) Write(b []byte) (int, error)      { return s.written.Write(b) }

func TestWriteSendsAllPiecesWithDeadlinePerChunk(t *testing.T) {
	want := randomBytes(3*writeChunkBytes + 50)
	split := func() [][]byte { // one piece ends with a chunk, and one spans a whole chunk
		return [][]byte{want[:10], want[10:writeChunkBytes], {}, want[writeChunkBytes : writeChunkBytes+5], want[writeChunkBytes+5:]}
	}
	socket := new(recordingSocket)
	require.NoError(t, (&conn{socket: socket}).write(split()...))
	require.True(t, bytes.Equal(want, socket.written.Bytes()))
	require.Equal(t, 4, socket.deadlines)

	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer port.Close()
	near, err := net.Dial("tcp", port.Addr().String())
	require.NoError(t, err)
	defer near.Close()
	far, err := port.Accept()
	require.NoError(t, err)
	go func() {
		defer far.Close()
		assert.NoError(t, (&conn{socket: far}).write(split()...))
	}()
	got, err := io.ReadAll(near)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got))
}

// Each record is too small for a vectored write, but all together need a pooled buffer.
func TestFetchResponseBufferIsChargedAndThenPooled(t *testing.T) {
	resp := &kmsg.FetchResponse{Version: 4, Topics: []kmsg.FetchResponseTopic{{Topic: "a"}}}
	p := newFetchPartitionResponse(0, 0)
	p.RecordBatches = randomBytes(1000)
	resp.Topics[0].Partitions = slices.Repeat([]kmsg.FetchResponseTopicPartition{p}, 6)
	synctest.Test(t, func(t *testing.T) {
		budget := newMemoryBudget(memoryBudgetBytes)
		for range 2 {
			socket := new(recordingSocket)
			c := &conn{socket: socket, listener: &Listener{memory: budget}}
			require.NoError(t, c.writeResponse([4]byte{}, resp, &c.requestMemory))
			require.Equal(t, resp.AppendTo(nil), socket.written.Bytes()[8:])
			require.Equal(t, 8<<10, budget.usedBytes)
			require.Zero(t, budget.buffers.idleBytes)
			budget.release(&c.requestMemory)
			require.Equal(t, 8<<10, budget.buffers.idleBytes)
			require.Nil(t, c.writeBuf, "an idle connection holds the buffer")
		}
	})
}
