package topics

import "strings"

// A process has three groups of handlers. InputGroup copies the records of the inputs to InboxTopic, TimerGroup
// copies the due timers from TimerTopic to there, and the group with the name of the process handles the inbox.

// MaxProcessNameBytes limits the name of a process, so that its timer topic can have a scheduler.
const MaxProcessNameBytes = MaxScheduledNameBytes - len(timerSuffix+"-") - 2*hashBytes

// InboxTopic returns the name of the topic that has the records and timers of a process, under the keys of its state.
func InboxTopic(process string) string { return hashedName(process, inboxSuffix, process) }

// TimerTopic returns the name of the topic to which a scheduler delivers the timers of a process.
func TimerTopic(process string) string { return hashedName(process, timerSuffix, process) }

// InputGroup returns the name of the group that reads the inputs of a process.
func InputGroup(process string) string { return process + inputSuffix }

// CutInputGroup is the inverse of [InputGroup]. The process need not exist.
func CutInputGroup(group string) (process string, ok bool) {
	return strings.CutSuffix(group, inputSuffix)
}

// TimerGroup returns the name of the group that reads the [TimerTopic] of a process.
func TimerGroup(process string) string { return process + timerSuffix }

// ProcessOfGroup returns the existing process that has a group as its [InputGroup] or [TimerGroup], or "".
func ProcessOfGroup(group string, topicExists func(name string) bool) string {
	for _, suffix := range [...]string{inputSuffix, timerSuffix} {
		if process, ok := strings.CutSuffix(group, suffix); ok && topicExists(InboxTopic(process)) {
			return process
		}
	}
	return ""
}
