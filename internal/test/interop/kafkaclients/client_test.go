package kafkaclients

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// clientLibrary adapts one Kafka client library to the tests.
type clientLibrary struct {
	name string
	// unavailableReason returns the reason why the library is unavailable, or "" if it is
	// available. It is nil for Go libraries, which are compiled into the test.
	unavailableReason func() string
	optional          bool // if the library is missing, skip the test even in CI
	// codecs lists the compression codecs that the library can produce.
	codecs []string
	// produce sends the records numbered from up to but not including to, and waits for their
	// acknowledgments.
	produce func(t *testing.T, addr, topic, codec string, from, to int)
	// produceWithAllCodecs sends the given number of records from a single process, divided evenly
	// among the codecs. If it is nil, the test calls produce once per codec.
	produceWithAllCodecs func(t *testing.T, addr, topic string, codecs []string, records int)
	// consume joins a group and passes each record to onRecord until ctx ends. It starts at the
	// oldest record and commits its offsets.
	consume func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record))
	// offsetAt returns the offset of the first record in partition 0 with a timestamp at or after
	// at.
	offsetAt func(t *testing.T, addr, topic string, at time.Time) int64
	// transact runs the transactions that transactions_test.go describes. It is nil if the library
	// cannot write transactions.
	transact func(t *testing.T, addr string)
}

var allCodecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// record is a record as a client reports it. A nil Key or Value represents null.
type record struct {
	Partition int
	Offset    int64
	Key       *string
	Value     *string
	Headers   [][2]string
}

// numberedRecord returns test record n, whose first header holds n. Some records have no key, and
// some are tombstones.
func numberedRecord(n int) record {
	r := record{Headers: [][2]string{{"n", strconv.Itoa(n)}, {"empty", ""}}}
	if n%7 != 0 {
		key := fmt.Sprint("key ", n)
		r.Key = &key
	}
	if n%11 != 0 || n%7 == 0 {
		value := fmt.Sprint("a value that compresses well, well, well, and has the number ", n)
		r.Value = &value
	}
	return r
}

// nullableBytes converts a nullable string to bytes, preserving nil.
func nullableBytes(s *string) []byte {
	if s == nil {
		return nil
	}
	return []byte(*s)
}

// nullableString is the inverse of nullableBytes.
func nullableString(b []byte) *string {
	if b == nil {
		return nil
	}
	s := string(b)
	return &s
}

// recordRangeForCodec returns the half-open range of record numbers for the i-th codec.
func recordRangeForCodec(i, codecs, records int) (from, to int) {
	return records * i / codecs, records * (i + 1) / codecs
}

// skipIfMissing skips the test if the client is unavailable. In CI it fails the test instead,
// unless the client is optional.
func (c clientLibrary) skipIfMissing(t *testing.T) {
	t.Helper()
	if c.unavailableReason == nil {
		return
	}
	if problem := c.unavailableReason(); problem != "" && !c.optional && os.Getenv("CI") == "true" {
		t.Fatal(problem)
	} else if problem != "" {
		t.Skip(problem)
	}
}
