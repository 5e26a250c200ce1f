package archive

import (
	"encoding/binary"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// examplePoints returns a full point and its successor, which between them set every field.
func examplePoints() (full, next *Point) {
	orders, prices := partition.UUID{1}, partition.UUID{2}
	full = &Point{
		Archive: partition.UUID{3}, Cluster: partition.UUID{4}, Brokers: 3, Writer: 5, Time: time.UnixMilli(1_800_000_000_000), Adoption: true,
		FormerClusters: []partition.UUID{{6}},
		Topics: []Topic{
			{
				ID: orders, KafkaConfigs: "retention.ms=1", FormerlyCompacted: true,
				Config: partition.TopicConfig{Name: "orders", Partitions: 2, KeyHash: partition.Murmur2, SegmentAge: time.Hour, LogAppendTime: true}.WithDefaults(3, false).WithoutChoices(),
				Partitions: []Partition{{}, {
					Start: 7, End: 30, Highest: 31, Removed: 8, Tail: Tail{First: 25, Next: 30, Checksum: 9, Epoch: 10},
					Extents: []Extent{
						{First: 7, Next: 20, Object: ObjectID{11, 12}, At: 13, Size: 140, Records: 13, Checksum: 15},
						{First: 20, Next: 30, Object: ObjectID{16, 17}, Size: 180, Records: 10, Checksum: 19},
					},
				}},
			},
			{ID: prices, Config: partition.TopicConfig{Name: "prices", Compact: true, KeyHash: partition.XXHash64}.WithDefaults(3, false).WithoutChoices(), Partitions: make([]Partition, 1)},
		},
		Commits: []Commit{
			{Group: "billing", ID: partition.ID{Topic: orders}, Offset: FromStart},
			{Group: "billing", ID: partition.ID{Topic: orders, Partition: 1}, Offset: 21, Epoch: 4, Metadata: "h1\xff"},
		},
	}
	full.Follow(Header{Number: 40, PriorAdoption: 2}, true)
	next = full.Clone()
	next.Time, next.Partial, next.Adoption, next.Topics = full.Time.Add(10*time.Second), true, false, next.Topics[:1]
	next.Blocked = true
	p := &next.Topics[0].Partitions[1]
	p.DeleteBefore(20)
	p.Extents, p.End, p.Highest = append(p.Extents, Extent{First: 30, Next: 35, Object: ObjectID{42, 1}, Size: 99, Records: 5, Checksum: 2}), 35, 50
	next.Commits = []Commit{full.Commits[0], {Group: "mail", ID: partition.ID{Topic: orders}, Offset: 3}}
	return full, next
}

func encodeExamples(t testing.TB) (full, next *Point, fullData, nextData []byte) {
	full, next = examplePoints()
	fullData, err := full.Encode(nil)
	require.NoError(t, err)
	next.Follow(full.Header, false)
	nextData, err = next.Encode(full)
	require.NoError(t, err)
	return full, next, fullData, nextData
}

func decode(number uint64, data []byte, previous *Point) (*Point, []Extent, error) {
	h, err := DecodeHeader(number, data)
	if err != nil {
		return nil, nil, err
	}
	return Decode(h, data, previous)
}

func TestPointsMatchGoldenFiles(t *testing.T) {
	full, next, fullData, nextData := encodeExamples(t)
	for name, data := range map[string][]byte{"testdata/full-v1": fullData, "testdata/changes-v1": nextData} {
		if *update {
			require.NoError(t, os.WriteFile(name, data, 0o644))
		}
		golden, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, golden, data, name)
	}
	gotFull, added, err := decode(41, fullData, nil)
	require.NoError(t, err)
	require.Equal(t, full, gotFull)
	require.Len(t, added, 2)
	gotNext, added, err := decode(42, nextData, gotFull)
	require.NoError(t, err)
	require.Equal(t, next, gotNext)
	require.Equal(t, next.Topics[0].Partitions[1].Extents[1:], added)
	require.Equal(t, full, gotFull, "decoding has changed the predecessor")

	require.Equal(t, []uint64{41, 41, 41}, []uint64{next.Base, next.LastComplete, next.PriorAdoption})
	require.Equal(t, []any{1, 2, int64(15), int64(279), true}, []any{next.TopicCount, next.GroupCount, next.Records, next.Bytes, next.Garbage})
}

