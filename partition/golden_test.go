package partition

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testdata/golden/records-1.txt pins the encoding of the metadata record types, and snapshot-1.txt
// that of a snapshot. These bytes are stored on users' disks, so a failure here means that the
// format has changed. Add a new record type instead of editing the files.
//
// All fields of a sample have distinct values, and each flag is set in a separate sample, so the
// tests also catch an encoder and decoder that swap the same two fields.

func zeroRecordOfEachType() []Record {
	return []Record{
		RegisterBroker{}, ChangeBroker{}, CreateTopic{}, ChangeTopic{}, ChangePartition{}, DeleteTopic{}, AddPartitions{}, SetLevel{}, RemoveBroker{},
	}
}

// A structFieldFiller sets each field that it visits to the next number in a sequence, converted to
// the field's type.
type structFieldFiller struct {
	lastNumber         uint64
	boolFieldCount     int // number of bool fields visited so far
	trueBoolFieldIndex int // 1-based index of the only bool field to set
	keyHash            KeyHash
	complete           bool // also fill the fields of topics that were added after level 3
}

func (f *structFieldFiller) fill(v reflect.Value) {
	if v.Type() == reflect.TypeFor[KeyHash]() {
		v.Set(reflect.ValueOf(f.keyHash)) // a non-default hash selects a different record type
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for declared, field := range v.Fields() {
			if !f.complete && slices.Contains([]string{"SegmentAge", "KafkaConfigs", "ExpectKafkaConfigs"}, declared.Name) {
				break // this field and those after it have their own record types
			}
			if declared.Name != "KeyHistory" && declared.Name != "Defaults" { // so have these
				f.fill(field)
			}
		}
		if c, ok := reflect.TypeAssert[*TopicConfig](v.Addr()); ok {
			*c = c.WithoutChoices()
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		f.fill(v.Index(0))
		f.fill(v.Index(1))
	case reflect.Bool:
		f.boolFieldCount++
		v.SetBool(f.boolFieldCount == f.trueBoolFieldIndex)
	default:
		f.lastNumber++
		f.setNumber(v)
	}
}

func (f *structFieldFiller) setNumber(v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(int64(f.lastNumber))
	case v.CanUint():
		v.SetUint(f.lastNumber)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("s", f.lastNumber))
	default: // a UUID; any other type panics
		v.Set(reflect.ValueOf(UUID{0: byte(f.lastNumber), 15: 0xFF}))
	}
}

// recordSamples returns a record like prototype with no flag set, and one for each of its flags.
func recordSamples(prototype Record, hash KeyHash) []Record {
	return filledSamples(prototype, structFieldFiller{keyHash: hash})
}

// filledSamples is like recordSamples, but fills each record with a copy of base.
func filledSamples(prototype Record, base structFieldFiller) (all []Record) {
	for set := 0; ; set++ {
		f := base
		f.trueBoolFieldIndex = set
		v := reflect.New(reflect.TypeOf(prototype)).Elem()
		f.fill(v)
		if set > f.boolFieldCount {
			return all
		}
		all = append(all, v.Interface().(Record))
	}
}

func TestRecordEncodingMatchesGoldenFile(t *testing.T) {
	golden, err := os.ReadFile("testdata/golden/records-1.txt")
	require.NoError(t, err)
	want := strings.Fields(string(golden))
	var got []string
	pin := func(prototype Record, hash KeyHash) {
		for _, rec := range recordSamples(prototype, hash) {
			b := EncodeRecords([]Record{rec})
			got = append(got, hex.EncodeToString(b))
			recs, err := DecodeRecords(b)
			require.NoError(t, err)
			require.Equal(t, []Record{rec}, recs)
		}
	}
	for _, prototype := range zeroRecordOfEachType() {
		pin(prototype, XXHash64)
	}
	pin(CreateTopic{}, Murmur2)
	pin(ChangeTopic{}, Murmur2)
	pin(PinLeader{}, XXHash64)
	pin(SetResize{}, XXHash64)
	pin(RestoreTopic{}, Murmur2)
	pin(FinishRestore{}, XXHash64)
	pin(SetPlacement{}, XXHash64)
	pin(SetVoterPlacement{}, XXHash64)
	pin(ConfirmDeletions{}, XXHash64)
	pin(BeginOutage{}, XXHash64)
	pin(EndOutages{}, XXHash64)
	require.Equal(t, want, got)
	_, err = DecodeRecords([]byte{recordsFormatVersion, 1, typeWithChoices + 1}) // codec_choices_test.go pins that type
	require.ErrorIs(t, err, Unsupported, "a record type has no golden sample")
}

func TestSnapshotEncodingMatchesGoldenFile(t *testing.T) {
	golden, err := os.ReadFile("testdata/golden/snapshot-1.txt")
	require.NoError(t, err)
	topic := Topic{
		ID: UUID{1},
		Config: TopicConfig{
			Name: "rides", Partitions: 2, Replicas: 3, MinISR: 4, Retention: 5, RetentionBytes: 6, SegmentBytes: 7,
			MaxBatchBytes: 8, Compact: true, Durability: Unsynced, KeyHash: XXHash64,
		}.WithoutChoices(),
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
