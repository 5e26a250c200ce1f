package partition

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testdata/golden/records-1.txt pins the bytes of every type of record in the metadata
// log, and snapshot-1.txt those of a snapshot. Users have such bytes on their disks: if a
// test here fails, the format has changed. Add a type of record; do not edit a line.
//
// No two fields of a sample have the same value, and each flag is set in a sample of its
// own. So a codec that exchanges two fields, in both directions, fails too.

func goldenPrototypes() []Record {
	return []Record{
		RegisterBroker{}, ChangeBroker{}, CreateTopic{}, ChangeTopic{}, ChangePartition{}, DeleteTopic{}, AddPartitions{}, SetLevel{}, RemoveBroker{},
	}
}

// A filler gives each field that it meets the next number, as a value of the field's type.
type filler struct {
	last  uint64
	flags int // met so far
	set   int // the only flag that is true, from 1
	hash  KeyHash
}

func (f *filler) fill(v reflect.Value) {
	if v.Type() == reflect.TypeFor[KeyHash]() {
		v.Set(reflect.ValueOf(f.hash)) // records with one have types of their own
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for declared, field := range v.Fields() {
			if declared.Name == "SegmentAge" {
				break // the lifecycle settings have their own record types; see lifecycle_test.go
			}
			f.fill(field)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		f.fill(v.Index(0))
		f.fill(v.Index(1))
	case reflect.Bool:
		f.flags++
		v.SetBool(f.flags == f.set)
	default:
		f.last++
		f.number(v)
	}
}

func (f *filler) number(v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(int64(f.last))
	case v.CanUint():
		v.SetUint(f.last)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("s", f.last))
	default: // a UUID; others panic
		v.Set(reflect.ValueOf(UUID{0: byte(f.last), 15: 0xFF}))
	}
}

// samples returns a record like prototype with no flag set, and one for each of its flags.
func samples(prototype Record, hash KeyHash) (all []Record) {
	for set := 0; ; set++ {
		f := filler{set: set, hash: hash}
		v := reflect.New(reflect.TypeOf(prototype)).Elem()
		f.fill(v)
		if set > f.flags {
			return all
		}
		all = append(all, v.Interface().(Record))
	}
}

func TestRecordsAreAsOnDisk(t *testing.T) {
	golden, err := os.ReadFile("testdata/golden/records-1.txt")
	require.NoError(t, err)
	want := strings.Fields(string(golden))
	var got []string
	pin := func(prototype Record, hash KeyHash) {
		for _, rec := range samples(prototype, hash) {
			b := EncodeRecords([]Record{rec})
			got = append(got, hex.EncodeToString(b))
			recs, err := DecodeRecords(b)
			require.NoError(t, err)
			require.Equal(t, []Record{rec}, recs)
		}
	}
	for _, prototype := range goldenPrototypes() {
		pin(prototype, XXHash64)
	}
	pin(CreateTopic{}, Murmur2)
	pin(ChangeTopic{}, Murmur2)
	require.Equal(t, want, got)
	_, err = DecodeRecords([]byte{recordsVersion, 1, byte(len(goldenPrototypes()) + 4 + 1)})
	require.ErrorIs(t, err, Unsupported, "a type of record has no sample")
}

func TestASnapshotIsAsOnDisk(t *testing.T) {
	golden, err := os.ReadFile("testdata/golden/snapshot-1.txt")
	require.NoError(t, err)
	topic := Topic{
		ID: UUID{1},
		Config: TopicConfig{
			Name: "rides", Partitions: 2, Replicas: 3, MinISR: 4, Retention: 5, RetentionBytes: 6, SegmentBytes: 7,
			MaxBatchBytes: 8, Compact: true, Durability: Unsynced,
		},
		Partitions: []*State{{
			Replicas: ids(13, 12, 11, 14, 15), Origin: ids(11, 12), Target: ids(13, 12), ISR: ids(11, 12), ELR: ids(13, 14), LastKnownELR: ids(15),
			Leader: 12, Epoch: 21, PartitionEpoch: 22, LossyEpoch: 20,
		}, {
			Replicas: ids(11), ISR: ids(11), Leader: 11, Epoch: 23, PartitionEpoch: 24, Recovering: true,
		}},
	}
	table, err := Restore(Image{Offset: 99, Topics: []Topic{topic}, Brokers: []Broker{
		{ID: 11, Epoch: 31, Addr: "a:1", Rack: "r1", Directory: UUID{32}, Incarnation: UUID{33}, Fenced: true},
		{ID: 12, Epoch: 34, Addr: "a:2", Rack: "r2", Directory: UUID{35}, Incarnation: UUID{36}, Stopping: true},
		{ID: 13, Epoch: 37, Addr: "a:3", Rack: "r3", Directory: UUID{38}, Incarnation: UUID{39}, Full: true},
		{ID: 14, Epoch: 40, Addr: "a:4", Rack: "r4", Directory: UUID{41}, Incarnation: UUID{42}, VoterOnly: true},
	}})
	require.NoError(t, err)
	b := table.Snapshot()
	require.Equal(t, strings.TrimSpace(string(golden)), hex.EncodeToString(b))
	again, err := DecodeSnapshot(b)
	require.NoError(t, err)
	require.Equal(t, table, again)
}
