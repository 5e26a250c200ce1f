package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestRecordFieldsRoundTrip(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	at := time.UnixMilli(1_700_000_000_123)
	in := []samsa.Record{
		{Topic: "t", Key: []byte("k"), Value: []byte("v"), Time: at, Headers: []samsa.Header{{Key: "h", Value: []byte("1")}, {Key: "h", Value: nil}}},
		{Topic: "t", Key: nil, Value: []byte{}},
		{Topic: "t", Key: []byte{}, Value: nil},
	}
	sent, err := producer.SendAll(ctx, in)
	require.NoError(t, err)
	i := 0
	for rec, err := range client.Topic("t").Partition(0).Records(ctx, 0) {
		require.NoError(t, err)
		require.Equal(t, sent[i], rec)
		require.Equal(t, in[i].Key == nil, rec.Key == nil)
		require.Equal(t, in[i].Value == nil, rec.Value == nil)
		if i++; i == len(in) {
			break
		}
	}
	require.True(t, sent[0].Time.Equal(at))
	for _, err := range client.Topic("t").Partition(0).Records(ctx, 17) {
		require.ErrorIs(t, err, samsa.ErrOutOfRange)
	}
}

// Consumers receive records exactly as they were sent, with every codec.
func TestCompressedRecordsRoundTrip(t *testing.T) {
	ctx := testContext(t)
	fsys := log.NewMemFS()
	broker, err := samsa.Open(ctx, samsa.Config{FS: fsys, Dir: "d"})
	require.NoError(t, err)
	defer broker.Close()
	client := broker.Client()
	for _, codec := range []samsa.Compression{samsa.NoCompression, samsa.Gzip, samsa.Snappy, samsa.LZ4, samsa.Zstd} {
		topic := codec.String()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Compression: codec, Linger: time.Millisecond})
		require.NoError(t, err)
		var in []samsa.Record
		for n := range 500 {
			in = append(in, samsa.Record{
				Topic: topic, Key: []byte("zone"), Value: bytes.Repeat([]byte{byte(n)}, n),
				Headers: []samsa.Header{{Key: "n", Value: []byte{byte(n)}}},
			})
		}
		sent, err := producer.SendAll(ctx, in)
		require.NoError(t, err)
		require.NoError(t, producer.Close())
		direct := client.Topic(topic).Partition(0).Records(ctx, 0)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g-" + topic, Topics: []string{topic}})
		require.NoError(t, err)
		for _, records := range []iter.Seq2[samsa.Record, error]{direct, consumer.Records(ctx)} {
			n := 0
			for rec, err := range records {
				require.NoError(t, err)
				require.Equal(t, sent[n], rec)
				if n++; n == len(sent) {
					break
				}
			}
		}
		require.NoError(t, consumer.Close())
		stored := readFirstSegment(t, fsys, "d/"+topic+"-0")
		require.Equal(t, codec == samsa.NoCompression, bytes.Contains(stored, in[255].Value), topic)
	}
}

// readFirstSegment returns the contents of the first segment file of the log in dir.
func readFirstSegment(t *testing.T, fsys log.FS, dir string) []byte {
	f, err := fsys.Open(dir + "/00000000000000000000.log")
	require.NoError(t, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(t, err)
	data := make([]byte, size)
	_, err = f.ReadAt(data, 0)
	require.True(t, err == nil || errors.Is(err, io.EOF))
	return data
}

func TestRecordEqualComparesExportedFields(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		want := samsa.Record{Topic: ordersTopic, Time: time.Now().UTC().Truncate(time.Second), Value: []byte{}, Headers: []samsa.Header{{Key: "h"}}}
		got, err := ordersProducer(t, c.Client(), samsa.ProducerConfig{}).Send(ctx, want)
		require.NoError(t, err)
		require.True(t, got.Equal(want))
		for i, change := range []func(*samsa.Record){
			func(r *samsa.Record) { r.Topic = "other" },
			func(r *samsa.Record) { r.Partition++ },
			func(r *samsa.Record) { r.Offset++ },
			func(r *samsa.Record) { r.Epoch++ },
			func(r *samsa.Record) { r.Time = r.Time.Add(time.Millisecond) },
			func(r *samsa.Record) { r.Key = []byte{} },
			func(r *samsa.Record) { r.Value = nil },
			func(r *samsa.Record) { r.Value = []byte("v") },
			func(r *samsa.Record) { r.Headers = []samsa.Header{{Key: "H"}} },
			func(r *samsa.Record) { r.Headers = []samsa.Header{{Key: "h", Value: []byte{}}} },
		} {
			other := want
			change(&other)
			require.False(t, got.Equal(other), "change %d", i)
		}
	})
}

