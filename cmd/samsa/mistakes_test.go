package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

func TestMistakenArgumentsAreExplained(t *testing.T) {
	sample.Heavy(t)
	t.Chdir(t.TempDir())
	s := &cliRunner{t: t}
	s.requireExit(2, "write -auto-create=false", "serve -kafka off -auto-create off")
	s.requireExit(2, "write -json=true", "-json True status")
	s.requireExit(2, "write -yes=false", "group reset mail -yes false")
	for _, line := range []string{"acl enforce -yes off", "resize -yes 1 2", "consume a -key false"} {
		_, _, stderr := s.run(line)
		require.NotContains(t, stderr, "warning", line)
	}
	s.requireExit(1, "only a shell expands", "status -dir=~/data")
	s.requireExit(1, "only a shell expands", "backup list ~/archive")
	s.requireExit(0, "its quotes count", "certs 'c'")
	s.mustRun("certs 'c'") // the directory exists now

	s.addr = "broker"
	s.requireExit(2, "SAMSA_ADDR: ", "status")
	l := listen(t)
	defer l.Close()
	t.Setenv("SAMSA_TLS", "~/certs")
	s.requireExit(1, "SAMSA_TLS is `~/certs`: only a shell", "status -addr", l.Addr().String())
}

func TestServeNamesTheVariableAndTheCause(t *testing.T) {
	for entry, want := range map[string]string{
		"SAMSA_AUTO_CREATE=no":    "SAMSA_AUTO_CREATE: give true or false",
		"SAMSA_MAX_GROUPS=10k":    "SAMSA_MAX_GROUPS: give a whole number",
		"SAMSA_ID='1'":            "SAMSA_ID: remove the quotes",
		"SAMSA_ID=0":              "-id is set by SAMSA_ID",
		"SAMSA_RACK=a # west":     "the comment in SAMSA_RACK",
		"SAMSA_CLIENTS=a # not b": "the comment in SAMSA_CLIENTS",
		"SAMSA_ID=1 # first":      "SAMSA_ID: put the comment on its own line",
		"SAMSA_DIR=d\t#volume":    "the comment counts as part of the directory's name",
		"SAMSA_RACK='a'":          "the quotes in SAMSA_RACK",
	} {
		t.Run(entry, func(t *testing.T) {
			name, value, _ := strings.Cut(entry, "=")
			t.Setenv(name, value)
			(&cliRunner{t: t}).requireExit(2, want, "serve -listen off") // which never starts
		})
	}
}

func TestServeReadsAnIDWithALeadingZeroAsDecimal(t *testing.T) {
	require.Equal(t, 10, startServe(t, "-dir", t.TempDir(), "-id", "010").awaitReady().ID)
}

func TestServeWarnsOfATinyCommitLimit(t *testing.T) {
	require.Contains(t, startServe(t, "-max-commit-bytes", "32").awaitReady().String(), "such as 32MiB")
}

func TestACLCommandsWarnOfANameThatLooksLikeAList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.requireExit(0, `"ann bob" is one principal`, "acl grant", "ann bob", "send", "orders")
		v.requireExit(0, `"ann,bob" is one principal`, "acl allow", "User:ann,bob", "read", "topic", "orders")
		v.requireExit(0, `"mail,tax" is one group`, "acl grant ann consume orders -group mail,tax")
		v.requireExit(0, `"mail " is one group`, "acl grant ann consume orders -group", "mail ")
		v.requireExit(0, `"new orders" is 2 names`, "acl grant ann send", "new orders")
		code, _, stderr := v.run("acl grant", "User: ann", "consume", "orders, refunds", "-group", "mail")
		require.Zero(t, code)
		require.Equal(t, 1, strings.Count(stderr, "warning"), "only that ACLs are not enforced: %s", stderr)
	})
}
