package origin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// Later releases must read these headers.
func TestHeadersIdentifyARecordOnlyInItsPartition(t *testing.T) {
	want := Origin{Source: 35, Sequence: Sequence{36, 7}, Round: 10}
	rec := want.Add(samsa.Record{Topic: "orders", Partition: 2})
	require.Equal(t, []samsa.Header{{Key: "samsa-outbox-id", Value: []byte("z.1av4rtx.10.7")}, {Key: "samsa-outbox-round", Value: []byte("a")}}, rec.Headers)
	got, ok := Of(&rec)
	require.True(t, ok)
	require.Equal(t, want, got)

	for name, change := range map[string]func(*samsa.Record){
		"other topic":     func(r *samsa.Record) { r.Topic = "mail" },
		"other partition": func(r *samsa.Record) { r.Partition = 1 },
		"longer ID":       func(r *samsa.Record) { r.Headers[0].Value = append(r.Headers[0].Value, ".1"...) },
		"bad round":       func(r *samsa.Record) { r.Headers[1].Value = []byte("1.1") },
		"removed":         Remove,
	} {
		rec := want.Add(samsa.Record{Topic: "orders", Partition: 2})
		change(&rec)
		_, ok := Of(&rec)
		require.False(t, ok, name)
	}
}
