package samsa

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/grant"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

// An ACL allows or denies a principal one operation on a resource, as in Kafka. While ACLs are enforced, a client
// needs an ACL that allows its request and none that denies it. See [Client.EnforceACLs].
//
// Samsa's clients and the web page address a topic by its ID, so changing its settings or replicas also needs
// [ACLDescribe] on it. That also shows them the topic's settings, whereas Kafka clients need [ACLDescribeConfigs].
// Planning a resize needs ACLDescribe on the cluster and on every topic.
//
// A generated transactional ID belongs to the principal that has initialized it, also under [Config.Authorize]. Others
// need ACLDescribe on the cluster to see it, and [ACLAlter] on the cluster to use it or to abort its transaction.
//
// If a principal is denied reading any topic, also by a denial for "*", it reads dead letters, retries, requeued records
// and inboxes only by an ACL that names them. A prefix counts if it omits only the hash, as in "shop.pay.wait-**". The
// rule goes by the name, so it also covers a topic of your own that ends in ".dead" or ".again".
//
// A change also applies to waiting requests. A Kafka listener on a client from [Dial] applies it a moment later.
type ACL struct {
	// Principal is "User:" and the name in a client's certificate, or that of its login. The prefix is optional
	// if the name has no colon. "User:*" is everybody, and "User:ANONYMOUS" is any client without a name.
	Principal string

	// Host is the client's IP address, or a network such as "10.0.0.0/8". Empty or "*" means any.
	Host string

	Resource ResourceType
	Name     string // "*" means all resources of the type; may be empty for ResourceCluster
	Prefixed bool   // the ACL covers all resources whose names start with Name

	Operation ACLOperation

	// Deny overrides all ACLs that allow. Dead letters, retries, requeued records and the inboxes of processes are
	// copies of other topics' records. So a principal that is denied reading any topic may read those only by an
	// ACL that names them, as [MayHandle] does, and not by a shorter prefix or "*".
	Deny bool
}

// A ResourceType is the kind of resource that an [ACL] covers.
type ResourceType string

// The resource types. Kafka's tools can store ACLs of further types, which have no effect.
const (
	ResourceTopic           ResourceType = "topic"
	ResourceGroup           ResourceType = "group"
	ResourceCluster         ResourceType = "cluster"
	ResourceTransactionalID ResourceType = "transactional-id"
)

// An ACLOperation is the kind of access that an [ACL] covers. The operations are Kafka's.
type ACLOperation string

// An ACL that allows ACLRead, ACLWrite, ACLDelete or ACLAlter also allows ACLDescribe, and one that allows
// ACLAlterConfigs also allows ACLDescribeConfigs.
const (
	ACLAll             ACLOperation = "all"
	ACLRead            ACLOperation = "read"             // read a topic; join a group and commit for it
	ACLWrite           ACLOperation = "write"            // write to a topic; use a transactional ID
	ACLCreate          ACLOperation = "create"           // create a topic; on the cluster, any topic
	ACLDelete          ACLOperation = "delete"           // delete a topic, its oldest records, or a group
	ACLAlter           ACLOperation = "alter"            // add partitions; operate the cluster and change its ACLs
	ACLDescribe        ACLOperation = "describe"         // see a resource; on the cluster, also its ACLs
	ACLClusterAction   ACLOperation = "cluster-action"   // what Kafka reserves for brokers
	ACLDescribeConfigs ACLOperation = "describe-configs" // read a configuration with a Kafka client
	ACLAlterConfigs    ACLOperation = "alter-configs"    // change a configuration
	ACLIdempotentWrite ACLOperation = "idempotent-write" // get a producer ID, which ACLWrite on any topic also allows
)

var (
	aclResourceTypes = []ResourceType{
		acl.Topic: ResourceTopic, acl.Group: ResourceGroup, acl.Cluster: ResourceCluster, acl.TransactionalID: ResourceTransactionalID,
		acl.DelegationToken: "delegation-token", acl.UserResource: "user",
	}
	aclOperations = []ACLOperation{
		acl.All: ACLAll, acl.Read: ACLRead, acl.Write: ACLWrite, acl.Create: ACLCreate, acl.Delete: ACLDelete, acl.Alter: ACLAlter,
		acl.Describe: ACLDescribe, acl.ClusterAction: ACLClusterAction, acl.DescribeConfigs: ACLDescribeConfigs,
		acl.AlterConfigs: ACLAlterConfigs, acl.IdempotentWrite: ACLIdempotentWrite,
		acl.CreateTokens: "create-tokens", acl.DescribeTokens: "describe-tokens", acl.TwoPhaseCommit: "two-phase-commit",
	}
)

