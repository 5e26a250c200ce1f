package kafka

import (
	"bytes"
	"context"
	"errors"
	"io"
	"reflect"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A new code needs a number that makes clients do the right thing.
func TestEachCodeHasANumber(t *testing.T) {
	for c := range partition.Code(500) {
		if _, ok := numbers[c]; !ok {
			require.Contains(t, c.Error(), "unknown error code", "code %d has no number", c)
		}
	}
	require.Equal(t, unknown, number(499))
}

func framed(req kmsg.Request) []byte {
	b := kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 7)
	return b[4:]
}

// Each request that is offered can be read, in each version.
func TestOffers(t *testing.T) {
	for _, o := range offers {
		for v := o.low; v <= o.high; v++ {
			req := kmsg.RequestForKey(o.key)
			require.LessOrEqual(t, v, req.MaxVersion())
			req.SetVersion(v)
			h, err := parseHeader(framed(req))
			require.NoError(t, err)
			require.Equal(t, "test", h.client)
			got, err := h.request()
			if o.key == int16(kmsg.Produce) && v < firstProduce {
				require.ErrorContains(t, err, "Produce of version")
				continue
			}
			require.NoError(t, err, "%s of version %d", kmsg.NameForKey(o.key), v)
			require.Equal(t, v, got.GetVersion())
		}
		require.False(t, offered(o.key, o.low-1))
		require.False(t, offered(o.key, o.high+1))
	}
}

// A newer client gets the list of versions all the same.
func TestNewerVersionsRequest(t *testing.T) {
	h, err := parseHeader([]byte{0, 18, 0, 99, 0, 0, 0, 1, 255, 255, 1, 2, 3})
	require.NoError(t, err)
	req, err := h.request()
	require.NoError(t, err)
	c := &conn{l: &Listener{}}
	got := c.handle(t.Context(), req).(*kmsg.ApiVersionsResponse)
	require.Equal(t, unsupportedVersion, got.ErrorCode)
	require.Zero(t, got.Version)
	require.Greater(t, len(got.ApiKeys), 20)
}

func TestFillLeavesNoNullArray(t *testing.T) {
	a := kmsg.NewPtrMetadataResponse()
	a.Topics = make([]kmsg.MetadataResponseTopic, 1)
	a.Topics[0].Partitions = make([]kmsg.MetadataResponseTopicPartition, 1)
	fill(reflect.ValueOf(a))
	require.NotNil(t, a.Brokers)
	require.NotNil(t, a.Topics[0].Partitions[0].OfflineReplicas)
}

// Memory is taken as bytes arrive.
func TestRoom(t *testing.T) {
	r := newRoom(maxRoom)
	var l lease
	_, err := r.read(t.Context(), &l, bytes.NewReader(make([]byte, 1000)), maxRequest)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Equal(t, firstPiece, r.used)
	r.resize(&l, 0)

	whole := bytes.Repeat([]byte{1, 2, 3}, firstPiece)
	b, err := r.read(t.Context(), &l, bytes.NewReader(whole), len(whole))
	require.NoError(t, err)
	require.Equal(t, whole, b)
	require.Equal(t, len(whole), r.used)
	require.NoError(t, r.take(t.Context(), &l, claim{bytes: maxRoom - l.bytes}))
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("closed"))
	require.EqualError(t, r.take(ctx, new(lease), claim{bytes: 1}), "closed", "nothing is left")
}

// Whatever a client sends, the reader returns a request or an error.
func FuzzRequest(f *testing.F) {
	for _, o := range offers {
		req := kmsg.RequestForKey(o.key)
		req.SetVersion(o.high)
		f.Add(framed(req))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < headerSize {
			return
		}
		h, err := parseHeader(b)
		if err != nil {
			return
		}
		req, err := h.request()
		if err != nil {
			return
		}
		if h.key != int16(kmsg.ApiVersions) && !offered(h.key, req.GetVersion()) {
			t.Errorf("request %d of version %d was read", h.key, h.version)
		}
		req.AppendTo(nil)
	})
}

// What clients say of themselves when they join, also if they say less than their version has.
func FuzzSubscription(f *testing.F) {
	sub := kmsg.NewConsumerMemberMetadata()
	sub.Topics = []string{"a", "b"}
	f.Add(sub.AppendTo(nil))
	short := sub.AppendTo(nil)
	short[1] = 1 // without the partitions that version 1 adds
	f.Add(short)
	f.Fuzz(func(t *testing.T, b []byte) {
		if sub, err := subscription(b); err == nil && sub.Topics == nil {
			t.Error("no topics are not the same as the topics before")
		}
	})
}
