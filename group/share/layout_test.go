package share

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
)

var (
	sampleSettings = Settings{settingOffsetReset: "earliest", settingDeliveryLimit: "3"}
	sampleRequest  = Request{
		Op: Heartbeat, Group: "g", Seen: 2, MemberID: "m", Changes: []Change{{"n", "v", true}}, Offsets: []PartitionOffset{{jobs, 5}},
		Member: Member{Epoch: 3, Client: "c", Host: "h", Rack: "r", Topics: []string{"t"}, Assignment: []Topic{{jobs.Topic, 4}}},
	}
	sampleResponse = Response{Code: 1, Reason: "r", Settings: sampleSettings, Epoch: 2, Assignment: []Topic{}}
	sampleFetch    = FetchRequest{
		Group: "g", Holder: Holder{"m", 1, 2}, Term: 3, Undelivered: 4, Renews: true, MaxWaitMs: 5, MaxRecords: 6, MaxBytes: 7, Strict: true, RangeSize: 8,
		Partitions: []PartitionRequest{{ID: jobs, Fetch: true, Acks: []Ack{ack(9, 10, Accept, Renew)}}},
	}
	sampleFetched = FetchResponse{Code: 1, Term: 2, LockMs: 3, Partitions: []PartitionResult{{4, 5, []Range{{6, 7, 8}}}}}
)

type message[M any] interface {
	*M
	Layout(c *wire.Codec)
}

func encode[M any, P message[M]](m M) []byte {
	w := wire.NewWriter(nil)
	P(&m).Layout(w.Codec())
	return w.Bytes()
}

func requireEncoding[M any, P message[M]](t *testing.T, m M, decode func([]byte) (M, error), want string) {
	require.Equal(t, want, hex.EncodeToString(encode[M, P](m)))
	decoded, err := decode(encode[M, P](m))
	require.NoError(t, err)
	require.Equal(t, m, decoded)
}

// The bytes are a wire format, and those of the member are stored too.
func TestEncodingsAreStable(t *testing.T) {
	const topic = "01000000000000000000000000000000"
	requireEncoding(t, sampleRequest, wire.Decode[Request], "0101670000000000000002016d00000003016301680172010101740101"+topic+"0000000401016e01760101"+topic+"000000000000000000000005")
	requireEncoding(t, sampleResponse, wire.Decode[Response], "000101720c6561726c696573742c2c2c33000000020100")
	requireEncoding(t, sampleFetch, wire.Decode[FetchRequest], "0167016d00000000000000010000000000000002000000000000000300000000000000040100000000050000000600000007010000000801"+
		topic+"000000000100010000000000000009000000000000000a030104")
	requireEncoding(t, sampleFetched, wire.Decode[FetchResponse], "0001000000000000000200000003010004000501000000000000000600000000000000070008")
	requireEncoding(t, Response{LeaseHolders: []string{"m"}}, wire.Decode[Response], "000000000000000000"+"010301016d")
	requireEncoding(t, FetchResponse{Released: 2}, wire.Decode[FetchResponse], "000000000000000000000000000000"+"01080000000000000002")
}

func requireRoundTrip[M any, P message[M]](t *testing.T, b []byte, decode func([]byte) (M, error)) {
	if m, err := decode(b); err == nil {
		again, err := decode(encode[M, P](m))
		require.NoError(t, err)
		require.Equal(t, m, again)
	}
}

func FuzzMessages(f *testing.F) {
	for _, b := range [][]byte{encode(sampleRequest), encode(sampleResponse), encode(sampleFetch), encode(sampleFetched)} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		requireRoundTrip(t, b, wire.Decode[Request])
		requireRoundTrip(t, b, wire.Decode[Response])
		requireRoundTrip(t, b, wire.Decode[FetchRequest])
		requireRoundTrip(t, b, wire.Decode[FetchResponse])
		if req, err := wire.Decode[FetchRequest](b); err == nil {
			g := newFixture(t)
			g.fetch("m", plenty, 0, 20)
			results, _ := g.Acknowledge(g.now, &req)
			require.Len(t, results, len(req.Partitions))
		}
	})
}

