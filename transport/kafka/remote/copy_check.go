package remote

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/notbefore"
)

// forever stands for a retention without a limit.
const forever = time.Duration(math.MaxInt64)

var errConfigUnreadable = errors.New("its configuration cannot be checked; grant the client DescribeConfigs for it in Kafka")

// A recordSummary holds the properties of a set of records that decide whether a topic can store
// them.
type recordSummary struct {
	records, keyless, tombstones int64
	partitionBytes               int64     // upper bound on the size of the largest partition
	largestBatch                 int       // size of the largest record in a batch of its own
	oldest, newest               time.Time // zero if no record has a timestamp

	lastDue      time.Time     // the latest due time of a scheduled record that is not due yet; zero if there is none
	longestDelay time.Duration // the longest time from the timestamp of such a record to its due time
}

// add includes a record, which must be from the same partition as the previous ones.
func (s *recordSummary) add(rec *log.Record) {
	s.records++
	if rec.Key == nil {
		s.keyless++
	}
	if rec.Value == nil {
		s.tombstones++
	}
	size := log.RecordSize(rec.Key, rec.Value, rec.Headers)
	s.partitionBytes += int64(size)
	if log.BatchOverhead+size > s.largestBatch { // size is an upper bound, so measure the record
		var b log.Builder
		b.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		s.largestBatch = max(s.largestBatch, b.Size())
	}
	if rec.Timestamp >= 0 { // Kafka ignores negative timestamps
		s.includeTime(time.UnixMilli(rec.Timestamp))
	}
	if due, _ := notbefore.Parse(rec.Headers); !due.IsZero() && time.Until(due) > 0 {
		var delay time.Duration
		if rec.Timestamp >= 0 {
			delay = due.Sub(time.UnixMilli(rec.Timestamp))
		}
		s.includeSchedule(due, delay)
	}
}

// merge includes the records of another partition.
func (s *recordSummary) merge(other recordSummary) {
	s.records += other.records
	s.keyless += other.keyless
	s.includeSchedule(other.lastDue, other.longestDelay)
	s.tombstones += other.tombstones
	s.partitionBytes, s.largestBatch = max(s.partitionBytes, other.partitionBytes), max(s.largestBatch, other.largestBatch)
	if !other.oldest.IsZero() {
		s.includeTime(other.oldest)
		s.includeTime(other.newest)
	}
}

func (s *recordSummary) includeSchedule(due time.Time, delay time.Duration) {
	if s.longestDelay = max(s.longestDelay, delay); due.After(s.lastDue) {
		s.lastDue = due
	}
}

func (s *recordSummary) includeTime(t time.Time) {
	if s.oldest.IsZero() || t.Before(s.oldest) {
		s.oldest = t
	}
	if t.After(s.newest) {
		s.newest = t
	}
}

