package outbox

import (
	"cmp"
	"encoding/binary"
	"errors"
	"log/slog"
	"time"

	"github.com/samsalog/samsa"
)

// A position orders the published rows. A cluster has exactly the rows up to its position, which each
// transaction stores in the receipt topic. A row keeps its position when it is published again, so that
// holds for every backup, in whatever order they are restored.
//
// The record's key is the outbox's instance and "/position". Its value is positionVersion, and both
// fields in 8 bytes each. Release 0.3.0 ignores it.
type position struct {
	batch int64 // numbers the transaction that first published the row
	id    int64 // of the row
}

const (
	positionVersion = 1
	positionBytes   = 17
)

var errBadPosition = errors.New("the latest position is malformed, or from a later release")

func (p position) before(q position) bool {
	return cmp.Or(cmp.Compare(p.batch, q.batch), cmp.Compare(p.id, q.id)) < 0
}

// nextBatch returns a higher batch number. It is at least the time in milliseconds, so that a number is
// not used again after both the database and the cluster have lost it.
func (p position) nextBatch(now time.Time) int64 { return max(p.batch+1, now.UnixMilli()) }

// publishedAfter describes the rows after p in a log message. Loggers omit it if those are all rows.
func (p position) publishedAfter() slog.Attr {
	if p.batch == 0 {
		return slog.Attr{}
	}
	return slog.Time("published_after", time.UnixMilli(p.batch).UTC())
}

func positionKey(instance string) string { return instance + "/position" }

func (p position) record(topic, instance string) samsa.Record {
	value := binary.BigEndian.AppendUint64([]byte{positionVersion}, uint64(p.batch))
	return samsa.Record{Topic: topic, Key: []byte(positionKey(instance)), Value: binary.BigEndian.AppendUint64(value, uint64(p.id))}
}

func decodePosition(b []byte) (position, error) {
	if len(b) != positionBytes || b[0] != positionVersion {
		return position{}, errBadPosition
	}
	return position{int64(binary.BigEndian.Uint64(b[1:])), int64(binary.BigEndian.Uint64(b[9:]))}, nil
}
