package batchformat

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/log"
)

func TestFranzGoReadsLogAppendTime(t *testing.T) {
	const appendTime = 1_800_000_000_000
	for _, e := range encoders {
		sent := log.Batch(e.encode(t, 0, 19, 0, testRecords(0, 20, 0)))
		fetched := kmsg.FetchResponseTopicPartition{HighWatermark: 20, RecordBatches: sent.WithAppendTime(appendTime)}
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &fetched, kgo.DefaultDecompressor(), nil)
		require.NoError(t, got.Err, e.name)
		require.Len(t, got.Records, 20, e.name)
		for _, rec := range got.Records {
			require.EqualValues(t, 1, rec.Attrs.TimestampType(), e.name)
			require.EqualValues(t, appendTime, rec.Timestamp.UnixMilli(), e.name)
		}
	}
}
