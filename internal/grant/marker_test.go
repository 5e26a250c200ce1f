package grant

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFromMarkerRejectsDenialsAndInvalidGrants(t *testing.T) {
	denial := Grant{ann, Send, "a", ""}.marker()
	denial.Deny = true
	_, ok := FromMarker(denial)
	require.False(t, ok)
	_, ok = FromMarker(Grant{ann, "eat", "a", ""}.marker())
	require.False(t, ok)
}
