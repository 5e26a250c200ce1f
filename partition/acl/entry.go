// Package acl (engine internals) implements Kafka's model of access control lists. A [Policy] makes the decisions of Kafka's
// StandardAuthorizer with allow.everyone.if.no.acl.found=false: a super user may do anything, and any other
// caller needs an ACL that allows the operation and none that denies it.
//
// The package does no I/O. The cluster's policy is part of its metadata (partition/acl.go).
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// A ResourceType is a kind of resource. The values are those of Kafka's protocol.
type ResourceType int8

// The resource types. ACLs of the last two are stored for Kafka's tools, but no request needs them.
const (
	AnyResourceType ResourceType = iota + 1 // only in a Filter
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	UserResource
)

var resourceTypeNames = [...]string{
	Topic: "topic", Group: "group", Cluster: "cluster", TransactionalID: "transactional ID", DelegationToken: "delegation token", UserResource: "user",
}

// Valid reports whether an [Entry] may have the type t.
func (t ResourceType) Valid() bool { return t >= Topic && t <= UserResource }

func (t ResourceType) String() string {
	if !t.Valid() {
		return "resource type " + strconv.Itoa(int(t))
	}
	return resourceTypeNames[t]
}

// An Operation is a kind of access to a resource. The values are those of Kafka's protocol.
type Operation int8

