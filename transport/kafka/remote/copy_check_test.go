package remote

import (
	"errors"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestCheckTargetRefusesWhatWouldLoseRecords(t *testing.T) {
	const day = 24 * time.Hour
	type config = samsa.TopicConfig
	now := time.UnixMilli(1_700_000_000_000)
	aged := func(age time.Duration) log.Record {
		return log.Record{Timestamp: now.Add(-age).UnixMilli(), Key: []byte("k"), Value: make([]byte, 300)}
	}
	fresh, tombstone, keyless := aged(0), aged(0), aged(0)
	tombstone.Value, keyless.Key = nil, nil
	compact := config{Compact: true}
	for name, tt := range map[string]struct {
		source, target config
		samsa          bool
		rec            log.Record
		want           string
	}{
		"same settings":                    {rec: fresh},
		"shorter retention":                {source: config{Retention: 30 * day}, rec: fresh},
		"limited retention":                {source: config{Retention: -1}, rec: aged(8 * day), want: "raise the target's Retention"},
		"old record":                       {rec: aged(8 * day), want: "the oldest record is 192h0m0s old"},
		"record about to expire":           {rec: aged(7*day - time.Minute), want: "raise the target's Retention"},
		"record with time to spare":        {rec: aged(6 * day)},
		"old record, Samsa":                {samsa: true, rec: aged(8 * day)},
		"old record, compacted":            {source: compact, target: compact, rec: aged(8 * day)},
		"no timestamp":                     {rec: log.Record{Timestamp: -1}},
		"timestamp zero":                   {rec: log.Record{}, want: "the oldest record"},
		"size limit":                       {target: config{RetentionBytes: 100}, rec: fresh, want: "raise its RetentionBytes"},
		"only the target is compacted":     {target: compact, rec: fresh, want: "without Compact"},
		"only the source is compacted":     {source: compact, rec: fresh, want: "set its Retention to -1"},
		"compacted into unlimited":         {source: compact, target: config{Retention: -1}, rec: fresh},
		"compacted into one that deletes":  {source: compact, target: config{Compact: true, CompactAndDelete: true}, rec: fresh, want: "Retention to -1"},
		"keyless record, compacted":        {source: compact, target: compact, rec: keyless, want: "DeleteBefore"},
		"shorter compaction lag":           {source: config{Compact: true, MinCompactionLag: day}, target: compact, rec: fresh, want: "MinCompactionLag to 24h"},
		"shorter tombstone retention":      {source: config{Compact: true, TombstoneRetention: -1}, target: compact, rec: tombstone, want: "TombstoneRetention to -1"},
		"the same, without tombstones":     {source: config{Compact: true, TombstoneRetention: -1}, target: compact, rec: fresh},
		"record too large":                 {target: config{MaxBatchBytes: 370}, rec: fresh, want: "raise it to 371"},
		"record just fits":                 {target: config{MaxBatchBytes: 371}, rec: fresh},
		"record larger than a segment":     {target: config{SegmentBytes: 370}, rec: fresh, want: "segment.bytes"},
		"LogAppendTime":                    {target: config{LogAppendTime: true}, rec: fresh, want: "CreateTime"},
		"timestamp too old to write":       {target: config{MaxTimestampAge: time.Hour}, rec: aged(time.Hour), want: "MaxTimestampAge"},
		"timestamp too far ahead":          {rec: aged(-2 * time.Hour), want: "MaxTimestampAhead"},
		"the same, without a limit":        {target: config{MaxTimestampAhead: -1}, rec: aged(-2 * time.Hour)},
		"other key hash":                   {source: config{Partitions: 2, KeyHash: samsa.XXHash64}, target: config{KeyHash: samsa.Murmur2}, rec: fresh, want: "list the topic in Kafka.XXHash64"},
		"other key hash, Samsa":            {source: config{Partitions: 2, KeyHash: samsa.XXHash64}, target: config{KeyHash: samsa.Murmur2}, samsa: true, rec: fresh, want: "source's KeyHash"},
		"other key hash, without keys":     {source: config{Partitions: 2, KeyHash: samsa.XXHash64}, target: config{KeyHash: samsa.Murmur2}, rec: keyless},
		"other key hash, single partition": {target: config{KeyHash: samsa.Murmur2}, rec: fresh},
	} {
		t.Run(name, func(t *testing.T) {
			var one, all recordSummary
			one.add(&tt.rec)
			all.merge(one)
			all.merge(recordSummary{}) // an empty partition
			problems := checkTarget(tt.source.WithDefaults(1, false), tt.target.WithDefaults(1, false), !tt.samsa, all, now)
			if tt.want == "" {
				require.Empty(t, problems)
				return
			}
			require.Len(t, problems, 1)
			require.ErrorContains(t, errors.Join(problems...), tt.want)
		})
	}
}
