// Package diskadmission decides which batches a leader refuses as its disk fills up. New work is refused
// before the space is gone that handlers need to finish old work.
//
// The end of a disk has two areas. First comes the handlers' space, which is the margin of a [log.Space], and then
// the space that is kept free, which is its reserve. One table says how far each class of batch may go.
// The log itself stops all batches at the reserve, except for these:
//
//	topics for which [UsesReserve] is true   after a quarter of the reserve
//	transaction markers                      after half
//
// The package does no I/O. A broker and the simulator supply the free space, through a [Space].
//
// # What applications see
//
//   - Sends, with or without a due time, new due times for jobs, dead letters that are sent back, and a Transactor
//     without a Consumer are new work. They may not use the handlers' space. A partition also refuses them while it needs
//     a full follower for its MinISR.
//   - A job that waits for a retry or its NotBefore may use an eighth of the space, or up to seven eighths until the wait
//     topics have an eighth. Otherwise it stays in memory, and keeps the later jobs of its partition.
//   - Status and Wait of a job may use an eighth, or up to seven eighths until the commands and job tables of all topics
//     have an eighth. Each call writes a few hundred bytes, so frequent polling uses that up. Wait does not poll.
//   - A handler's sends with an ID or a due time, the cancellation of a job, and the copies in a process's inbox may use
//     half, or up to seven eighths until that inbox, or the commands and the job table of that topic, have a quarter.
//   - A handler's other output, state and dead letters, due jobs, other transactions, also those of Kafka's clients, and
//     tombstones in a compacted topic may use all of it. Dead letters may also use an eighth of the space that is kept
//     free.
//
// Handlers and schedulers end a transaction once its output is 1/32 of the free space, and at 1 MiB or less while new
// work is refused. Eviction, early compaction and the health problem disk_full treat the start of the handlers' space as
// the end of the disk.
//
// A follower cannot refuse a batch, so it reports a full disk at that limit, and the leaders that need it refuse for it.
// A full broker joins no ISR, so it withholds that report while a partition is below MinISR without it. The exception is
// a substitute: if an ISR depends on a full broker and a member lags that MinISR needs, the leader adds a full follower
// that has caught up, and then removes that member. An in-memory broker stores commits even when it is full.
package diskadmission

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A class is a kind of batch with its own limit.
type class uint8

const (
	newWork        class = iota // from applications and operators
	waitingJob                  // a job that a handler postpones
	jobQuery                    // for the status of a job
	queuedOutput                // output for a scheduler or a process, or the end of a job; its reader must write too
	scheduledJob                // an entry of a job table
	largeCronBatch              // too large for a slot
	deadLetter
	output // other output, state, due jobs, slots and commits
)

// A fraction is a number of sixteenths.
type fraction int64

const (
	sixteenth fraction = 1
	eighth    fraction = 2
	quarter   fraction = 4
	half      fraction = 8
	all       fraction = 16
)

func (f fraction) of(bytes int64) int64 { return bytes * int64(f) / int64(all) }

// A scope says on which disks a limit on the handlers' space applies. A follower cannot refuse a batch, so
// its leader does that for the followers that the partition needs.
type scope uint8

const (
	unlimited scope = iota
	leaderOnly
	leaderAndFollowers
)

// A limit says how much space a class may use. The zero value leaves that to the log.
type limit struct {
	scope    scope
	handlers fraction // of the handlers' space

	// As an exception, a batch passes while the topics for which counts is true hold less than share of the
	// handlers' space. Others may have taken that space, and can free it only after this batch has passed.
	share  fraction
	counts func(own, other string) bool

	// reserve is a further limit, unless it is 0. It is checked against the disk for every batch, because the log
	// would let it use more of the reserve if another program filled the disk.
	reserve fraction
}

// limit has the table, in the order in which a filling disk reaches the limits.
func (c class) limit() limit {
	return [...]limit{
		newWork:        {scope: leaderAndFollowers},
		waitingJob:     {scope: leaderAndFollowers, handlers: eighth, share: eighth, counts: isWaitTopic, reserve: sixteenth},
		jobQuery:       {scope: leaderAndFollowers, handlers: eighth, share: eighth, counts: isSchedulerTopic},
		queuedOutput:   {scope: leaderAndFollowers, handlers: half, share: quarter, counts: isInSameQueue},
		scheduledJob:   {scope: leaderOnly, handlers: all},
		output:         {},
		largeCronBatch: {reserve: sixteenth},
		deadLetter:     {reserve: eighth},
	}[c]
}

// unshared is the end of the handlers' space, which no share includes, because the shares of several queues can add
// up to all of it. A scheduler frees its table only by delivering jobs, and needs that space to do so.
const unshared = eighth

// maxSlotBatchBytes exceeds the batch of a slot with the longest schedule and job name.
const maxSlotBatchBytes = 4 << 10

// A Request is a batch for a partition that this broker leads.
type Request struct {
	Topic   string
	Batch   log.Batch
	NewWork bool              // see [partition.ProduceRequest]
	Purpose partition.Purpose // likewise

	// Buffered means that the log has agreed to append without a disk call, which it does only while space is plentiful.
	Buffered bool
}

func (r *Request) class() class {
	_, role := topics.ParseName(r.Topic)
	isOutput := r.Batch.Transactional() && !r.NewWork
	switch {
	case role == topics.Wait:
		return waitingJob
	case role == topics.DeadLetters:
		return deadLetter
	case role == topics.Cron && len(r.Batch) > maxSlotBatchBytes:
		return largeCronBatch
	case role == topics.JobTable:
		return scheduledJob
	case role == topics.JobCommands && r.Purpose == partition.ForJobQuery:
		return jobQuery
	case role == topics.JobCommands && (isOutput || r.Purpose == partition.ForJobEnd), role == topics.Inbox && isOutput:
		return queuedOutput
	case isOutput || topics.IsInternal(r.Topic):
		return output
	case role == topics.Application || role == topics.JobCommands || role == topics.Inbox || role == topics.Requeue:
		return newWork
	default:
		return output
	}
}

// AlwaysQueriesDisk reports whether [Gate.Claim] queries the disk for r even if it is buffered.
func (r *Request) AlwaysQueriesDisk() bool { return r.class().limit().reserve > 0 }

// UsesReserve reports whether the log of a topic has [log.Config.UseReservedDiskSpace].
func UsesReserve(topic string) bool {
	switch _, role := topics.ParseName(topic); role {
	case topics.Wait: // a tombstone there takes over a partition, or finishes a job
		return true
	case topics.DeadLetters: // a record that cannot become one holds the commit
		return true
	case topics.JobTable: // a scheduler takes over with a tombstone, before it can delete applied commands
		return true
	case topics.Cron: // the job may be the one that deletes files
		return true
	default: // retention stops at an open transaction, so its coordinator must be able to store the verdict
		return topics.IsInternal(topic)
	}
}

func isWaitTopic(_, other string) bool {
	_, role := topics.ParseName(other)
	return role == topics.Wait
}

func isSchedulerTopic(_, other string) bool {
	_, role := topics.ParseName(other)
	return role.OfScheduler()
}

// isInSameQueue also matches the job table to which a scheduler moves the records of own.
func isInSameQueue(own, other string) bool {
	if owner, role := topics.ParseName(other); role == topics.JobTable {
		return topics.JobCommandTopic(owner) == own
	}
	return other == own
}