// The operations. ACLs of the last three are stored for Kafka's tools, but no request needs them.
const (
	AnyOperation Operation = iota + 1 // only in a Filter
	All
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

var operationNames = [...]string{
	All: "All", Read: "Read", Write: "Write", Create: "Create", Delete: "Delete", Alter: "Alter", Describe: "Describe",
	ClusterAction: "ClusterAction", DescribeConfigs: "DescribeConfigs", AlterConfigs: "AlterConfigs", IdempotentWrite: "IdempotentWrite",
	CreateTokens: "CreateTokens", DescribeTokens: "DescribeTokens", TwoPhaseCommit: "TwoPhaseCommit",
}

// Valid reports whether an [Entry] may have the operation op.
func (op Operation) Valid() bool { return op >= All && op <= TwoPhaseCommit }

// String returns the name that Kafka's tools use.
func (op Operation) String() string {
	if !op.Valid() {
		return "operation " + strconv.Itoa(int(op))
	}
	return operationNames[op]
}

// Names with a special meaning.
const (
	ClusterName = "kafka-cluster"  // the only resource of type Cluster
	Wildcard    = "*"              // every host or, as a literal name, every resource of a type
	AnyUser     = "User:*"         // every caller, including Anonymous
	Anonymous   = "User:ANONYMOUS" // a caller that has not authenticated
)

// A Resource is the object of an operation.
type Resource struct {
	Type ResourceType
	Name string
}

// ClusterResource is the object of operations on the cluster as a whole.
var ClusterResource = Resource{Cluster, ClusterName}

func (r Resource) String() string {
	if r == ClusterResource {
		return "the cluster"
	}
	return fmt.Sprintf("%v %.300q", r.Type, r.Name)
}

// A Caller is the sender of a request.
type Caller struct {
	Principal string // see [User]
	Host      string // an IP address without a port; empty if unknown
}

// User returns the principal of an authenticated name, or [Anonymous] if the name is empty.
func User(name string) string {
	if name == "" {
		return Anonymous
	}
	return "User:" + name
}

// FullPrincipal expands the shorthand "alice" to "User:alice".
func FullPrincipal(s string) string {
	if s == "" || strings.Contains(s, ":") {
		return s
	}
	return User(s)
}

// An Entry is one ACL.
type Entry struct {
	Principal string // "User:alice", or AnyUser
	Host      string // an IP address, a network such as "10.0.0.0/8", or Wildcard
	Resource  Resource
	Prefixed  bool // the entry covers all resources whose names start with Resource.Name
	Operation Operation
	Deny      bool
}

// ErrInvalid matches the errors for an entry, filter or change that is malformed or exceeds a limit.
var ErrInvalid = errors.New("invalid ACL")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Validate returns an error if Kafka would refuse to create e, or if a name exceeds [MaxNameLength].
func (e Entry) Validate() error {
	switch r := e.Resource; {
	case !r.Type.Valid():
		return invalidf("unknown %v", r.Type)
	case !e.Operation.Valid():
		return invalidf("unknown %v", e.Operation)
	case r.Name == "":
		return invalidf("the name of the %v is empty; %q stands for all", r.Type, Wildcard)
	case r.Type == Cluster && r.Name != ClusterName:
		return invalidf("the name of the cluster is always %q, not %.300q", ClusterName, r.Name)
	case e.Host == "" || strings.Contains(e.Host, "/") && !parseHost(e.Host).IsValid():
		return invalidf("host %.300q is not an IP address, a network such as 10.0.0.0/8, or %q", e.Host, Wildcard)
	}
	return cmp.Or(validatePrincipal(e.Principal), validateLength("host", e.Host), validateLength("resource name", e.Resource.Name))
}

// CheckEffective returns an error if e would not match what its author probably means. Kafka accepts such entries,
// so only Samsa's own API refuses them.
func (e Entry) CheckEffective() error {
	switch {
	case !isUser(e.Principal):
		return invalidf("principal %.300q does not have the form User:NAME", e.Principal)
	case e.Host != Wildcard && !parseHost(e.Host).IsValid():
		return invalidf("host %.300q is neither an IP address nor a network", e.Host)
	case e.Resource.Type == Topic && strings.Contains(e.Resource.Name, Wildcard) && !e.isWildcard():
		return invalidf("no topic matches %.300q; use a prefix without the asterisk, or the literal name %q", e.Resource.Name, Wildcard)
	}
	return nil
}

func isUser(principal string) bool {
	name, ok := strings.CutPrefix(principal, "User:")
	return ok && name != ""
}

func validatePrincipal(principal string) error {
	if !strings.Contains(principal, ":") {
		return invalidf("principal %.300q does not have the form User:NAME", principal)
	}
	return validateLength("principal", principal)
}

func validateLength(field, value string) error {
	if len(value) > MaxNameLength {
		return invalidf("the %s has %d bytes, and the limit is %d", field, len(value), MaxNameLength)
	}
	return nil
}

// String returns a description such as `allow User:alice Read on topic "rides"`.
func (e Entry) String() string {
	permission, resource, host := "allow", e.Resource.String(), ""
	if e.Deny {
		permission = "deny"
	}
	if e.Prefixed {
		resource = fmt.Sprintf("%v prefix %.300q", e.Resource.Type, e.Resource.Name)
	}
	if e.Host != Wildcard {
		host = " from " + quoteUnlessPlain(e.Host)
	}
	return fmt.Sprintf("%s %s %v on %s%s", permission, quoteUnlessPlain(e.Principal), e.Operation, resource, host)
}

// quoteUnlessPlain keeps a name from being mistaken for a part of the message that contains it.
func quoteUnlessPlain(s string) string {
	if quoted := fmt.Sprintf("%.300q", s); s == "" || quoted[1:len(quoted)-1] != s || strings.Contains(s, " ") {
		return quoted
	}
	return s
}

func (e *Entry) isWildcard() bool { return !e.Prefixed && e.Resource.Name == Wildcard }

func (e *Entry) deniesTopicRead() bool {
	return e.Deny && e.Resource.Type == Topic && e.coversOperation(Read)
}

// coversName reports whether the resource pattern of e matches a name.
func (e *Entry) coversName(name string) bool {
	if e.Prefixed {
		return strings.HasPrefix(name, e.Resource.Name)
	}
	return e.Resource.Name == name || e.Resource.Name == Wildcard
}

// coversOperation reports whether e applies to op. Only an entry that allows implies other operations.
func (e *Entry) coversOperation(op Operation) bool {
	switch own := e.Operation; {
	case own == op || own == All:
		return true
	case e.Deny:
		return false
	case op == Describe:
		return own == Read || own == Write || own == Delete || own == Alter
	default:
		return op == DescribeConfigs && own == AlterConfigs
	}
}