func TestPointWithUnstableExtentMatchesGoldenFile(t *testing.T) {
	const name = "testdata/unstable-v2"
	point, _ := examplePoints()
	p := &point.Topics[0].Partitions[1]
	p.Extents = append(p.Extents, Extent{First: p.End, Next: p.Highest, Object: ObjectID{41, 1}, Size: 99, Records: 1, Checksum: 2})
	data, err := point.Encode(nil)
	require.NoError(t, err)
	if *update {
		require.NoError(t, os.WriteFile(name, data, 0o644))
	}
	golden, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, golden, data)

	got, _, err := decode(point.Number, golden, nil)
	require.NoError(t, err)
	require.True(t, got.unstable)
	require.Equal(t, point, got)
}

// An earlier release refuses version 4, instead of restoring the topic without its setting.
func TestPointWithKeyHistoryHasVersion4(t *testing.T) {
	for name, acls := range map[string]ACLs{
		"testdata/key-history-v4":      {},
		"testdata/key-history-acls-v4": ACLsOf(acl.New(acl.Change{AddSuperUsers: []string{"User:root"}})),
	} {
		point, _ := examplePoints()
		point.Topics[0].Config.KeyHistory = true
		point.ACLs = acls
		data, err := point.Encode(nil)
		require.NoError(t, err)
		require.EqualValues(t, 4, data[5])
		if *update {
			require.NoError(t, os.WriteFile(name, data, 0o644))
		}
		golden, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, golden, data)

		got, _, err := decode(point.Number, golden, nil)
		require.NoError(t, err)
		require.Equal(t, point, got)
	}
}

func TestDecodeDetectsEveryFlippedByteAndTruncation(t *testing.T) {
	full, _, _, data := encodeExamples(t)
	for i := range data {
		flipped := slices.Clone(data)
		flipped[i] ^= 0x40
		_, _, err := decode(42, flipped, full)
		require.Error(t, err, "byte %d", i)
		require.NotErrorIs(t, err, ErrNewerVersion)
		_, _, err = decode(42, data[:i], full)
		require.Error(t, err, "length %d", i)
	}
}

func TestDecodeRejectsMisplacedPoints(t *testing.T) {
	full, _, fullData, data := encodeExamples(t)
	_, _, err := decode(43, fullData, nil)
	require.ErrorContains(t, err, "it contains point 41")
	other := full.Clone()
	other.Writer++
	_, err = other.Encode(nil)
	require.NoError(t, err)
	_, _, err = decode(42, data, other)
	require.ErrorContains(t, err, "does not continue")
}

func TestDecodeHeaderReportsNewerVersion(t *testing.T) {
	_, _, data, _ := encodeExamples(t)
	data[5] = historyVersion + 1
	binary.BigEndian.PutUint64(data[HeaderSize-8:], xxhash.Sum64(data[:HeaderSize-8]))
	_, err := DecodeHeader(41, data)
	require.ErrorIs(t, err, ErrNewerVersion)
}

// Writers discard drafts, and readers keep earlier points, although all of them share their extents.
func TestRandomChangesSurviveEncoding(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 0))
		written, _, data, _ := encodeExamples(t)
		read, _, err := decode(written.Number, data, nil)
		require.NoError(t, err)
		var kept, copies []*Point
		for range 60 {
			changeRandomly(rng, written.Clone())
			next := written.Clone()
			changeRandomly(rng, next)
			next.Follow(written.Header, rng.IntN(20) == 0)
			data, err := next.Encode(written)
			require.NoError(t, err)
			read, _, err = decode(next.Number, data, read)
			require.NoError(t, err)
			written, kept, copies = next, append(kept, next, read), append(copies, deepCopy(next), deepCopy(next))
		}
		for i := range kept {
			require.True(t, kept[i].SameContent(copies[i]), "seed %d, point %d", seed, i/2)
		}
	}
}

