package main

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

func TestServeAppliesOnePolicyToAllPorts(t *testing.T) {
	authority := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	key := signCert(t, authority, authority, nil)
	const name = "broker.rides.internal"
	b := startServe(t, "-certs", issueCert(t, name, authority, key), "-broker-name", name, "-add-super-user", "operator", "-clients", "operator,ann",
		"-users", writeUsersFile(t, "ann:pw\nbob:pw\noperator:pw"), "-health", "0").awaitReady()
	v := &cliRunner{t: t, addr: b.Addr}
	as := func(client string) []string {
		return []string{"-broker-name", name, "-tls", issueCert(t, client, authority, key)}
	}
	for _, line := range []string{"topic create orders", "topic create wages", "acl enforce on -yes", "acl grant ann consume orders", "acl grant bob consume wages"} {
		v.mustRun(line, as("operator")...)
	}
	require.Equal(t, "orders\n", v.mustRun("topic list", as("ann")...))

	root, err := x509.ParseCertificate(authority.Raw)
	require.NoError(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name}
	trust.RootCAs.AddCert(root)
	login := func(user string) func(*http.Request) { return func(r *http.Request) { r.SetBasicAuth(user, "pw") } }
	requireHTTP(t, 200, "orders", b.Page+"/?records&topic=orders", trust, login("ann"))
	requireHTTP(t, 200, "wages", b.Page+"/?records&topic=wages", trust, login("bob")) // -clients lists only certificates
	requireHTTP(t, 403, "User:ann lacks the permission", b.Page+"/?records&topic=wages", trust, login("ann"))
	requireHTTP(t, 403, "Describe", b.Page+"/metrics", trust, login("ann"))
	requireHTTP(t, 200, "samsa_broker_replicas", b.Page+"/metrics", trust, login("operator"))
	requireHTTP(t, 200, "samsa_broker_replicas", b.Health+"/metrics", nil, nil)

	conn := dialKafka(t, b.Kafka, trust)
	require.True(t, conn.logIn(t, "ann", "pw"))
	const topicAuthorizationFailed = 29
	for topic, want := range map[string]int16{"orders": 0, "wages": topicAuthorizationFailed} {
		resp, err := conn.metadata(topic)
		require.NoError(t, err)
		require.Equal(t, want, resp.Topics[0].ErrorCode, topic)
	}
}

func TestLockedOutOwnerGetsBackIn(t *testing.T) {
	dir := t.TempDir()
	b := startServe(t, "-dir", dir, "-add-super-user", "root").awaitReady()
	v := &cliRunner{t: t, addr: b.Addr}
	v.mustRun("acl enforce on -yes -dir", dir)
	v.requireExit(1, "if you are locked out", "acl enforce off -yes")
	requireHTTP(t, 403, "User:ANONYMOUS", b.Page+"/metrics", nil, func(r *http.Request) { r.SetBasicAuth("root", "unverified") })

	v.mustRun("acl add-super-user ANONYMOUS -dir", dir)
	v.mustRun("topic create orders")
	require.Equal(t, "root\n", v.mustRun("__complete acl grant r"))
	require.Equal(t, "handle\n", v.mustRun("__complete acl grant root h"))
	require.Equal(t, "orders\n", v.mustRun("__complete acl allow root read topic o"))

	v.mustRun("acl remove-super-user root -yes")
	v.requireExit(0, "without a super user", "acl remove-super-user ANONYMOUS -yes -dir", dir)
	v.requireExit(1, "-add-super-user", "acl list")
	require.Zero(t, b.stop())
	v.addr = startServe(t, "-dir", dir, "-add-super-user", "ANONYMOUS").awaitReady().Addr
	require.Contains(t, v.mustRun("acl list"), "ACLs are enforced")
}

func TestVoterOnlyControllerEnforcesACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, voters := transport.NewNetwork(), []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		var brokers []*samsa.Broker
		for _, voter := range voters {
			b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: voter.ID, Addr: voter.Addr, Voters: voters, Transport: network, VoterOnly: voter.ID == 3})
			require.NoError(t, err)
			defer b.Close()
			brokers = append(brokers, b)
		}
		time.Sleep(10 * time.Second)
		service := virtualCLI{t: t, client: brokers[0].Client()}
		for _, line := range []string{"topic create wages", "acl enforce on -yes", "acl grant ANONYMOUS send orders"} {
			service.mustRun(line)
		}
		for _, id := range []samsa.BrokerID{1, 2} { // leaves only one candidate for the controller
			require.NoError(t, service.client.RemoveVoter(t.Context(), id))
		}
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"c"}, Transport: network})
		require.NoError(t, err)
		defer client.Close()
		v := virtualCLI{t: t, client: client}
		v.mustRun("topic create orders")
		require.EqualValues(t, 3, client.Cluster().Controller)
		require.Equal(t, "orders\n", v.mustRun("topic list"))
		v.requireExit(1, "lacks the permission Delete", "topic delete orders -yes")
	})
}

func TestServeRequiresACLsOnAllPortsFromTheFirstStart(t *testing.T) {
	dir := t.TempDir()
	b := startServe(t, "-dir", dir, "-require-acls").awaitReady()
	v := &cliRunner{t: t, addr: b.Addr}
	v.requireExit(1, "lacks the permission Create", "topic create orders")
	requireHTTP(t, 403, "User:ANONYMOUS", b.Page+"/metrics", nil, nil)
	resp, err := dialKafka(t, b.Kafka, nil).metadata("orders")
	require.NoError(t, err)
	require.EqualValues(t, 29, resp.Topics[0].ErrorCode, "TOPIC_AUTHORIZATION_FAILED")

	v.mustRun("acl grant ANONYMOUS send orders -dir", dir)
	v.mustRun("topic create orders")
	v.requireExit(1, "without -require-acls", "acl enforce off -yes -dir", dir)
}