// Permissions is a cluster's access policy.
type Permissions struct {
	Enforced   bool
	SuperUsers []string // sorted
	ACLs       []ACL    // sorted by principal and resource; in full form, such as "User:alice" and the host "*"
}

// Permissions returns the cluster's current policy. The client needs [ACLDescribe] on the cluster.
func (c *Client) Permissions(ctx context.Context) (Permissions, error) {
	if err := c.router.AwaitRestored(ctx); err != nil {
		return Permissions{}, cluster.WrapError("read permissions", err)
	}
	policy, err := c.router.ACLs().List(ctx)
	p := Permissions{Enforced: policy.Enforced(), SuperUsers: policy.SuperUsers()}
	for _, e := range policy.Entries() {
		p.ACLs = append(p.ACLs, aclOf(e))
	}
	return p, cluster.WrapError("read permissions", err)
}

// CreateACLs adds ACLs to the cluster's metadata: all of them, or none. An ACL that exists is not an error. When
// the call returns, all reachable brokers have the change. A cluster holds up to 20,000 ACLs in 896 KiB.
//
// A denial fails with [ErrUnsupported] while ACLs are not enforced, so call [Client.EnforceACLs] first.
//
// Like every change of the policy, it needs [ACLAlter] on the cluster, and [OpOperate] from [Config.Authorize].
// It fails with [ErrUnsupported] on Apache Kafka, and while a broker runs a release without ACLs. If the release of
// a stopped broker is unknown, it waits for that broker, and names it in the error if ctx ends.
func (c *Client) CreateACLs(ctx context.Context, acls ...ACL) error {
	entries, err := aclEntries(acls)
	for _, e := range entries {
		err = cmp.Or(err, e.CheckEffective())
	}
	if err == nil {
		err = c.router.ACLs().Change(ctx, acl.Change{Create: entries})
	}
	return cluster.WrapError("create ACLs", err)
}

// DeleteACLs removes exactly the given ACLs: all of them, or none. An ACL that does not exist is not an error.
func (c *Client) DeleteACLs(ctx context.Context, acls ...ACL) error {
	entries, err := aclEntries(acls)
	if err == nil {
		err = c.router.ACLs().Change(ctx, acl.Change{Delete: entries})
	}
	return cluster.WrapError("delete ACLs", err)
}

// AddSuperUser exempts a principal from all ACLs, including those that deny. [Config.Authorize] still applies.
func (c *Client) AddSuperUser(ctx context.Context, principal string) error {
	return cluster.WrapError("add super user", c.router.ACLs().Change(ctx, acl.Change{AddSuperUsers: []string{acl.FullPrincipal(principal)}}))
}

// RemoveSuperUser undoes [Client.AddSuperUser]. A principal that is no super user is not an error.
func (c *Client) RemoveSuperUser(ctx context.Context, principal string) error {
	return cluster.WrapError("remove super user", c.router.ACLs().Change(ctx, acl.Change{RemoveSuperUsers: []string{acl.FullPrincipal(principal)}}))
}

// EnforceACLs switches the enforcement of ACLs on or off for the whole cluster. It is off at first. Brokers, their
// own clients and their admin sockets are never subject to ACLs, so they can switch it off. That fails with
// [ErrUnsupported] while a broker runs with [Config.RequireACLs].
//
// Switching on fails with [ErrDenied] if this client could not switch off again, and with [ErrUnsupported] if a
// broker could not enforce ACLs, because it has TLS without tcp.Config.BrokerName. The error
// names that broker. If such a broker joins later, it stops, and must be given a BrokerName. Without TLS,
// anyone who reaches a broker's port can pose as a broker.
func (c *Client) EnforceACLs(ctx context.Context, on bool) error {
	return cluster.WrapError("set the enforcement of ACLs", c.router.ACLs().Change(ctx, acl.Change{Enforce: &on}))
}

func aclEntries(acls []ACL) ([]acl.Entry, error) {
	entries := make([]acl.Entry, len(acls))
	for i, a := range acls {
		resource := acl.ResourceType(slices.Index(aclResourceTypes, a.Resource))
		op := acl.Operation(slices.Index(aclOperations, a.Operation))
		switch {
		case !resource.Valid():
			return nil, fmt.Errorf("%w: Resource is %.100q; use one of %q", acl.ErrInvalid, a.Resource, aclResourceTypes[acl.Topic:acl.TransactionalID+1])
		case !op.Valid():
			return nil, fmt.Errorf("%w: Operation is %.100q; use one of %q", acl.ErrInvalid, a.Operation, aclOperations[acl.All:acl.IdempotentWrite+1])
		case resource == acl.Cluster:
			a.Name = cmp.Or(a.Name, acl.ClusterName)
		}
		entries[i] = acl.Entry{
			Principal: acl.FullPrincipal(a.Principal), Host: cmp.Or(a.Host, acl.Wildcard),
			Resource: acl.Resource{Type: resource, Name: a.Name}, Prefixed: a.Prefixed, Operation: op, Deny: a.Deny,
		}
	}
	return entries, nil
}

