package backlog

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

var examplePayload = Payload{
	Owner: 7, Source: 300, Attempts: 2, RetryAt: 5000, TopicID: [16]byte{15: 1}, Due: 4000,
	Record: samsa.Record{
		Offset: 300, Epoch: 3, Time: time.UnixMilli(1000), Key: []byte{}, Headers: []samsa.Header{{Key: "a", Value: []byte("b")}, {Key: "nil"}},
	},
}

func TestEncodingIsStable(t *testing.T) {
	entries := append([]samsa.Record{examplePayload.Entry(), examplePayload.StateEntry(9, State{3, 6000})}, examplePayload.AppendTombstones(nil, 9, true)...)
	var got []string
	for _, e := range entries {
		line := hex.EncodeToString(e.Key) + " " + hex.EncodeToString(e.Value)
		for _, h := range e.Headers {
			line += " " + h.Key + "=" + hex.EncodeToString(h.Value)
		}
		got = append(got, line)
	}
	checkpoint := Checkpoint{
		Log: 1, Owner: 2, Replayed: 3, StoredBefore: 4, RationFullAt: 9,
		Waiting: 5, WaitingSince: 1, LastRetryAt: 6, Scheduled: 7, NextDue: 8,
	}
	require.Equal(t, []string{
		"700000000000000007000000000000012c 0000000000000000000000000000000104904ec03ed00f0601000102610262066e696c01",
		"730000000000000007000000000000012c 06e05d at=12",
		"730000000000000007000000000000012c  at=12",
		"700000000000000007000000000000012c  at=12",
		"0000000100000000000000020608120a020c0e10",
	}, append(got, hex.EncodeToString(checkpoint.Encode())))

	p, err := ParsePayload(entries[0].Key, entries[0].Value)
	require.NoError(t, err)
	require.Equal(t, examplePayload, p)
	p.Requeued, p.Returns, p.Record.Topic, p.Record.Partition, p.Record.Offset = true, 1, "t", 2, 3
	require.Contains(t, hex.EncodeToString(p.Entry().Value), "d00f06"+"0274040602"+"0001")
	requeued, err := ParsePayload(p.Entry().Key, p.Entry().Value)
	require.NoError(t, err)
	require.Equal(t, p, requeued)
}

func FuzzEntry(f *testing.F) {
	for _, e := range examplePayload.AppendTombstones([]samsa.Record{examplePayload.Entry(), examplePayload.StateEntry(0, State{})}, 0, true) {
		f.Add(e.Key, e.Value, []byte{0})
	}
	f.Fuzz(func(t *testing.T, key, value, target []byte) {
		r := NewReplay(0, Takeover{Unfinished: func(samsa.Offset) bool { return false }}, NewBudget())
		applyErr := r.Apply(0, key, value, []samsa.Header{{Key: targetHeader, Value: target}})
		p, err := ParsePayload(key, value)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		require.NoError(t, applyErr)
		entry := p.Entry()
		again, err := ParsePayload(entry.Key, entry.Value)
		require.NoError(t, err)
		require.Equal(t, p, again)
	})
}