func deepCopy(p *Point) *Point {
	c := p.Clone()
	c.Commits = slices.Clone(c.Commits)
	for _, t := range c.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Extents = slices.Clone(t.Partitions[i].Extents)
		}
	}
	return c
}

func changeRandomly(rng *rand.Rand, point *Point) {
	extent := func(first, next log.Offset) Extent {
		return Extent{First: first, Next: next, Object: ObjectID{point.Number, rng.Uint64()}, Size: 100, Records: 1}
	}
	for range rng.IntN(6) {
		t := &point.Topics[rng.IntN(len(point.Topics))]
		p := &t.Partitions[rng.IntN(len(t.Partitions))]
		switch n := len(p.Extents); rng.IntN(12) {
		case 0:
			p.DeleteBefore(p.Start + log.Offset(rng.IntN(25)))
		case 1:
			if n > 0 {
				i := rng.IntN(n)
				r := Range{p.Extents[i].First, p.Extents[i+rng.IntN(n-i)].Next}
				p.Replace(r, []Extent{extent(r.First, r.Next)}[:rng.IntN(2)])
			}
		case 2:
			p.Reset(p.Start)
		case 3:
			t.Config.Partitions, t.Partitions = t.Config.Partitions+1, append(t.Partitions, Partition{})
		case 4:
			t.ID[15], t.Partitions = t.ID[15]+1, make([]Partition, len(t.Partitions))
		case 5, 6:
			point.Commits = nil
			for i := range partition.PartitionID(8) {
				if rng.IntN(4) > 0 {
					point.Commits = append(point.Commits, Commit{Group: "g", ID: partition.ID{Partition: i}, Offset: log.Offset(rng.IntN(2))})
				}
			}
		default:
			p.Extents, p.End, p.Highest = append(p.Extents, extent(p.End, p.End+10)), p.End+10, max(p.Highest, p.End+10)
		}
	}
}

func TestNamesRoundTripAndExcludeForeignObjects(t *testing.T) {
	id := ObjectID{Point: 12, Nonce: 0xab}
	require.Equal(t, "data/00000000000000000012-00000000000000ab", id.Name())
	got, ok := ParseObjectName(id.Name())
	require.True(t, ok && got == id)
	n, ok := ParsePointName("points/00000000000000000012")
	require.True(t, ok && n == 12)
	for _, name := range []string{"points/12", "points/00000000000000000000", "points/readme", "data/12-ab", id.Name() + "-copy", ""} {
		_, isPoint := ParsePointName(name)
		_, isData := ParseObjectName(name)
		require.False(t, isPoint || isData, name)
	}
}

// FuzzDecode gives each body a valid header, because the checksum would otherwise reject them all.
func FuzzDecode(f *testing.F) {
	full, next, fullData, nextData := encodeExamples(f)
	f.Add(fullData[HeaderSize:])
	f.Add(nextData[HeaderSize:])
	f.Fuzz(func(t *testing.T, body []byte) {
		h := next.Header
		h.bodySize, h.bodyChecksum = int64(len(body)), xxhash.Sum64(body)
		object := append(make([]byte, HeaderSize), body...)
		_ = (&Salvage{Point: full, broken: true}).Apply(h, object) // must not panic
		p, _, err := Decode(h, object, full)
		if err != nil {
			return
		}
		p.Follow(p.Header, true)
		data, err := p.Encode(nil)
		require.NoError(t, err)
		again, _, err := decode(p.Number, data, nil)
		require.NoError(t, err)
		require.True(t, slices.Equal(p.Commits, again.Commits))
		require.Len(t, again.Topics, len(p.Topics))
	})
}
