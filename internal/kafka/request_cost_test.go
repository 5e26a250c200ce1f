package kafka

import (
	"bytes"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The smallest elements of a request take the most memory per wire byte. Decoding may use half of
// memoryPerRequestByte, which leaves the rest for the response.
func TestMemoryEstimateCoversDecodingOfEveryRequest(t *testing.T) {
	for _, a := range supportedAPIs {
		if a.key == int16(kmsg.Produce) {
			continue
		}
		for v := a.minVersion; v <= a.maxVersion; v++ {
			req := kmsg.RequestForKey(a.key)
			req.SetVersion(v)
			measureArrayElementSizes(req, reflect.ValueOf(req).Elem(), func(field string, size, wire int) {
				require.LessOrEqual(t, size, memoryPerRequestByte/2*wire, "%s.%s of version %d", kmsg.NameForKey(a.key), field, v)
			})
		}
	}
	require.LessOrEqual(t, maxRequestBytes*memoryPerRequestByte, memoryBudgetBytes/2)
	require.Less(t, maxProduceElements*memoryPerProduceElement+produceParallelism*memoryPerPartitionWrite, memoryBudgetBytes/2)
	require.Less(t, maxProduceBytes+memoryBudgetBytes/16, memoryBudgetBytes/2)
}

// measureArrayElementSizes reports, for each array in a request, the size of one empty element in
// memory and on the wire.
func measureArrayElementSizes(req kmsg.Request, v reflect.Value, found func(field string, size, wire int)) {
	for i := range v.NumField() {
		f := v.Field(i)
		if f.Kind() != reflect.Slice || f.Type().Elem().Kind() == reflect.Uint8 {
			continue
		}
		bytesOf := func(n int) int {
			f.Set(reflect.MakeSlice(f.Type(), n, n))
			return len(req.AppendTo(nil))
		}
		if wire := bytesOf(2) - bytesOf(1); wire > 0 { // 0 if this version lacks the field
			found(v.Type().Field(i).Name, int(f.Type().Elem().Size()), wire)
			if f.Type().Elem().Kind() == reflect.Struct {
				measureArrayElementSizes(req, f.Index(0), found)
			}
		}
		f.SetZero()
	}
}

func newProduceRequest(version int16, topics, partitions int) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version = version
	for range topics {
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic, topic.Partitions = "a", make([]kmsg.ProduceRequestTopicPartition, partitions)
		for i := range topic.Partitions {
			topic.Partitions[i].Records = make([]byte, i%3)
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}

func TestProduceTopicsAndPartitionsAreCountedBeforeDecoding(t *testing.T) {
	sample.Heavy(t)
	id := "x"
	for v := int16(minProduceVersion); v <= 11; v++ {
		for _, transaction := range []*string{nil, &id} {
			req := newProduceRequest(v, 30, 9)
			req.TransactionID = transaction
			want := 30 + 30*9
			if req.IsFlexible() {
				req.Topics[1].Partitions[2].UnknownTags.Set(99, []byte("x"))
				want++
			}
			h, err := parseHeader(encodeRequest(req))
			require.NoError(t, err)
			require.Equal(t, want, h.countProduceElements(), "version %d", v)
			for n := range h.body {
				require.LessOrEqual(t, requestHeader{version: v, body: h.body[:n]}.countProduceElements(), want)
			}
		}
		many := newProduceRequest(v, 2, maxProduceElements/2)
		h, err := parseHeader(encodeRequest(many))
		require.NoError(t, err)
		_, err = h.estimateDecodeMemory()
		require.ErrorContains(t, err, "more than 100000 topics and partitions")
	}
}

// A request that would exceed the memory budget closes its connection, with one log message. Other
// clients are unaffected.
func TestRequestOverMemoryBudgetClosesConnection(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var text bytes.Buffer
	const memory = 4 << 20
	l, err := listenWithBudgets(Config{Client: cluster.Client(), Listener: port, Logger: slog.New(slog.NewTextHandler(&text, nil))}, newMemoryBudget(memory), nil)
	require.NoError(t, err)

	names := kmsg.NewPtrMetadataRequest()
	names.Version, names.Topics = 1, make([]kmsg.MetadataRequestTopic, 100_000)
	heavy := []kmsg.Request{newProduceRequest(9, 1, 10_000), newProduceRequest(3, 5000, 1), names}
	for _, req := range heavy {
		socket, err := net.Dial("tcp", l.Addr())
		require.NoError(t, err)
		require.NoError(t, socket.SetDeadline(time.Now().Add(20*time.Second)))
		body := encodeRequest(req)
		_, err = socket.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		require.NoError(t, err)
		n, err := socket.Read(make([]byte, 1))
		require.Zero(t, n)
		require.ErrorIs(t, err, io.EOF)
		require.NoError(t, socket.Close())
	}
	produceOneRecord(t, l.Addr(), "a")
	require.NoError(t, l.Close())
	require.Zero(t, l.memory.usedBytes, "all memory is free again")
	require.Equal(t, len(heavy), strings.Count(text.String(), "connection closed"), "%s", &text)
	require.Equal(t, len(heavy), strings.Count(text.String(), "bytes of memory; the limit of all clients together is 4194304"), "%s", &text)
}

// produceOneRecord writes a record to partition 0 of a topic over a new connection.
func produceOneRecord(t *testing.T, addr, topic string) {
	t.Helper()
	var b log.Builder
	b.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
	req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 20_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}},
	}}
	socket, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer socket.Close()
	require.NoError(t, socket.SetDeadline(time.Now().Add(30*time.Second)))
	_, err = socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	require.NoError(t, err)
	var size int32
	require.NoError(t, binary.Read(socket, binary.BigEndian, &size))
	body := make([]byte, size)
	_, err = io.ReadFull(socket, body)
	require.NoError(t, err)
	resp := &kmsg.ProduceResponse{Version: req.Version}
	require.NoError(t, resp.ReadFrom(body[4:])) // after the correlation ID
	require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)
}