func aclOf(e acl.Entry) ACL {
	a := ACL{Principal: e.Principal, Host: e.Host, Name: e.Resource.Name, Prefixed: e.Prefixed, Deny: e.Deny}
	if e.Resource.Type.Valid() { // a newer release may know more
		a.Resource = aclResourceTypes[e.Resource.Type]
	}
	if e.Operation.Valid() {
		a.Operation = aclOperations[e.Operation]
	}
	return a
}

// A Grant is shorthand for all ACLs that an activity needs, including those for the topics, groups and
// transactional IDs that Samsa uses for it.
//
// One of those ACLs, on a transactional ID that begins with "__grant/", only records the grant. To send a dead letter
// back only once, a client must read GROUP.dead and use generated transactional IDs, which [MayHandle] permits.
//
// # Prefixes
//
// The Name of [MaySend], [MayConsume] and [MayHandle] may be a prefix, such as "shop.**". It also matches the topics that
// Samsa creates, with these special cases:
//
//   - It does not let a principal with a denial read dead letters, retries or inboxes; see [ACL].
//   - It covers TOPIC.commands-HASH and TOPIC.jobs-HASH, which hold a topic's pending jobs, only if the client may also
//     read TOPIC. The same holds for "*". An ACL with their exact names, which [MaySchedule] creates, is enough by
//     itself.
//   - With a prefix, MayHandle does not permit creating the topics that the group reads. It covers all topics that begin
//     with "GROUP.wait-" or "GROUP.again-".
//
// # Missing grants
//
// A handler that lacks a grant pauses. Meanwhile each worker calls it at most every 10 s. Without MayHandle,
// [MayKeepState] or [MayRunCron], it cannot join its group, so only its own App's page and metrics show the pause.
// Outside an App, handle.Run and handle.RunState return the error if one of those three is missing at their start.
// Without [MayTrim], only the deletion pauses, and the log names the grant.
type Grant struct {
	Principal string // as in [ACL]
	May       Activity

	// Name is that of the topic, state, cron job, outbox or process. For MaySend, MayConsume and MayHandle,
	// it may end in "**" to cover all topics with a prefix.
	Name string

	Group string // required for MayHandle, optional for MayConsume, and otherwise empty
}

// An Activity is the kind of work that a [Grant] permits.
type Activity string

// The activities.
const (
	// MaySend permits creating a topic and writing to it, also in transactions with a generated ID.
	MaySend Activity = "send"
	// MaySchedule is MaySend, and also permits sending, reading, canceling and delivering the topic's jobs,
	// which are the records with an ID or a due time of package service.
	MaySchedule Activity = "schedule"
	// MayConsume permits reading a topic, as a member of Group if that is set.
	MayConsume Activity = "consume"
	// MayHandle permits creating a topic and handling it as Group, with the group's retries, dead letters and
	// transactions, and reading the topic's pending jobs. A handler also needs MaySend or MaySchedule for each
	// topic that it sends to.
	MayHandle Activity = "handle"
	// MayKeepState permits a handler to update a state per key. Other readers of the state need MayConsume.
	MayKeepState Activity = "state"
	// MayRunCron permits running a recurring job.
	MayRunCron Activity = "cron"
	// MayRelayOutbox permits running the relay of a SQL outbox, which also needs MaySend for its topics.
	MayRelayOutbox Activity = "outbox"
	// MayRunProcess permits running a process of package service, with its timers. It also needs MayKeepState for
	// its state, and MayHandle for each input, with the Group "<process>.inputs".
	MayRunProcess Activity = "process"
	// MayTrim permits deleting the handled records of a topic, as service.Topic.KeepUntilHandled does. That
	// includes reading and deleting the topic, and describing the cluster and all groups.
	MayTrim Activity = "trim"
)

// Grant creates the ACLs of grants, like [Client.CreateACLs].
func (c *Client) Grant(ctx context.Context, grants ...Grant) error {
	parsed, err := parseGrants(grants)
	if err == nil {
		var change acl.Change
		for _, g := range parsed {
			change.Create = append(change.Create, g.Entries()...)
		}
		err = c.router.ACLs().Change(ctx, change)
	}
	return cluster.WrapError("grant", err)
}

// Revoke deletes the ACLs of grants, except for those that the principal's other grants need. It ignores a
// grant that has not been given. An ACL is stored only once, so it is deleted even if [Client.CreateACLs] has
// created it too.
func (c *Client) Revoke(ctx context.Context, grants ...Grant) error {
	return cluster.WrapError("revoke", c.revoke(ctx, grants))
}

