package testhook

import (
	"context"
	"time"
)

// An Observer follows the client of one instance of a service that a test has deployed, and may delay or crash it. Its
// methods must be called without locks, except for Lag.
type Observer interface {
	// Crashed returns a context that ends when the instance crashes.
	Crashed() context.Context

	// BeginCall precedes the application's work on records, and end follows it. If ok is false, the instance has crashed,
	// and the application must not get the records. If end returns true, a handler must discard the result, and repeat the call.
	BeginCall(Call) (end func(error) (repeat bool), ok bool)

	// BeginWrite precedes each attempt of a write, and end follows it. Unless f is nil, the caller must apply it, and
	// must not retry. A fault with Stored applies only if the write takes effect.
	BeginWrite(Write) (f *Fault, end func(stored bool))

	// Lag returns how long a group's consumer must hold back the records of a topic that it has just fetched.
	Lag(group, topic string) time.Duration
}

// A Call is a call of a handler, an iteration of a consumer's loop, or the time between two calls of Poll.
type Call struct {
	Group          string // empty without a group
	Handler        bool   // package handle makes the call
	Static         bool   // the member has an instance ID
	CommitInterval time.Duration
	Records        []Record
	Commit         func() // commits now what the next automatic commit would; nil if there is none
}

// A Write is a batch of records outside a transaction, a commit that the application has requested, or the commit of a
// transaction.
type Write struct {
	Target
	Records   []Record // of a batch, or only the partitions and offsets of a Kafka client's commit
	Kafka     bool     // a Kafka client makes it, so it may be any batch or commit
	LeaderAck bool     // that client has acks=1
}

// A Record describes a record. Its slices are valid only during the call that receives it.
type Record struct {
	Partition
	Offset     int64
	Key, Value []byte
	Source     string // for a copy in the inbox of a process, the topic of its original
}
