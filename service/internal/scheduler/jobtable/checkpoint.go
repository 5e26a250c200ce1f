package jobtable

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"strings"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

const (
	// CheckpointKey is the record key of the checkpoint.
	CheckpointKey = "checkpoint"
	// MaxUpcoming is the number of jobs that a checkpoint locates.
	MaxUpcoming = 256

	checkpointTag = 'C'
	summaryPrefix = "jobs1:"
	maxNameBytes  = 249
)

// An Outcome is the effect of a command.
type Outcome uint8

// The outcomes. A command whose outcome is not Done or Queued has changed nothing.
const (
	Done    Outcome = iota + 1
	Queued          // the job is immediate, and a later round will deliver it
	Repeat          // the ID is in use
	TooLate         // the job has been delivered
	Unknown         // no job has the ID
	Full            // there is no space for another ID; see Result.Error
	Refused         // see Result.Error
)

// A Result is the response to a command that has a token.
type Result struct {
	Token   int64
	Outcome Outcome
	Error   string
}

// A Summary describes a whole table. It is also the metadata of the owner's commits.
type Summary struct {
	Time     int64 // of the round
	IDs      int64 // pending and remembered
	Pending  int64
	Failed   int64 // pending jobs that the topic has rejected
	FirstDue int64
	Paused   string // why no job is being delivered
}

// A Cursor is a position in the command topic.
type Cursor struct {
	Topic [16]byte // the topic ID that Next and Epoch refer to
	Next  log.Offset
	Epoch log.Epoch // no applied command has a later leader epoch
	Last  int64     // the fingerprint of the last applied command; 0 if there is none
}

// A Target identifies the topic that gets the jobs.
type Target struct {
	Name  string
	ID    [16]byte
	Since log.Offset // entries below this offset of the table were delivered to a deleted topic of that name
}

// Follow returns the target once the topic has the given identity. end is the end of the table.
func (t Target) Follow(name string, id [16]byte, end log.Offset) Target {
	if t.Name == name && t.ID != id { // a topic that a restore has renamed keeps its records
		t.Since = end
	}
	t.Name, t.ID = name, id
	return t
}

// A Checkpoint is the last record that a round writes to the table. With it, the table does not depend
// on the group's commit, which can expire or be reset.
type Checkpoint struct {
	Summary
	Commands Cursor
	// Each of the MaxUpcoming jobs that are due first is either at an offset in Upcoming, which is sorted,
	// or between RoundStart and the checkpoint.
	RoundStart log.Offset
	Upcoming   []log.Offset
	Results    []Result
	Target     Target // zero if the writer was of an earlier release

	// Statuses has the jobs with a claim that have ended in the round, in order, and then the status of each
	// queried ID at the end of the round. The entries do not show an end that a new job has followed at once.
	Statuses []KeyStatus
	// Previous is the RoundStart of the previous checkpoint, so that a reader notices if it has missed one. It is 0
	// if the writer was of release 0.9.0.
	Previous log.Offset
}

// Encode returns the stored form of c.
func (c Checkpoint) Encode() []byte {
	w := wire.NewWriter(nil)
	w.Uint8(checkpointTag)
	w.Write(c, layOutCheckpoint)
	return w.Bytes()
}

// DecodeCheckpoint parses a checkpoint.
func DecodeCheckpoint(b []byte) (Checkpoint, error) {
	r := wire.NewReader(b)
	if r.Uint8() != checkpointTag {
		return Checkpoint{}, errors.New("the checkpoint has an unknown format")
	}
	c := r.Read(layOutCheckpoint)
	return c, r.Finish()
}

func layOutCheckpoint(m *Checkpoint, c *wire.Codec) {
	layOutSummary(&m.Summary, c)
	c.ID(&m.Commands.Topic)
	c.Int64(&m.Commands.Next)
	c.Int32(&m.Commands.Epoch)
	c.Int64(&m.Commands.Last)
	c.Int64(&m.RoundStart)
	layOutUpcoming(&m.Upcoming, c)
	for r := range c.List(&m.Results, wire.NoLimit, 10) {
		c.Int64(&r.Token)
		c.Uint8(&r.Outcome)
		c.String(&r.Error, maxErrorBytes)
	}
	c.Field(1, func() {
		c.String(&m.Target.Name, maxNameBytes)
		c.ID(&m.Target.ID)
		c.Int64(&m.Target.Since)
	})
	c.Field(2, func() {
		c.Int64(&m.Previous)
		for s := range c.List(&m.Statuses, wire.NoLimit, len(Key{})+1) {
			c.ID(&s.Key)
			c.Uint8(&s.Status)
		}
	})
	for s := range c.Column(3, m.Statuses, func(s *KeyStatus) bool { return s.Token != 0 }) {
		c.Int64(&s.Token)
	}
}

// layOutUpcoming codes ascending offsets as a blob with their differences.
func layOutUpcoming(offsets *[]log.Offset, c *wire.Codec) {
	var deltas []byte
	var previous log.Offset
	for _, offset := range *offsets {
		deltas, previous = binary.AppendUvarint(deltas, uint64(offset-previous)), offset
	}
	c.Blob(&deltas, MaxUpcoming*binary.MaxVarintLen64)
	for c.Decoding() && len(deltas) > 0 {
		delta, n := binary.Uvarint(deltas)
		if n <= 0 {
			c.Fail(errors.New("the checkpoint has a malformed offset"))
			return
		}
		previous += log.Offset(delta)
		*offsets, deltas = append(*offsets, previous), deltas[n:]
	}
}

// Metadata returns s as text, because Kafka requires that of commit metadata.
func (s Summary) Metadata() string {
	w := wire.NewWriter(nil)
	w.Write(s, layOutSummary)
	return summaryPrefix + base64.RawStdEncoding.EncodeToString(w.Bytes())
}

// ParseMetadata is the inverse of [Summary.Metadata].
func ParseMetadata(metadata string) (Summary, bool) {
	text, ok := strings.CutPrefix(metadata, summaryPrefix)
	b, err := base64.RawStdEncoding.DecodeString(text)
	r := wire.NewReader(b)
	if s := r.Read(layOutSummary); ok && err == nil && r.Finish() == nil {
		return s, true
	}
	return Summary{}, false
}

func layOutSummary(s *Summary, c *wire.Codec) {
	c.Int64(&s.Time)
	c.Int64(&s.IDs)
	c.Int64(&s.Pending)
	c.Int64(&s.Failed)
	c.Int64(&s.FirstDue)
	c.String(&s.Paused, maxErrorBytes)
}

func truncateError(text string) string {
	return textfmt.Truncate(text, maxErrorBytes)
}
