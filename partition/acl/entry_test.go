package acl

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestValidateRejectsEmptyHostsAndMalformedNetworks(t *testing.T) {
	for _, host := range []string{"", "10.0.0.0/99"} {
		require.ErrorIs(t, allow(Read, "a").from(host).Validate(), ErrInvalid, host)
	}
}

func TestValidateCountsTheBytesOfSuperUsers(t *testing.T) {
	c := Change{AddSuperUsers: slices.Repeat([]string{User(strings.Repeat("x", 1000))}, MaxSuperUsers)}
	require.ErrorContains(t, c.Validate(), "bytes of ACLs exceed")
}

func TestUserWithoutANameIsAnonymous(t *testing.T) {
	require.Equal(t, Anonymous, User(""))
}

func TestCheckPrefixNeedsEveryNameToBeAllowed(t *testing.T) {
	prefix := Resource{Topic, "ri"}
	require.NoError(t, enforce(allow(Read, "r...")).CheckPrefix(alice, Read, prefix))
	require.Error(t, enforce(allow(Read, "ri")).CheckPrefix(alice, Read, prefix))
	require.Error(t, enforce(allow(Read, "r..."), deny(Read, "rides")).CheckPrefix(alice, Read, prefix))
}
