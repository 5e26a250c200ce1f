package txn

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A codecCase is a sample message, and a check that any message of its type survives encoding.
type codecCase struct {
	sample    wiretest.Message
	roundTrip func(t *testing.T, b []byte)
}

func newCodecCase[M any, P wire.MessageOf[M]](t testing.TB, name string, sample M) codecCase {
	got, err := wire.Decode[M, P](wire.Encode(P(&sample)))
	require.NoError(t, err)
	require.Equal(t, sample, got)
	return codecCase{wiretest.Of[M, P](name, sample), func(t *testing.T, b []byte) {
		if m, err := wire.Decode[M, P](b); err == nil {
			again, err := wire.Decode[M, P](wire.Encode(P(&m)))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
	}}
}

// codecCases has a sample of each message. The fields are unkeyed, so that a new one must get a value.
func codecCases(t testing.TB) []codecCase {
	id, both := Identity{1, 2}, []Participant{left, right}
	return []codecCase{
		newCodecCase(t, "InitRequest", InitRequest{"n", alice, id, true, 3, "c", Home{4, partition.UUID{5}, bob}}),
		newCodecCase(t, "InitResponse", InitResponse{3, "t", id, false}),
		newCodecCase(t, "JoinRequest", JoinRequest{"n", id, true, both, 0}),
		newCodecCase(t, "JoinResponse", JoinResponse{3, 4}),
		newCodecCase(t, "EndRequest", EndRequest{"n", id, true, false, true, false, nil}),
		newCodecCase(t, "EndRequest/abort", EndRequest{"n", id, false, true, true, false, nil}),
		newCodecCase(t, "EndResponse", EndResponse{3, id, Aborted, false}),
		newCodecCase(t, "AbortRequest", AbortRequest{"n", 3}),
		newCodecCase(t, "Response", Response{3}),
		newCodecCase(t, "ResolveRequest", ResolveRequest{ProducerID: 3, Participant: left}),
		newCodecCase(t, "ResolveResponse", ResolveResponse{3, true}),
		newCodecCase(t, "ListRequest", ListRequest{3, "n", true}),
		newCodecCase(t, "ListResponse", ListResponse{3, []Info{{"n", id, "c", 4, 5, Decided, 6, Identity{7, 8}, Committed, 9, 10, both, false, Home{}}}}),
		newCodecCase(t, "MarkRequest", MarkRequest{right, 3, log.Marker{ProducerID: 4, ProducerEpoch: 5, Serial: 6, Commit: true}, false, false, nil}),
		newCodecCase(t, "CommitRequest", CommitRequest{"n", id, true, "g", "m", "i", 3, 6, false, []offsets.PartitionCommit{{ID: left.Partition, Offset: 4, Epoch: 5, Metadata: "d"}, {}}}),
		newCodecCase(t, "HoldRequest", HoldRequest{3, 4, 5, true}),
		newCodecCase(t, "HoldResponse", HoldResponse{3, 4, true, false}),

		newCodecCase(t, "InitResponse/deferred", InitResponse{3, "t", id, true}),
		newCodecCase(t, "JoinRequest/deferred", JoinRequest{"n", id, true, both, 7}),
		newCodecCase(t, "EndRequest/deferred", EndRequest{"n", id, true, true, true, true, both}),
		newCodecCase(t, "EndResponse/deferred", EndResponse{3, id, Aborted, true}),
		newCodecCase(t, "OrphanRequest", ResolveRequest{3, left, true, 4, 5, "n"}),
		newCodecCase(t, "MarkRequest/readable", MarkRequest{left, 3, log.Marker{Serial: 6}, true, true, []MarkTarget{{left.Partition, 4}, {}}}),

		newCodecCase(t, "VerdictRequest", VerdictRequest{id}),
		newCodecCase(t, "VerdictResponse", VerdictResponse{3, true}),
	}
}

const goldenMessagesFile = "testdata/golden/messages.txt"

func TestMessagesDecodeAcrossReleases(t *testing.T) {
	var messages []wiretest.Message
	for _, c := range codecCases(t) {
		messages = append(messages, c.sample)
	}
	wiretest.StayCompatible(t, goldenMessagesFile, messages...)
}

func TestEveryMessageHasGoldenBytes(t *testing.T) {
	var declared, sampled []string
	layout := regexp.MustCompile(`(?m)^func \(m \*(\w+)\) Layout\(`)
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range layout.FindAllSubmatch(source, -1) {
			declared = append(declared, string(match[1]))
		}
	}
	for _, c := range codecCases(t) {
		sampled = append(sampled, c.sample.Name)
	}
	require.NotEmpty(t, declared)
	require.Subset(t, sampled, declared, "add the message to codecCases and %s", goldenMessagesFile)
}

func FuzzMessages(f *testing.F) {
	cases := append(codecCases(f), newCodecCase(f, "ListResponse/smallest", ListResponse{0, make([]Info, 100)}))
	for i, c := range cases {
		f.Add(uint8(i), c.sample.Bytes)
	}
	f.Fuzz(func(t *testing.T, i uint8, b []byte) { cases[int(i)%len(cases)].roundTrip(t, b) })
}

var goldenRecords = [][2]string{
	{"000e0000000074", "00010000000000000001020009000000000000000000000000000000000000000167"},
	{"000d0000000074", "0001000000000000006400010100000000000000000000000000000000000004050000000000000000000000000000000600000000000000000000" +
		"00000000000163000000070000018bcfe56800000000000000006400000100000000000000010200000000000000640000010000018bcfe56800"},
}

func TestRecordsMatchGoldenBytes(t *testing.T) {
	d := newDriver(t, "t")
	d.send(InitRequest{Owner: alice, TimeoutMs: 7, Client: "c", Home: Home{4, partition.UUID{5}, partition.UUID{6}}})
	d.add(epoch(0), left, right)
	d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: true})
	var got [][2]string
	for _, rec := range []log.Record{d.stored[1], d.stored[3]} {
		got = append(got, [2]string{hex.EncodeToString(rec.Key), hex.EncodeToString(rec.Value)})
	}
	require.Equal(t, goldenRecords, got)

	newer := d.stored[3]
	newer.Value[1]++
	require.ErrorIs(t, NewCoordinator("t", Config{}).Load(newer), ErrRecord)
}

func FuzzRecords(f *testing.F) {
	for _, rec := range goldenRecords {
		key, _ := hex.DecodeString(rec[0])
		value, _ := hex.DecodeString(rec[1])
		f.Add(key, value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		name, ok := NameOfRecord(key)
		if !ok {
			return
		}
		c := NewCoordinator(name, Config{NewProducerID: func() int64 { return 1 }})
		if err := c.Load(log.Record{Key: key, Value: value}); err != nil {
			require.ErrorIs(t, err, ErrRecord)
			return
		}
		c.Step(time.Unix(0, 0), Loaded{})
		c.Step(time.Unix(1<<40, 0), Tick{})
	})
}

func TestListResponseCarriesInherited(t *testing.T) {
	var w wire.Writer
	(&ListResponse{Transactions: []Info{{Name: "a"}, {Name: "b", Inherited: true}}}).Layout(w.Codec())
	got, err := wire.Decode[ListResponse](w.Bytes())
	require.NoError(t, err)
	require.False(t, got.Transactions[0].Inherited)
	require.True(t, got.Transactions[1].Inherited)
}
