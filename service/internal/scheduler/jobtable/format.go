package jobtable

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
)

const (
	// MaxIDBytes limits the ID of a job.
	MaxIDBytes = 1024
	// MaxTime, the end of the year 9999, limits due times and windows.
	MaxTime = 253402300799999
	// MaxGrowthBytes bounds how much larger a job is as a batch in the table than as a command.
	MaxGrowthBytes = 1024

	maxErrorBytes = 400
)

// A Key is the hash of an ID, and the record key of its entry. The hash is cryptographic, because the
// users of an application may choose IDs.
type Key [16]byte

// KeyOf returns the key of an ID.
func KeyOf(id string) Key {
	sum := sha256.Sum256([]byte(id))
	return Key(sum[:])
}

// IsEntry reports whether a record key of the table is a [Key].
func IsEntry(key []byte) bool { return len(key) == len(Key{}) }

// A Payload is the content of the record that a job delivers.
type Payload struct {
	Key, Value []byte
	Headers    []log.Header
}

// An Op is the kind of a command.
type Op uint8

// The kinds of commands. The package comment has their effects.
const (
	Send Op = iota + 1
	Replace
	Cancel
	Reschedule
)

// A Command is the value of a record in the command topic.
type Command struct {
	Op    Op
	Token int64 // identifies the Result; 0 if nobody waits for one
	ID    string
	Due   int64 // 0 if the job has no due time
	// Immediate means that the job was due when it was sent, whatever the owner's clock shows.
	Immediate bool
	Window    int64 // how long the ID is remembered after the delivery or cancellation
	Payload   Payload

	// Probe asks whether there is space for a job with this ID, and changes nothing. Such a command cancels
	// an ID that does not exist, so an owner that does not know the field responds with Unknown.
	Probe string
	// Discarded is the ID of a job that a group has discarded, and that was delivered no later than Due. Like a
	// probe, such a command cancels an ID that does not exist.
	Discarded string
	// Forget repeats Discarded if no other group reads the topic, and then frees the ID. Release 0.5.0 knows only
	// this field, and sets it without that check.
	Forget string

	// Query asks for the status of the job with this ID, which the round's checkpoint then lists. End reports the
	// end of a job with a [Claim], unless it is zero. Both are sent like a probe.
	Query string
	End   End
	// Identify makes the status of a Query have the job's token, for which the owner reads the job's entry.
	Identify bool
	// IfFree makes Replace give way to a job that is pending or unfinished. A job sends its successor in this way,
	// because an owner of release 0.9.0 would drop a Send.
	IfFree bool
	// Follows marks a Replace as the successor of the job that was delivered at this time, unless it is 0. It then
	// replaces only the successor of that job or of an earlier one. Release 0.10.0 ignores it.
	Follows int64
	// PostedAt is the time of the Send, if that returns once the command is stored, and otherwise 0. It decides whether
	// the job is a repeat, however late the owner gets to it. Release 0.10.0 ignores it.
	PostedAt int64
}

// Encode returns the stored form of c.
func (c Command) Encode() []byte {
	w := wire.NewWriter(make([]byte, 0, 64+len(c.ID)+c.Payload.size()))
	layOutCommand(&c, w.Codec())
	return w.Bytes()
}

func layOutCommand(m *Command, c *wire.Codec) {
	c.Uint8(&m.Op)
	c.Int64(&m.Token)
	c.String(&m.ID, MaxIDBytes)
	c.Int64(&m.Due)
	c.Bool(&m.Immediate)
	c.Int64(&m.Window)
	layOutPayload(&m.Payload, c)
	c.OptionalString(1, &m.Probe, MaxIDBytes)
	c.OptionalString(2, &m.Forget, MaxIDBytes)
	c.OptionalString(3, &m.Discarded, MaxIDBytes)
	c.OptionalString(4, &m.Query, MaxIDBytes)
	c.FieldIf(5, m.End != End{}, func() {
		c.ID(&m.End.Key)
		c.Uint8(&m.End.Status)
		c.Int64(&m.End.Token)
	})
	c.Flag(6, &m.IfFree)
	c.OptionalInt64(7, &m.Follows)
	c.Flag(8, &m.Identify)
	c.OptionalInt64(9, &m.PostedAt)
}

