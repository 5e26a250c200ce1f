package kafkaclients

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// A client is one library under test.
type client struct {
	name string
	// missing returns why the library is not on this machine. Nil: it is part of the test.
	missing  func() string
	optional bool // skipped in CI too if it is missing
	// codecs are those that the library can write.
	codecs []string
	// produce sends the records of numbers from up to, but not including, to, and waits for the answers.
	produce func(t *testing.T, addr, topic, codec string, from, to int)
	// produceAll sends equal parts of the first records with each codec, in one process. Nil: call produce for each.
	produceAll func(t *testing.T, addr, topic string, codecs []string, records int)
	// consume reads as a member of a group, which commits, until ctx ends. It begins at the oldest record.
	consume func(ctx context.Context, t *testing.T, addr, topic, group string, got func(record))
	// offsetAt returns the first offset of partition 0 with that time or a later one.
	offsetAt func(t *testing.T, addr, topic string, at time.Time) int64
}

var all = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// A record is what a client has read. A nil key or value is null.
type record struct {
	Partition int
	Offset    int64
	Key       *string
	Value     *string
	Headers   [][2]string
}

// numbered returns the record of a number. Some have no key, and some are tombstones.
func numbered(n int) record {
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

// content returns nil for null.
func content(s *string) []byte {
	if s == nil {
		return nil
	}
	return []byte(*s)
}

func text(b []byte) *string {
	if b == nil {
		return nil
	}
	s := string(b)
	return &s
}

// part returns the numbers of the records for one of the codecs.
func part(i, codecs, records int) (from, to int) {
	return records * i / codecs, records * (i + 1) / codecs
}

// need skips a test if the client is not on this machine. In CI, it must be there unless it is optional.
func (c client) need(t *testing.T) {
	t.Helper()
	if c.missing == nil {
		return
	}
	if problem := c.missing(); problem != "" && !c.optional && os.Getenv("CI") == "true" {
		t.Fatal(problem)
	} else if problem != "" {
		t.Skip(problem)
	}
}
