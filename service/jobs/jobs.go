// Package jobs lists, starts and cancels the unfinished work of a group of handlers, from any process.
// It also pauses and resumes the group. It covers every group of package service/handle, with or without a
// service.App.
//
// A job is a record that the group has read but not finished, a dead letter, or a record that is
// scheduled for one of the group's topics. Records that the group has yet to read are its lag; see
// handle.LagOf.
//
// [List] and [Count] write nothing, and need no running handler. They reflect the group's latest commits
// and heartbeats, so they can be a few seconds behind.
//
// The last error of a job in a wait topic survives restarts, up to 400 bytes. Other errors, and about
// 100 running jobs per member, come from heartbeats, which Apache Kafka does not pass on.
// [Page.Incomplete] says when these are missing.
//
// To list jobs, a client must describe the group, and read its sources and the topics that hold the
// jobs. To run or cancel them, it must also create, read and write "<group>.control-<hash>", which has
// one partition and a Retention of an hour. To free the ID of a canceled job, it needs the grant "schedule",
// and on Apache Kafka must also describe all groups.
package jobs

import (
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// A State says what a job is doing or waiting for.
type State string

// The states, in the order in which [List] returns them.
const (
	Running   State = "running"   // a handler has been called, and has not returned
	Retrying  State = "retrying"  // an attempt has failed, or was postponed with handle.Later
	Waiting   State = "waiting"   // for an earlier job of its key, or for a worker
	Scheduled State = "scheduled" // for its due time
	Dead      State = "dead"      // it is a dead letter
)

// A Job is one unfinished record.
type Job struct {
	Ref    string // identifies the job in RunNow and Cancel, also if its topic is recreated; printable ASCII without spaces
	ID     string // the ID with which it was sent, if any
	State  State
	Record samsa.Record // Partition and Offset are -1 if it has not entered its topic yet

	Attempts int       // failed attempts
	Error    string    // of the last failed attempt, if it is known; may be truncated
	Due      time.Time // of a Scheduled job, or of the next attempt of a Retrying one; may be zero if that has passed
	Started  time.Time // of a Running job's call, by its member's clock
	Died     time.Time // when a Dead job became a dead letter
	Member   string    // the samsa.MemberInfo.ID of its partition's owner, if any

	// Name is how health, the page and the commands call the job, such as "orders/3@743". For a dead letter,
	// it is handle.Letter.ID, and before the job enters its topic, Ref. RunNow and Cancel accept it too.
	Name string
}

// A Query selects jobs. The zero value selects the first 100.
type Query struct {
	State State  // empty for all
	Topic string // empty for all
	ID    string // the jobs' own ID; such a query also searches the group's unread records
	Limit int    // zero means 100, and more than 1,000 means 1,000
	After string // Page.Next of the previous page
}

// A Page is the result of [List].
type Page struct {
	Jobs       []Job
	Next       string   // Query.After for the next page; empty on the last one
	Incomplete []string // the reasons why jobs or their details may be missing; nil if there are none
}

// Counts holds the number of jobs in each state.
type Counts struct {
	Running, Retrying, Waiting, Scheduled, Dead int

	MoreDead   bool     // counting has stopped at Dead, after 10,000 dead letters or 32 MiB
	Incomplete []string // as in Page
}

var (
	// ErrInvalid reports a malformed Query or Ref.
	ErrInvalid = errors.New("invalid argument")
	// ErrUnknownJob reports that the group has no such unfinished job. It is also service.ErrUnknownJob.
	ErrUnknownJob = scheduler.ErrUnknownJob
	// ErrNoHandler reports that a job cannot be changed, because no running member has its partition.
	ErrNoHandler = errors.New("no handler is running for the job's partition")
)

// An unknownJobError words ErrUnknownJob for any ref, not only for an ID.
type unknownJobError struct{}

func (unknownJobError) Error() string { return "no such unfinished job" }
func (unknownJobError) Unwrap() error { return ErrUnknownJob }
