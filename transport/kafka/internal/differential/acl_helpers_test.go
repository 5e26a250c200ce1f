package differential

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/transport/kafka"
)

// superUser is the principal of the clients that do not log in.
const superUser = "User:ANONYMOUS"

// kafkaWithACLs is the broker that the scenarios with options.acls share, once one has needed it.
var kafkaWithACLs *realkafka.Cluster

func connectToKafkaWithACLs(t *testing.T, c cluster) cluster {
	if c.bootstrap != "" {
		t.Skip("the scenario deletes all ACLs, so it does not run with -kafka")
	}
	if kafkaWithACLs == nil {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		properties := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=" + superUser}
		var err error
		kafkaWithACLs, err = realkafka.New(ctx, realkafka.Config{Properties: append(properties, kafkaProperties...)})
		require.NoError(t, err)
	}
	c.bootstrap, c.loginAddr = kafkaWithACLs.Brokers[0].Addr, kafkaWithACLs.Brokers[0].SASLAddr
	return c
}

// enforceACLs switches enforcement on, and starts a listener that requires a login.
func enforceACLs(t *testing.T, owner *samsa.Client) *pipeListener {
	require.NoError(t, owner.AddSuperUser(t.Context(), superUser))
	require.NoError(t, owner.EnforceACLs(t.Context(), true))
	port := &pipeListener{addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9191}, conns: make(chan net.Conn), closed: make(chan struct{})}
	l, err := kafka.Listen(kafka.Config{Client: owner, Listener: port, Secrets: lookUpSecret, AutoCreate: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return port
}

// runWithACLs runs a scenario on a cluster that enforces ACLs, and has none.
func runWithACLs(t *testing.T, scenario func(*client)) {
	t.Helper()
	runWith(t, options{acls: true}, func(c *client) {
		send(c.unrecorded(), "", 3, deleteACLs(anyACL))
		scenario(c)
	})
}

// asUser returns a new client that has logged in as realkafka.User. It sends all requests on one
// connection, and does not wait for their changes of the metadata to take effect.
func (c *client) asUser() *client {
	user, recorded := c.as(realkafka.User), c.events
	user.isUser = true
	user.saslLogIn("", 1, scram.Auth{User: realkafka.User, Pass: realkafka.Password}.AsSha256Mechanism(), user.saslAuthenticate("", 2))
	c.events = recorded
	return user
}

type (
	aclBinding kmsg.CreateACLsRequestCreation
	aclFilter  kmsg.DeleteACLsRequestFilter
)

const (
	onTopic       = kmsg.ACLResourceTypeTopic
	onGroup       = kmsg.ACLResourceTypeGroup
	onTransaction = kmsg.ACLResourceTypeTransactionalId
	onCluster     = kmsg.ACLResourceTypeCluster
	clusterName   = "kafka-cluster"
)

// allow returns a literal ACL for realkafka.User on any host.
func allow(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) aclBinding {
	return aclBinding{
		ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + realkafka.User, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
}

func (b aclBinding) prefixed() aclBinding {
	b.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	return b
}

func (b aclBinding) denied() aclBinding {
	b.PermissionType = kmsg.ACLPermissionTypeDeny
	return b
}

func (b aclBinding) to(principal string) aclBinding {
	b.Principal = principal
	return b
}

func (b aclBinding) from(host string) aclBinding {
	b.Host = host
	return b
}

var anyACL = aclFilter{
	ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
	Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
}

func (f aclFilter) named(name string, pattern kmsg.ACLResourcePatternType) aclFilter {
	f.ResourceName, f.ResourcePatternType = &name, pattern
	return f
}

func (f aclFilter) with(change func(*aclFilter)) aclFilter {
	change(&f)
	return f
}

func createACLs(bindings ...aclBinding) *kmsg.CreateACLsRequest {
	req := new(kmsg.CreateACLsRequest)
	for _, b := range bindings {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation(b))
	}
	return req
}

func deleteACLs(filters ...aclFilter) *kmsg.DeleteACLsRequest {
	req := new(kmsg.DeleteACLsRequest)
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter(f))
	}
	return req
}

func describeACLs(f aclFilter) *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{
		ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
		Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
	}
}
