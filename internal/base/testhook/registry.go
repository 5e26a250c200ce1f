// Package testhook connects package samsatest to the producers, consumers and handlers of the
// clients in a test cluster. They report their activity to a [Registry], and consult it for injected
// faults. Outside such a cluster the registry is nil, and they do neither.
package testhook

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// A Registry is shared by the clients of one test cluster. It is safe for concurrent use.
type Registry struct {
	Producers Set[Producer]
	Consumers Set[Consumer]
	Handlers  Set[Handler]
	Tables    Set[Table]
	Endpoints Set[Endpoint]

	// WatchClock makes the test fail instead of hanging if a Kafka client stops its virtual time.
	WatchClock func()

	TopicWaits     Set[TopicWait]
	TopicWaitAdded chan struct{} // capacity 1, or nil

	mu     sync.Mutex
	faults []Fault // armed and not yet triggered, oldest first
}

// A Provider is a client's router, which connects its producers and consumers to a test cluster.
type Provider interface {
	// TestHooks returns the registry of the client's test cluster, or nil.
	TestHooks() *Registry
	// TestObserver returns the observer of a client that a test has deployed, or nil.
	TestObserver() Observer
}

// A Set holds the current items of one kind, such as the open producers. The zero value is empty.
// Every package that uses a client compiles its methods again, so they call no generic code.
type Set[T any] struct {
	mu    sync.Mutex
	items list.List
}

// Add adds an item, and returns a function that removes it and may be called more than once.
func (s *Set[T]) Add(item T) (remove func()) { return pushBack(&s.mu, &s.items, item) }

func pushBack(mu *sync.Mutex, items *list.List, item any) (remove func()) {
	mu.Lock()
	defer mu.Unlock()
	e := items.PushBack(item)
	return func() {
		mu.Lock()
		defer mu.Unlock()
		items.Remove(e)
	}
}

// All returns the items in the order in which they were added.
func (s *Set[T]) All() []T {
	s.mu.Lock()
	all := make([]T, 0, s.items.Len())
	for e := s.items.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(T))
	}
	s.mu.Unlock()
	return all
}

// A Producer is an open producer.
type Producer struct {
	// Pending returns the topics with records whose results have not been reported yet.
	Pending func() []string
}

// A Consumer is an open consumer.
type Consumer struct {
	Observer Observer // of its client, or nil
	State    func() ConsumerState
	Seek     func(p Partition, offset int64) error
	// SyncMetadata brings the client's metadata up to date. It is nil unless the consumer subscribes
	// to patterns, whose matches depend on that metadata.
	SyncMetadata func(context.Context) error
}

// A Partition identifies a partition by topic name and partition number.
type Partition struct {
	Topic  string
	Number int
}

// ConsumerState is a consistent snapshot of a consumer.
type ConsumerState struct {
	Group, Member string      // empty without a group
	Topics        []string    // the topics of which it, or its group, reads every partition
	Partitions    []Partition // the partitions that its configuration lists
	Uncommitted   bool        // it reads past open transactions

	Reader      int64 // ID of the goroutine that began the latest loop or Poll; 0 before the first
	Reading     bool  // a loop or Poll is running
	Processing  bool  // the application has received records, and has not requested more
	Rebalancing bool  // the consumer is joining or leaving its group, or changing its partitions
	Positions   []Position
}

// A Position is a consumer's progress in one of its partitions.
type Position struct {
	Partition
	TopicID [16]byte
	Next    int64 // the next offset to deliver; -1 if it is not known yet
	Paused  bool
}

// A Table is an open table.
type Table struct {
	Topic string
	// Sync waits until the table has read up to the stable offsets.
	Sync func(context.Context) error
	// BusyWatchers returns the IDs of the goroutines whose Watch loops have changes to process.
	BusyWatchers func() []int64
	// AdvanceClock tells the table that its topic is about to be compacted as if d had passed.
	AdvanceClock func(d time.Duration)
}

// A Handler is a call of handle.Run that has not returned.
type Handler struct {
	Group string
	State func() HandlerState
}

// HandlerState is a consistent snapshot of a handler's work on the records that its consumer has
// delivered. The consumer reports the undelivered ones.
type HandlerState struct {
	// Busy says what the handler is doing, such as "is handling 2 records". It is empty only if the
	// handler will do nothing but commit until a record arrives or a waiting one is due.
	Busy string
	// Waiting lists records that wait for a time. If there are many, it may omit all but the
	// earliest retry and the earliest scheduled record.
	Waiting []WaitingRecord
}

// A WaitingRecord is a record that a handler will start at a known time.
type WaitingRecord struct {
	Partition
	Offset int64 // -1 if the handler does not keep it in memory
	Due    time.Time
	Retry  bool // an attempt has failed or was postponed; otherwise the sender scheduled the record

	AwaitsBatch bool   // it waits for the next call of a batch handler, which counts as a retry
	LastError   string // of the partition's latest failed attempt, which may have been for another record
}