// DecodeCommand parses and validates a command.
func DecodeCommand(b []byte) (Command, error) {
	r := wire.NewReader(b)
	c := r.Read(layOutCommand)
	err := r.Finish()
	switch {
	case err != nil:
		return c, err
	case c.Op < Send || c.Op > Reschedule:
		return c, fmt.Errorf("unknown operation %d", c.Op)
	case c.ID == "":
		return c, errors.New("the ID is empty")
	case !isTime(c.Due) || !isTime(c.Window) || !isTime(c.PostedAt):
		return c, errTimeRange
	case !c.End.Status.IsFinal():
		return c, fmt.Errorf("a job cannot end with status %d", c.End.Status)
	}
	return c, nil
}

// A State is the stage that a job has reached. It is the first byte of an entry.
type State uint8

// The states of a job.
const (
	Pending State = topics.PendingJobTag + iota
	Delivered
	Canceled
)

// A Head is the beginning of an entry, which suffices for the index.
type Head struct {
	State    State
	At       int64 // when a pending job is due, or when any other ID is forgotten
	Sequence int64 // orders the jobs with equal due times
	Window   int64
	Failures int32 // of the delivery

	Discarded bool // a group has discarded the delivered job; it only makes a repeat worth a warning

	// Status is unknown unless the job was delivered with a Claim. StatusQueued keeps the ID in use beyond At. To
	// release 0.9.0, which ignores it, such a job is an ordinary delivered one.
	Status Status
}

// An Entry is the value of a [Key] in the table. Unless it is pending, it has only a head and a claim.
type Entry struct {
	Head
	ID      string
	Error   string // of the latest failure
	Payload Payload
	Claim   Claim // zero if Status is unknown
	Follows int64 // of the command that has scheduled the job

	CanceledToken uint64 // that of the claim of a job that was canceled before its delivery
}

// Encode returns the stored form of e.
func (e Entry) Encode() []byte {
	w := wire.NewWriter(make([]byte, 0, 48+len(e.ID)+e.Payload.size()))
	layOutEntry(&e, w.Codec())
	return w.Bytes()
}

func layOutEntry(e *Entry, c *wire.Codec) {
	c.Uint8(&e.State)
	c.Int64(&e.At)
	c.Int64(&e.Sequence)
	c.Int64(&e.Window)
	c.Int32(&e.Failures)
	c.String(&e.ID, MaxIDBytes)
	c.String(&e.Error, maxErrorBytes)
	layOutPayload(&e.Payload, c)
	c.Flag(1, &e.Discarded)
	c.FieldIf(2, e.Status != StatusUnknown, func() {
		c.Uint8(&e.Status)
		c.Int64(&e.Claim.Token)
		c.String(&e.Claim.Group, maxNameBytes)
	})
	c.OptionalInt64(3, &e.Follows)
	c.OptionalInt64(4, &e.CanceledToken)
}

// DecodeEntry parses and validates an entry.
func DecodeEntry(b []byte) (Entry, error) {
	r := wire.NewReader(b)
	e := r.Read(layOutEntry)
	err := r.Finish()
	switch {
	case err != nil:
		return e, err
	case e.State < Pending || e.State > Canceled:
		return e, fmt.Errorf("unknown state %d", e.State)
	case e.Claim != Claim{} && e.Status == StatusUnknown, e.Status != StatusUnknown && e.State != Delivered:
		return e, fmt.Errorf("state %d cannot have a claim with status %d", e.State, e.Status)
	case !isTime(e.At) || !isTime(e.Window) || e.Failures < 0:
		return e, errTimeRange
	}
	return e, nil
}

var errTimeRange = errors.New("a time or count is out of range")

func isTime(t int64) bool { return 0 <= t && t <= MaxTime }

func (p Payload) size() int {
	n := len(p.Key) + len(p.Value)
	for _, h := range p.Headers {
		n += len(h.Key) + len(h.Value) + 3
	}
	return n
}

func layOutPayload(p *Payload, c *wire.Codec) {
	c.Blob(&p.Key, wire.NoLimit)
	c.Blob(&p.Value, wire.NoLimit)
	for h := range c.List(&p.Headers, log.MaxHeaders, 2) {
		c.String(&h.Key, wire.NoLimit)
		c.Blob(&h.Value, wire.NoLimit)
	}
}
