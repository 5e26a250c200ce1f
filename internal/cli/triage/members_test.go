package triage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestStatusSaysWhenPartitionsOfDownMembersMove(t *testing.T) {
	held := []samsa.TopicPartition{{Topic: "orders"}}
	live := samsa.MemberInfo{}
	away := samsa.MemberInfo{Away: true}
	down := samsa.MemberInfo{DownBroker: 3, SessionLeft: 6200 * time.Millisecond, Assigned: held}
	idle := samsa.MemberInfo{DownBroker: 3}
	for want, members := range map[string][]samsa.MemberInfo{
		"stable": {live, away},
		"member down (partitions move within 7s)":                      {down, idle, live},
		"member down (no live member to take over, removed within 7s)": {down, away},
		"member down (no partitions to move, removed within 1s)":       {idle, live},
	} {
		require.Equal(t, want, Status(samsa.GroupInfo{Status: "stable", Members: members}))
	}
}
