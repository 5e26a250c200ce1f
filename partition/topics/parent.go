package topics

import "github.com/samsalog/samsa/partition"

// A Parent is the group or the topic under which a list for people shows one of Samsa's own topics. At
// most one field is set.
type Parent struct{ Group, Topic string }

// ParentOf returns the parent and the role of a topic. The parent is zero for a topic of the
// application or an outbox, and if the owner does not exist, so that a leftover stays in sight.
func ParentOf(c partition.TopicConfig, topicExists, groupExists func(name string) bool) (Parent, Role) {
	owner, role := Classify(c, topicExists)
	process, ownerRole := ParseName(owner)
	switch {
	case role.OfScheduler() && ownerRole == Timers && groupExists(process):
		return Parent{Group: process}, role
	case (role.OfScheduler() || role == StateOwner) && topicExists(owner):
		return Parent{Topic: owner}, role
	case (role.OfHandlers() || role.OfProcess() || role == Cron) && groupExists(owner):
		return Parent{Group: owner}, role
	}
	return Parent{}, role
}

// ParentOfGroup returns the existing topic whose scheduler uses a group, or "".
func ParentOfGroup(group string, topicExists func(name string) bool) string {
	if topic, ok := ParseSchedulerGroup(group); ok && topicExists(topic) {
		return topic
	}
	return ""
}

// Contents describes the records of a topic with this role.
func (r Role) Contents() string {
	switch r {
	case DeadLetters:
		return "dead letters"
	case Requeue, Forward:
		return "dead letters that were sent back"
	case Wait:
		return "waiting jobs"
	case Control:
		return "requests to run or cancel jobs"
	case Cron:
		return "slots of the recurring job"
	case JobCommands:
		return "commands to the scheduler"
	case JobTable:
		return "scheduled jobs and recent IDs"
	case StateOwner:
		return "the group and input of the state"
	case Inbox:
		return "records and timers of the process"
	case Timers:
		return "due timers of the process"
	default:
		return "records"
	}
}
