package topics

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// A Role is the purpose of a topic. The owner of a topic is the group of handlers, the outbox or the
// topic for which Samsa has created it.
type Role uint8

// The roles, and the names of their topics. HASH stands for 16 hexadecimal digits.
const (
	Application Role = iota // has no owner
	DeadLetters             // GROUP.dead
	Requeue                 // GROUP.again
	Forward                 // GROUP.again-HASH
	Wait                    // GROUP.wait-HASH
	Receipts                // OUTBOX.outbox-receipts
	Control                 // GROUP.control-HASH
	Cron                    // GROUP.cron-HASH
	JobCommands             // TOPIC.commands-HASH
	JobTable                // TOPIC.jobs-HASH
	StateOwner              // STATE.owner-HASH
	Inbox                   // PROCESS.inbox-HASH
	Timers                  // PROCESS.timers-HASH
)

// OfHandlers reports whether a group of handlers keeps a topic with this role for its work on other
// topics. That excludes [Cron], which is its group's source.
func (r Role) OfHandlers() bool {
	return r == DeadLetters || r == Requeue || r == Forward || r == Wait || r == Control
}

// OfScheduler reports whether a topic with this role holds the jobs that wait in front of its owner.
func (r Role) OfScheduler() bool { return r == JobCommands || r == JobTable }

// OfProcess reports whether a topic with this role carries the records or the due timers of a process, whose name
// is also that of its main group.
func (r Role) OfProcess() bool { return r == Inbox || r == Timers }

const (
	deadLetterSuffix = ".dead"
	requeueSuffix    = ".again"
	waitSuffix       = ".wait"
	receiptSuffix    = ".outbox-receipts"
	controlSuffix    = ".control"
	cronSuffix       = ".cron"
	commandSuffix    = ".commands"
	jobSuffix        = ".jobs"
	schedulerSuffix  = ".schedule"
	ownerSuffix      = ".owner"
	inboxSuffix      = ".inbox"
	timerSuffix      = ".timers"
	inputSuffix      = ".inputs"
	hashBytes        = 8
)

// DeadLetterTopic returns the name of the topic that holds the dead letters of a group.
func DeadLetterTopic(group string) string { return group + deadLetterSuffix }

// RequeueTopic returns the name of the topic that receives the requeued dead letters of a group.
func RequeueTopic(group string) string { return group + requeueSuffix }

// ForwardTopic returns the name of the topic that receives the requeued dead letters of a source topic
// when the member that reads the [RequeueTopic] does not handle that source.
func ForwardTopic(group, source string) string { return RequeueTopic(group) + hashSuffix(source) }

// WaitTopic returns the name of the topic in which the handlers of a group keep the waiting records
// of a source topic.
func WaitTopic(group, source string) string { return hashedName(group, waitSuffix, group+"/"+source) }

// ControlTopic returns the name of the topic that carries requests to the handlers of a group.
func ControlTopic(group string) string { return hashedName(group, controlSuffix, group) }

// CronTopic returns the name of the topic that holds the slots of a recurring job, which group handles.
func CronTopic(group string) string { return hashedName(group, cronSuffix, group) }

// MaxScheduledNameBytes limits the name of a topic that has a scheduler. The scheduler's names contain
// all of it, because they alone determine where jobs are delivered, and who may send them.
const MaxScheduledNameBytes = maxNameBytes - len(commandSuffix+"-") - 2*hashBytes

// JobCommandTopic returns the name of the topic that carries commands to the scheduler of a topic.
func JobCommandTopic(topic string) string { return hashedName(topic, commandSuffix, topic) }

// JobTableTopic returns the name of the compacted topic in which the scheduler of a topic stores its jobs.
func JobTableTopic(topic string) string { return hashedName(topic, jobSuffix, topic) }

// SchedulerGroup returns the name of the group that elects the owner of a topic's jobs.
func SchedulerGroup(topic string) string { return hashedName(topic, schedulerSuffix, topic) }

// ParseSchedulerGroup is the inverse of [SchedulerGroup].
func ParseSchedulerGroup(group string) (topic string, ok bool) {
	if i := strings.LastIndex(group, schedulerSuffix); i > 0 && group == SchedulerGroup(group[:i]) {
		return group[:i], true
	}
	return "", false
}

// StateOwnerTopic returns the name of the topic that records which handlers update a state topic.
func StateOwnerTopic(state string) string { return hashedName(state, ownerSuffix, state) }

// hashedName shortens owner if the name would be too long.
func hashedName(owner, kind, hashed string) string {
	suffix := kind + hashSuffix(hashed)
	return owner[:min(len(owner), maxNameBytes-len(suffix))] + suffix
}

// ReceiptTopic returns the name of the topic in which an outbox lists the rows that it has published.
func ReceiptTopic(outbox string) string { return outbox + receiptSuffix }

// hashSuffix bounds the length of a name, and avoids collisions with the application's topics.
func hashSuffix(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("-%x", sum[:hashBytes])
}

// ParseName is the inverse of the functions above. The owner of a wait, control or cron topic is
// shortened if its name is very long. An application may use such a name too, so call [Classify] unless
// the owner is known.
func ParseName(name string) (owner string, role Role) {
	dot := strings.LastIndexByte(name, '.')
	if dot <= 0 {
		return "", Application
	}
	owner, suffix := name[:dot], name[dot:]
	kind, hash, _ := strings.Cut(suffix, "-")
	hashed := len(hash) == 2*hashBytes && strings.Trim(hash, "0123456789abcdef") == ""
	switch {
	case suffix == deadLetterSuffix:
		return owner, DeadLetters
	case suffix == requeueSuffix:
		return owner, Requeue
	case suffix == receiptSuffix:
		return owner, Receipts
	case hashed && kind == requeueSuffix:
		return owner, Forward
	case hashed && kind == waitSuffix:
		return owner, Wait
	case hashed && kind == controlSuffix && (name == ControlTopic(owner) || len(name) == maxNameBytes):
		return owner, Control
	case hashed && kind == cronSuffix && (name == CronTopic(owner) || len(name) == maxNameBytes):
		return owner, Cron
	case hashed && kind == commandSuffix && name == JobCommandTopic(owner):
		return owner, JobCommands
	case hashed && kind == jobSuffix && name == JobTableTopic(owner):
		return owner, JobTable
	case hashed && kind == inboxSuffix && name == InboxTopic(owner):
		return owner, Inbox
	case hashed && kind == timerSuffix && name == TimerTopic(owner):
		return owner, Timers
	case hashed && kind == ownerSuffix && (name == StateOwnerTopic(owner) || len(name) == maxNameBytes):
		return owner, StateOwner
	}
	return "", Application
}

// WaitTopicGroup is [ParseName] for wait topics only.
func WaitTopicGroup(name string) (group string, ok bool) {
	group, role := ParseName(name)
	return group, role == Wait
}