func (c *Client) revoke(ctx context.Context, grants []Grant) error {
	parsed, err := parseGrants(grants)
	if err != nil {
		return err
	}
	policy, err := c.router.ACLs().List(ctx)
	for revocation := grant.NewRevocation(policy, parsed); err == nil; {
		change, done := revocation.Step(policy)
		if done {
			break
		}
		if err = c.router.ACLs().Change(ctx, change); err == nil {
			policy, err = c.router.ACLs().List(ctx)
		}
	}
	return err
}

// ACLs returns the ACLs that g stands for, in the form of [Permissions]. One of them has no effect, and only
// records the grant.
func (g Grant) ACLs() ([]ACL, error) {
	parsed, err := parseGrants([]Grant{g})
	if err != nil {
		return nil, cluster.WrapError("grant", err)
	}
	var acls []ACL
	for _, e := range parsed[0].Entries() {
		acls = append(acls, aclOf(e))
	}
	return acls, nil
}

// Grants returns the grants that have been given and not revoked, even if some of their ACLs have been deleted.
func (p Permissions) Grants() (grants []Grant) {
	for _, a := range p.ACLs {
		if entries, err := aclEntries([]ACL{a}); err == nil {
			if g, ok := grant.FromMarker(entries[0]); ok {
				grants = append(grants, Grant{g.Principal, Activity(g.Activity), g.Name, g.Group})
			}
		}
	}
	return grants
}

func parseGrants(grants []Grant) (parsed []grant.Grant, err error) {
	for _, g := range grants {
		next := grant.Grant{Principal: acl.FullPrincipal(g.Principal), Activity: string(g.May), Name: g.Name, Group: g.Group}
		parsed, err = append(parsed, next), cmp.Or(err, next.Validate())
	}
	return parsed, err
}

// A Request describes an operation that a client wants to perform. See [Config.Authorize].
type Request struct {
	// Peer is the client's identity, as verified by the transport. Peer.Name is the first name in
	// its certificate. Peer is zero if the transport does not authenticate clients.
	Peer transport.Peer

	Operation Operation
	Topic     string // empty unless the operation concerns one topic
	Group     string // empty unless the operation concerns one group

	// Transaction is the transactional ID for OpTransact. It is empty if the client has generated
	// the ID, as a [Transactor] without TransactorConfig.ID does.
	Transaction string
}

// An Operation is the kind of access that a [Request] needs.
type Operation string

// A producer needs OpWrite. A consumer needs OpRead, and also OpJoin if it is in a group. A client
// that may read a topic or join a group may also describe it. A transaction needs OpTransact in
// addition.
const (
	OpRead     Operation = "read"     // read the records of a topic
	OpWrite    Operation = "write"    // write records to a topic
	OpCreate   Operation = "create"   // create a topic
	OpAlter    Operation = "alter"    // change the configuration of a topic, or add partitions
	OpDelete   Operation = "delete"   // delete a topic, or its oldest records
	OpJoin     Operation = "join"     // be a member of a group, and commit offsets for it
	OpDescribe Operation = "describe" // see the offsets of a topic, the members and offsets of a group, or the names of all groups and transactions
	OpOperate  Operation = "operate"  // reassign replicas, move or elect leaders, change voters, remove brokers, report backups, repair replicas, and abort or delay transactions
	OpTransact Operation = "transact" // use a transactional ID
)

// guardAuthorize makes a panic in authorize deny the request. It returns nil if authorize is nil.
func guardAuthorize(authorize func(Request) error, logger *slog.Logger) func(Request) error {
	if authorize == nil {
		return nil
	}
	panics := &callback.Reporter{Logger: logger}
	return func(r Request) (err error) {
		defer panics.Deny("Config.Authorize", &err)
		return authorize(r)
	}
}

// adaptAuthorize converts Config.Authorize to the form that internal packages use. It returns nil
// if authorize is nil.
func adaptAuthorize(authorize func(Request) error) cluster.AuthorizeFunc {
	if authorize == nil {
		return nil
	}
	return func(peer transport.Peer, op, topic, group string) error {
		if Operation(op) == OpTransact {
			return authorize(Request{Peer: peer, Operation: OpTransact, Transaction: group})
		}
		if target, ok := topics.DeliveryTarget(topic); ok && Operation(op) == OpWrite {
			if err := authorize(Request{Peer: peer, Operation: OpWrite, Topic: target}); err != nil {
				return err
			}
		}
		return authorize(Request{Peer: peer, Operation: Operation(op), Topic: topic, Group: group})
	}
}
