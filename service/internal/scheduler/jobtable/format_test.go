package jobtable

import (
	"fmt"
	"os"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

var (
	samplePayload    = Payload{Key: []byte{}, Value: []byte("tea"), Headers: []log.Header{{Key: "null"}, {Key: "h", Value: []byte("v")}}}
	sampleCommand    = Command{Op: Replace, Token: 7, ID: "order-1", Due: 1e12, Immediate: true, Window: 3600000, Payload: samplePayload}
	sampleEntry      = Entry{State: Pending, At: 1e12, Sequence: 3, Window: 3600000, Failures: 2, ID: "order-1", Error: "too large", Payload: samplePayload}
	sampleCheckpoint = Checkpoint{
		Time: 1e12, IDs: 5, Pending: 4, Failed: 1, FirstDue: 2e12, Paused: "denied",
		Commands:   Cursor{Topic: [16]byte{1, 15: 2}, Next: 9, Epoch: 6, Last: 8},
		RoundStart: 400, Upcoming: []log.Offset{3, 300}, Results: []Result{{7, Refused, "denied"}},
	}
)

func TestFormatMatchesGoldenData(t *testing.T) {
	got := fmt.Sprintf("key %x\ncommand %x\nentry %x\ncheckpoint %x\nmetadata %s\n",
		KeyOf("order-1"), sampleCommand.Encode(), sampleEntry.Encode(), sampleCheckpoint.Encode(), sampleCheckpoint.Metadata())
	want, err := os.ReadFile("testdata/records-1.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), got)
	requireDecodes(t, sampleCommand, DecodeCommand)
	requireDecodes(t, sampleEntry, DecodeEntry)
	requireDecodes(t, sampleCheckpoint, DecodeCheckpoint)
}

func TestOptionalFieldsFollowTheReleasedFormat(t *testing.T) {
	command, checkpoint := sampleCommand, sampleCheckpoint
	command.Forget, checkpoint.Target = "a", Target{Name: "t", ID: [16]byte{3}, Since: 4}
	require.Equal(t, fmt.Sprintf("%x02020161", sampleCommand.Encode()), fmt.Sprintf("%x", command.Encode()))
	require.Equal(t, fmt.Sprintf("%x011a017403%046x", sampleCheckpoint.Encode(), 4), fmt.Sprintf("%x", checkpoint.Encode()))
	requireDecodes(t, command, DecodeCommand)
	requireDecodes(t, checkpoint, DecodeCheckpoint)

	entry := sampleEntry
	command.Discarded, entry.Discarded = "a", true
	require.Equal(t, fmt.Sprintf("%x0202016103020161", sampleCommand.Encode()), fmt.Sprintf("%x", command.Encode()))
	require.Equal(t, fmt.Sprintf("%x010101", sampleEntry.Encode()), fmt.Sprintf("%x", entry.Encode()))
	requireDecodes(t, command, DecodeCommand)
	requireDecodes(t, entry, DecodeEntry)
}

func requireDecodes[T interface{ Encode() []byte }](t *testing.T, want T, decode func([]byte) (T, error)) {
	for _, laterField := range [][]byte{nil, {99, 1, 42}} {
		got, err := decode(append(want.Encode(), laterField...))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func FuzzDecode(f *testing.F) {
	for _, b := range [][]byte{nil, sampleCommand.Encode(), sampleEntry.Encode(), sampleCheckpoint.Encode(), []byte(sampleCheckpoint.Metadata())} {
		f.Add(b)
	}
	f.Add(claimed(1).Encode())
	f.Add(ended(1, StatusDone).Encode())
	f.Add(Entry{State: Delivered, Status: StatusQueued, Claim: Claim{1, "mail"}}.Encode())
	f.Add(Checkpoint{Previous: 1, Statuses: []KeyStatus{{KeyOf("a"), StatusDone, 1}}}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := DecodeCommand(b); err == nil {
			requireDecodes(t, c, DecodeCommand)
			(&fakeTable{t: t, maxIDs: 1}).round(1e12, c) // which decodes the entries
		}
		if e, err := DecodeEntry(b); err == nil {
			requireDecodes(t, e, DecodeEntry)
		}
		if c, err := DecodeCheckpoint(b); err == nil {
			requireDecodes(t, c, DecodeCheckpoint)
		}
		if s, ok := ParseMetadata(string(b)); ok {
			again, _ := ParseMetadata(s.Metadata())
			require.Equal(t, s, again)
		}
	})
}
