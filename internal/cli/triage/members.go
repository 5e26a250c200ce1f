package triage

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

// MemberDown is the state of a group with a member whose broker is down.
const MemberDown = "member down"

// IsDown reports whether a member went down with its broker.
func IsDown(m samsa.MemberInfo) bool { return m.DownBroker != 0 }

// HasDownMember reports whether a member of the group went down with its broker.
func HasDownMember(g samsa.GroupInfo) bool { return slices.ContainsFunc(g.Members, IsDown) }

// Status returns the status of a group for a terminal. A group is not stable while a member is down.
func Status(g samsa.GroupInfo) string {
	if HasDownMember(g) {
		return MemberDown + " (" + Takeover(g) + ")"
	}
	return g.Status
}

// Takeover says when the partitions of a group's down members will have moved. It returns "" if no
// member is down.
func Takeover(g samsa.GroupInfo) string {
	if !HasDownMember(g) {
		return ""
	}
	var left time.Duration
	var holdsPartitions, hasSuccessor bool
	for _, m := range g.Members {
		if IsDown(m) {
			left = max(left, m.SessionLeft)
			holdsPartitions = holdsPartitions || len(m.Assigned) > 0 || len(m.Target) > 0
		} else if !m.Away {
			hasSuccessor = true
		}
	}
	left = left.Truncate(time.Second) + time.Second
	switch {
	case !holdsPartitions:
		return fmt.Sprintf("no partitions to move, removed within %v", left)
	case !hasSuccessor:
		return fmt.Sprintf("no live member to take over, removed within %v", left)
	}
	return fmt.Sprintf("partitions move within %v", left)
}