// checkTarget returns every reason why the target topic would reject, change or lose records of the
// source topic.
func checkTarget(source, target partition.TopicConfig, isKafka bool, s recordSummary, now time.Time) (problems []error) {
	if s.records == 0 {
		return nil
	}
	if !configsAreKnown(source) || !configsAreKnown(target) {
		return []error{errConfigUnreadable}
	}
	refuse := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }

	keeps := retentionOf(target)
	if !deletesRecords(source) && keeps != forever {
		refuse("the target would delete after %v the keys that the compacted source keeps; set its Retention to -1", keeps)
	}
	if age := now.Sub(s.oldest); isKafka && keeps != forever && !s.oldest.IsZero() && age > withMargin(keeps) {
		problems = append(problems, tooOldError{age, keeps})
	}
	if deletesRecords(target) && target.RetentionBytes >= 0 && target.RetentionBytes < s.partitionBytes {
		refuse("a partition needs up to %d bytes, and the target keeps %d; raise its RetentionBytes, or set it to -1", s.partitionBytes, target.RetentionBytes)
	}
	if !s.lastDue.IsZero() {
		needed := s.lastDue.Sub(now)
		if isKafka {
			needed = max(needed, s.longestDelay)
		}
		if keeps < needed {
			refuse("%w: the target deletes records after %v, before a scheduled one is due; raise its Retention to %v, or set it to -1",
				samsa.ErrInvalidTimestamp, keeps, needed.Truncate(time.Hour)+time.Hour)
		}
		if deletesRecords(target) && target.RetentionBytes > 0 && !target.HasDefaultSize() { // as in a producer
			refuse("%w: the target's RetentionBytes could delete a scheduled record before it is due; set that to -1", samsa.ErrInvalidTimestamp)
		}
	}

	switch {
	case !target.Compact:
	case !source.Compact:
		refuse("the target would keep only the newest record of each key, unlike the source; create it again without Compact")
	default:
		if s.keyless > 0 {
			refuse("%w: %d records are from before the source was compacted; delete them with DeleteBefore, or create the target without Compact",
				samsa.ErrMissingKey, s.keyless)
		}
		if want := source.MinCompactionLag.Truncate(time.Millisecond); max(target.MinCompactionLag, 0) < want {
			refuse("the target would compact records sooner than the source; set its MinCompactionLag to %v", want)
		}
		if want := tombstoneRetentionOf(source); s.tombstones > 0 && tombstoneRetentionOf(target) < want {
			refuse("the target would delete tombstones sooner than the source; set its TombstoneRetention to %s", formatLimit(want))
		}
	}

	if s.largestBatch > target.MaxBatchBytes {
		refuse("%w: the target's MaxBatchBytes is %d; raise it to %d", samsa.ErrTooLarge, target.MaxBatchBytes, s.largestBatch)
	}
	if isKafka && target.SegmentBytes > 0 && int64(s.largestBatch) > target.SegmentBytes {
		refuse("%w: Kafka accepts no batch above the target's segment.bytes of %d; raise it to %d", samsa.ErrTooLarge, target.SegmentBytes, s.largestBatch)
	}
	if target.LogAppendTime {
		refuse("the target would replace the records' timestamps; set its message.timestamp.type to CreateTime until the copy is complete")
	}
	if limit := target.MaxTimestampAge; limit > 0 && !s.oldest.IsZero() && now.Sub(s.oldest) > withMargin(limit) {
		refuse("the target rejects timestamps older than %v; set its MaxTimestampAge to -1 until the copy is complete", limit)
	}
	if limit := cmp.Or(target.MaxTimestampAhead, partition.MaxAhead); limit > 0 && s.newest.Sub(now) > limit {
		refuse("the target rejects timestamps more than %v ahead; set its MaxTimestampAhead to -1 until the copy is complete", limit)
	}
	// With one partition, or without keys, the hash has placed no record.
	if source.KeyHash != target.KeyHash && source.Partitions > 1 && s.keyless < s.records {
		refuse("keys would change partitions, because the source hashes them with %v and the target with %v; %s",
			source.KeyHash, target.KeyHash, keyHashRemedy(source.KeyHash, isKafka))
	}
	return problems
}

// A tooOldError reports a record that Kafka would delete. It matches [samsa.ErrInvalidTimestamp].
type tooOldError struct{ age, retention time.Duration }

func (e tooOldError) Error() string {
	return fmt.Sprintf("the oldest record is %v old, and Kafka deletes records %v after their timestamp; raise the target's Retention, or set it to -1",
		e.age.Round(time.Second), e.retention)
}

func (tooOldError) Unwrap() error { return samsa.ErrInvalidTimestamp }

// withMargin reduces an age limit, so that records do not reach it during the copy or just after.
func withMargin(limit time.Duration) time.Duration { return limit - min(limit/10, time.Hour) }

func keyHashRemedy(want partition.KeyHash, isKafka bool) string {
	switch {
	case !isKafka:
		return "create the target again with the source's KeyHash"
	case want == partition.XXHash64:
		return "list the topic in Kafka.XXHash64, here and in the application"
	}
	return "remove the topic from Kafka.XXHash64, here and in the application"
}

// deletesRecords reports whether Retention and RetentionBytes apply to a topic.
func deletesRecords(c partition.TopicConfig) bool { return !c.Compact || c.CompactAndDelete }

// retentionOf returns the age at which a topic deletes records.
func retentionOf(c partition.TopicConfig) time.Duration {
	if c.Retention < 0 || !deletesRecords(c) {
		return forever
	}
	return c.Retention.Truncate(time.Millisecond) // Kafka's precision
}

// tombstoneRetentionOf returns how long a compacted topic keeps tombstones. Samsa and Kafka have
// the same default.
func tombstoneRetentionOf(c partition.TopicConfig) time.Duration {
	if c.TombstoneRetention < 0 {
		return forever
	}
	return cmp.Or(c.TombstoneRetention, 24*time.Hour).Truncate(time.Millisecond)
}

// formatLimit formats a duration as the value of a TopicConfig field.
func formatLimit(d time.Duration) string {
	if d == forever {
		return "-1"
	}
	return d.String()
}
