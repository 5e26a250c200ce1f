package cluster

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// RootFuncs gives access to the unexported parts of the root package's types, which this package cannot
// name. Call them through package unexported, which has their types and contracts.
type RootFuncs struct {
	Client             func(client any) ClientInternals
	Consumer           func(consumer any) *consume.Consumer
	Table              func(table any) TableInternals
	NewConsumer        func(client, cfg any, internals ConsumerInternals) (consumer any, _ error)
	NewProducerFor     func(client any, purpose partition.Purpose) (producer any, _ error)
	SetRecordTopicID   func(record any, id partition.UUID)
	ValidateRecord     func(ctx context.Context, producer, record any) error
	SendBounded        func(ctx context.Context, producer, record any, done func(error))
	StoreInTransaction func(tx, records any) error
	ResetPosition      func(ctx context.Context, p, start any) (any, error)

	NewMemberTransactor func(client, cfg any) (transactor any, _ error)
	MaxTransactionBytes func(transactor any) int
}

// Root is set while the root package is initialized, and never changes afterwards.
var Root RootFuncs

// RegisterRoot sets [Root]. The root package calls it from a variable declaration, which is why it has a result.
func RegisterRoot(funcs RootFuncs) struct{} {
	Root = funcs
	return struct{}{}
}

// ClientInternals holds the parts of a *samsa.Client that the upper layers need.
type ClientInternals struct {
	Router *Router
	Home   group.Home // the broker that owns the client; zero for a dialled client
	// Authorize is that broker's Config.Authorize. If it is nil, everything is allowed.
	Authorize AuthorizeFunc
	InMemory  bool   // that broker keeps its records in memory
	Dir       string // its directory, if that is on the file system of the OS
	Relay     Relay  // that broker; nil for a dialled client
	Backups   *Backups
	// HoldTopicCreation makes that broker create no topic until release is called. It is nil for a
	// dialled client.
	HoldTopicCreation func() (release func())
	// Disconnect fails the client's requests and undelivered records at once, without leaving its groups.
	// It is nil for a dialled client.
	Disconnect func()
	// LeaveGroups closes the client's consumers and transactors, as the first step of a broker's Shutdown
	// does. Its error has the last commits that were lost.
	LeaveGroups func(context.Context) error
	// Policy is [ACLClient.Policy].
	Policy func(context.Context) (*acl.Policy, error)
}

// ConsumerInternals holds the settings of a consumer that samsa.ConsumerConfig does not offer.
type ConsumerInternals struct {
	// MemberSuffix is appended to the random member ID. Handlers advertise their features in it.
	MemberSuffix string

	// See [consume.Config] for these.
	BufferBytes int
	Drainer     consume.Drainer
	OnUnread    func(p consume.TopicPartition, offsets int64)
}

// AuthorizeFunc is samsa.Config.Authorize with the fields of a samsa.Request as parameters. For the
// operation "transact", group is the transactional ID.
type AuthorizeFunc = func(peer transport.Peer, operation, topic, group string) error

// TableInternals gives package service access to a *samsa.Table.
type TableInternals struct {
	// Bytes estimates the table's memory, which counts toward the limit on state.
	Bytes func() int64
}

// HandlerClientKey is the context key of the *samsa.Client on which a handler runs.
type HandlerClientKey struct{}