type order struct {
	Customer string
	Cents    int
}

func TestTypedTopicSendsAndReads(t *testing.T) {
	ctx := t.Context()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	client := broker.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)

	orders := samsa.JSON[order]("orders")
	sent, err := orders.Send(ctx, producer, []byte("ann"), order{"ann", 100})
	require.NoError(t, err)
	require.Equal(t, []samsa.Header{{Key: "content-type", Value: []byte("application/json")}}, sent.Headers)
	_, err = producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("{")})
	require.NoError(t, err)
	_, err = orders.Send(ctx, producer, nil, order{"<bob & co>", 200})
	require.NoError(t, err)

	var got []string
	for m, err := range orders.Read(client.Topic("orders").Partition(0).Records(ctx, 0)) {
		var bad *samsa.DecodeError
		switch {
		case errors.As(err, &bad):
			require.EqualError(t, err, "samsa: decode the record at offset 1 of orders/0: unexpected end of JSON input")
			require.Equal(t, "{", string(m.Record.Value))
			got = append(got, "bad")
			continue
		default:
			require.NoError(t, err)
		}
		require.Contains(t, string(m.Record.Value), m.Value.Customer, "the JSON is not HTML-escaped")
		got = append(got, fmt.Sprintf("%s %s %d", m.Record.Key, m.Value.Customer, m.Value.Cents))
		if m.Record.Offset == 2 {
			break
		}
	}
	require.Equal(t, []string{"ann ann 100", "bad", " <bob & co> 200"}, got)
}

func TestTypedTopicValidatesContentTypeAndJSON(t *testing.T) {
	typed := func(value string) []samsa.Header {
		return []samsa.Header{{Key: "trace", Value: []byte("1")}, {Key: "Content-Type", Value: []byte(value)}}
	}
	tests := map[string]struct {
		rec  samsa.Record
		want order
		err  string
	}{
		"without a content-type":  {samsa.Record{Value: []byte(`{"Cents":3}`)}, order{Cents: 3}, ""},
		"with parameters":         {samsa.Record{Value: []byte(`{"Cents":3}`), Headers: typed("Application/JSON; charset=utf-8")}, order{Cents: 3}, ""},
		"a tombstone":             {samsa.Record{}, order{}, ""},
		"an empty value":          {samsa.Record{Value: []byte{}}, order{}, "unexpected end of JSON input"},
		"another content-type":    {samsa.Record{Value: []byte(`{"Cents":3}`), Headers: typed("text/xml")}, order{}, `its content-type is "text/xml", not "application/json"`},
		"a value of a wrong type": {samsa.Record{Value: []byte(`{"Customer":"ann","Cents":"3"}`)}, order{}, "json: cannot unmarshal string into Go struct field order.Cents of type int"},
		"an empty content-type":   {samsa.Record{Value: []byte(`{}`), Headers: typed("")}, order{}, `its content-type is "", not "application/json"`},
		"two concatenated values": {samsa.Record{Value: []byte(`{} {}`)}, order{}, "invalid character '{' after top-level value"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			tt.rec.Topic, tt.rec.Partition, tt.rec.Offset = "orders", 3, 743
			m, err := samsa.JSON[order]("orders").Message(tt.rec)
			require.Equal(t, tt.rec, m.Record)
			require.Equal(t, tt.want, m.Value)
			if tt.err == "" {
				require.NoError(t, err)
				return
			}
			var bad *samsa.DecodeError
			require.ErrorAs(t, err, &bad)
			require.Equal(t, samsa.TopicPartition{Topic: "orders", Partition: 3}, bad.TopicPartition)
			require.EqualValues(t, 743, bad.Offset)
			require.EqualError(t, bad.Err, tt.err)
		})
	}
}

func TestTypedTopicPropagatesEncodeAndReadErrors(t *testing.T) {
	fault := errors.New("no bytes for this")
	topic := samsa.TypedTopic[int]{Name: "n", Encode: func(int) ([]byte, error) { return nil, fault }}
	_, err := topic.Send(context.Background(), nil, nil, 1)
	require.ErrorIs(t, err, fault)
	require.EqualError(t, err, `samsa: encode a value for topic "n": no bytes for this`)

	for _, err := range topic.Read(func(yield func(samsa.Record, error) bool) { yield(samsa.Record{}, fault) }) {
		require.Equal(t, fault, err)
	}
}
