package jobtable

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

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

	targetField   = 1
	statusesField = 2
	tokensField   = 3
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
	c.Summary.write(w)
	w.ID(c.Commands.Topic)
	w.Int64(int64(c.Commands.Next))
	w.Int32(int32(c.Commands.Epoch))
	w.Int64(c.Commands.Last)
	w.Int64(int64(c.RoundStart))
	var deltas []byte
	var previous log.Offset
	for _, offset := range c.Upcoming {
		deltas, previous = binary.AppendUvarint(deltas, uint64(offset-previous)), offset
	}
	w.Blob(deltas)
	w.Count(len(c.Results))
	for _, r := range c.Results {
		w.Int64(r.Token)
		w.Uint8(uint8(r.Outcome))
		w.String(r.Error)
	}
	if t := c.Target; t != (Target{}) {
		w.Field(targetField, func(w *wire.Writer) {
			w.String(t.Name)
			w.ID(t.ID)
			w.Int64(int64(t.Since))
		})
	}
	if c.Previous != 0 || len(c.Statuses) > 0 {
		w.Field(statusesField, func(w *wire.Writer) {
			w.Int64(int64(c.Previous))
			w.Count(len(c.Statuses))
			for _, s := range c.Statuses {
				s.write(w)
			}
		})
	}
	if slices.ContainsFunc(c.Statuses, func(s KeyStatus) bool { return s.Token != 0 }) {
		w.Field(tokensField, func(w *wire.Writer) {
			for _, s := range c.Statuses {
				w.Int64(int64(s.Token))
			}
		})
	}
	return w.Bytes()
}

// DecodeCheckpoint parses a checkpoint.
func DecodeCheckpoint(b []byte) (Checkpoint, error) {
	r := wire.NewReader(b)
	if r.Uint8() != checkpointTag {
		return Checkpoint{}, errors.New("the checkpoint has an unknown format")
	}
	c := Checkpoint{
		Summary:    readSummary(r),
		Commands:   Cursor{Topic: r.ID(), Next: log.Offset(r.Int64()), Epoch: log.Epoch(r.Int32()), Last: r.Int64()},
		RoundStart: log.Offset(r.Int64()),
	}
	var offset log.Offset
	for deltas := r.Blob(MaxUpcoming * binary.MaxVarintLen64); len(deltas) > 0; {
		delta, n := binary.Uvarint(deltas)
		if n <= 0 {
			return c, errors.New("the checkpoint has a malformed offset")
		}
		offset += log.Offset(delta)
		c.Upcoming, deltas = append(c.Upcoming, offset), deltas[n:]
	}
	for range r.Count(math.MaxInt32, 10) {
		c.Results = append(c.Results, Result{Token: r.Int64(), Outcome: Outcome(r.Uint8()), Error: r.String(maxErrorBytes)})
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case targetField:
			c.Target = Target{Name: r.String(maxNameBytes), ID: r.ID(), Since: log.Offset(r.Int64())}
		case statusesField:
			c.Previous = log.Offset(r.Int64())
			c.Statuses = wire.List(r, math.MaxInt32, len(Key{})+1, func() KeyStatus { return readKeyStatus(r) })
		case tokensField:
			for i := range c.Statuses {
				c.Statuses[i].Token = uint64(r.Int64())
			}
		}
	})
	return c, err
}

// Metadata returns s as text, because Kafka requires that of commit metadata.
func (s Summary) Metadata() string {
	w := wire.NewWriter(nil)
	s.write(w)
	return summaryPrefix + base64.RawStdEncoding.EncodeToString(w.Bytes())
}

// ParseMetadata is the inverse of [Summary.Metadata].
func ParseMetadata(metadata string) (Summary, bool) {
	text, ok := strings.CutPrefix(metadata, summaryPrefix)
	b, err := base64.RawStdEncoding.DecodeString(text)
	r := wire.NewReader(b)
	if s := readSummary(r); ok && err == nil && r.Rest(nil) == nil {
		return s, true
	}
	return Summary{}, false
}

func (s Summary) write(w *wire.Writer) {
	for _, n := range []int64{s.Time, s.IDs, s.Pending, s.Failed, s.FirstDue} {
		w.Int64(n)
	}
	w.String(s.Paused)
}

func readSummary(r *wire.Reader) Summary {
	return Summary{Time: r.Int64(), IDs: r.Int64(), Pending: r.Int64(), Failed: r.Int64(), FirstDue: r.Int64(), Paused: r.String(maxErrorBytes)}
}

func truncateError(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "")
}
