package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

func (k *cluster) changeACLs(req acl.ChangeRequest) partition.ChangeResponse {
	return k.sendRequest(req).(partition.ChangeResponse)
}

func TestControllerChecksChangesOfACLs(t *testing.T) {
	type request = acl.ChangeRequest
	alice, on := &acl.Caller{Principal: "User:alice"}, new(true)
	operate := []acl.Entry{{Principal: alice.Principal, Host: "*", Resource: acl.ClusterResource, Operation: acl.Alter}}
	for name, tt := range map[string]struct {
		before  []acl.Change
		req     request
		want    partition.Code
		written bool
	}{
		"no change":            {nil, request{Change: acl.Change{Delete: operate, Enforce: new(false)}}, partition.OK, false},
		"invalid entry":        {nil, request{Change: acl.Change{Create: []acl.Entry{operate[0], {}}}}, partition.Malformed, false},
		"deposed":              {nil, request{Seen: 1000}, partition.NotController, false},
		"trusted sender":       {nil, request{Change: acl.Change{Enforce: on}}, partition.OK, true},
		"lockout":              {nil, request{Change: acl.Change{Enforce: on}, Sender: alice}, partition.Denied, false},
		"operator":             {nil, request{Change: acl.Change{Create: operate, Enforce: on}, Sender: alice}, partition.OK, true},
		"resignation":          {[]acl.Change{{Create: operate, Enforce: on}}, request{Change: acl.Change{Delete: operate}, Sender: alice}, partition.OK, true},
		"restore":              {nil, request{Change: acl.Change{Enforce: on}, Restore: true}, partition.OK, true},
		"restore hides topics": {nil, request{Change: acl.Change{Create: operate, Enforce: on}, Restore: true, Sender: alice}, partition.Denied, false},
		"restore after use":    {[]acl.Change{{Create: operate}, {Delete: operate}}, request{Change: acl.Change{Enforce: on}, Restore: true}, partition.OK, false},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 1)
			for _, c := range tt.before {
				require.Equal(t, partition.OK, k.changeACLs(request{Change: c}).Code)
			}
			k.createTopic(partition.TopicConfig{Name: "rides"})
			before := k.table.Offset()
			require.Equal(t, tt.want, k.changeACLs(tt.req).Code)
			require.Equal(t, tt.written, k.table.Offset() > before)
		})
	}
}
