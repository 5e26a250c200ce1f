package scenario

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

type order struct {
	Customer string
	Cents    int
}

func TestTypedTopicSendsAndReads(t *testing.T) {
	ctx := t.Context()
	broker, err := samsa.Open(ctx, samsa.Config{})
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
