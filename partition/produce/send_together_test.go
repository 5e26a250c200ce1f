package produce

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestRecordsSentTogetherShareOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 3
		f.delay = time.Millisecond
		f.injectFault = func(_ context.Context, n int) injectedProduceResult {
			if n%3 == 0 {
				return injectedProduceResult{err: errBrokenLink, writeDespiteFailure: n%2 == 0}
			}
			return injectedProduceResult{}
		}
		p := startProducer(t, Config{BatchBytes: 400}, f)
		var l resultRecorder
		for group := range 60 {
			recs := make([]Record, 1+group%5)
			for i := range recs {
				recs[i] = *newRecord(fmt.Sprintf("%d.%d %s", group, i, strings.Repeat("x", group)))
				if i%2 == 1 {
					recs[i].Key = fmt.Append(nil, "key ", group) // the key determines the partition of the whole group
				}
			}
			require.NoError(t, p.SendTogether(t.Context(), recs, l.callbackForAll(recs)))
			p.Send(t.Context(), newRecord("alone"), l.callbackFor("alone"))
		}
		require.NoError(t, p.Flush(t.Context()))
		for _, c := range l.results() {
			require.NoError(t, c.err)
		}
		whole := 0
		for _, b := range f.writtenBatches() {
			for i, v := range b {
				var group, n int
				if _, err := fmt.Sscanf(v, "%d.%d", &group, &n); err != nil || n > 0 {
					continue
				}
				whole++
				for n := range 1 + group%5 {
					require.True(t, strings.HasPrefix(b[i+n], fmt.Sprintf("%d.%d ", group, n)), "%v", b)
				}
			}
		}
		require.Equal(t, 60, whole)
	})
}

func TestSendTogetherRejectsRecordsThatCannotShareBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions, f.maxBatchBytes = 8, 2000
		p := startProducer(t, Config{}, f)
		done := ReceiverFunc(func(RecordMetadata, error) { t.Error("unexpected callback") })
		keyed := func(key string) Record { return Record{Topic: "t", Key: []byte(key)} }
		large := &Record{Topic: "t", Value: make([]byte, 1000)}
		late := Record{Topic: "t", Timestamp: time.Now().Add(2 * time.Hour).UnixMilli()}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for _, tt := range []struct {
			name string
			ctx  context.Context
			recs []Record
			want string
		}{
			{"nothing", t.Context(), nil, "no records"},
			{"two topics", t.Context(), []Record{{Topic: "t"}, {Topic: "u"}}, "topics t and u"},
			{"two partitions", t.Context(), []Record{{Topic: "t"}, keyed("a"), keyed("b"), keyed("c"), keyed("d")}, "the same key"},
			{"too much for a batch", t.Context(), []Record{*large, *large}, "MaxBatchBytes"},
			{"a record that the leader would reject", t.Context(), []Record{keyed("a"), late}, partition.InvalidTimestamp.Error()},
			{"canceled context", ended, []Record{keyed("a")}, context.Canceled.Error()},
		} {
			require.ErrorContains(t, p.SendTogether(tt.ctx, tt.recs, done), tt.want, tt.name)
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Empty(t, f.writtenBatches())
	})
}