func TestParsePosition(t *testing.T) {
	p, settings := ParsePosition(7, "samsa.share.1;earliest,,,3;7;a2.10jJT.")
	require.Equal(t, sampleSettings, settings)
	require.Equal(t, Position{end: 23, records: []record{
		{offset: 7}, {offset: 8}, {offset: 19, earlier: 9}, {offset: 20, earlier: 9, failure: Rejected}, {offset: 21, earlier: 9, failure: OutOfDeliveries},
	}}, p)
	require.EqualValues(t, 4, p.Unfinished(8))
	p, _ = ParsePosition(7, positionPrefix+";7;.9223372036854775800")
	require.Equal(t, Position{end: math.MaxInt64}, p)
	for _, fields := range []string{"", ";8;a.", ";7;a.;", ";7;k", ";7;U", ";7;a3901", ";7;a3899.a", ";7;.9223372036854775801", ";7;.99999999999999999999"} {
		p, _ := ParsePosition(7, positionPrefix+fields)
		require.Equal(t, Position{end: 7}, p, "%q repeats records, and skips none", fields)
	}
}

func FuzzParsePosition(f *testing.F) {
	f.Add("earliest,,,3;7;a2.10jJT.")
	f.Add("by_duration:P1DT2H3M4.5S;7;")
	f.Fuzz(func(t *testing.T, fields string) {
		p, settings := ParsePosition(7, positionPrefix+fields)
		metadata := p.metadata(settings.String())
		require.LessOrEqual(t, len(metadata), offsets.MaxMetadata)
		again, sameSettings := ParsePosition(p.start(), metadata)
		require.Equal(t, p, again)
		require.Equal(t, settings, sameSettings)
	})
}

func TestLargestPositionFitsIntoACommit(t *testing.T) {
	f := newFixture(t, "auto.offset.reset=by_duration:PT"+strings.Repeat("1", 33)+"S", "isolation.level=read_uncommitted", "record.lock.duration.ms=3600000",
		"delivery.count.limit=10", "partition.max.record.locks=4000", "session.timeout.ms=60000", "heartbeat.interval.ms=15000", "renew.acknowledge.enable=false")
	const first = log.Offset(1) << 61
	f.fetch("a", plenty, first, first+maxStateBytes, math.MaxInt64-1, math.MaxInt64)
	require.Zero(t, f.acknowledge("a", ack(first, first+maxStateBytes-1, []AckType(strings.Repeat("\x02\x03", maxStateBytes/2))...)))
	require.Greater(t, len(f.stored), 4000)
	f.failOver(len(f.written))
	require.Equal(t, maxStateBytes, f.unfinished)
}

func TestLaterFetchCountsTheRunsOfAPosition(t *testing.T) {
	f := newFixture(t, "partition.max.record.locks=4000")
	f.fetch("a", plenty, 0, 3000)
	writes := f.Writes()
	require.Zero(t, f.acknowledge("a", ack(1, 1000, Accept)))
	require.Greater(t, f.Writes(), writes)
	require.Equal(t, "3000-4894#1", f.fetch("a", plenty, 3000, 9000), "2,000 records and a run of 5 bytes leave 1,895")
	require.Equal(t, Blocked, f.Cursor(jobs).State)
}

func TestSettingsAreValidated(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"PT1H": time.Hour, "p1dt2m3.5s ": 24*time.Hour + 123500*time.Millisecond, "PT0S": 0, "P99999999999999999999D": 36500 * 24 * time.Hour,
		"": -1, "P": -1, "PT": -1, "P1DT": -1, "P1M": -1, "-PT1H": -1, "1h": -1, "PT1,5S": -1, "PT" + strings.Repeat("1", 34) + "S": -1,
	} {
		s, err := Settings{}.With([]Change{{Name: "share.auto.offset.reset", Value: "by_duration:" + value}})
		require.Equal(t, want < 0, err != nil, value)
		require.Equal(t, max(want, 0), s.Config().Lookback, value)
	}
	for change, want := range map[Change]string{
		{Name: "share.delivery.count.limit", Value: "11"}:          "use a number from 2 to 10",
		{Name: "share.delivery.count.limit", Value: "1"}:           "use a number from 2 to 10",
		{Name: "share.isolation.level", Value: "by_duration:PT1H"}: "use one of read_committed, read_uncommitted",
		{Name: "share.typo"}: `"share.typo" is not a group config`,
	} {
		_, err := Settings{}.With([]Change{change})
		require.ErrorContains(t, err, want)
	}
}
