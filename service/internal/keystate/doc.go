// Package keystate stores the values of handle.RunState.
//
// The values are in a compacted topic. A [Binding] ties that topic to one group and one input, and
// fixes the home partition of each key for good. The member that owns partition n of the input keeps
// a [Store] for partition n of the state topic, and is its only writer.
//
// The owner topic also records which partitions of the input have had a transaction. If the group later
// has no commit for one of them, its handlers refuse to count its records again. It records
// the ID of each input with KeyHistory too, and the handlers refuse to continue on a topic that has replaced one.
//
// Besides values, a state topic has tombstones for keys with a reserved prefix, which no table shows:
// the barrier of each new owner, and a receipt for each dead letter that was sent back.
//
// # Lookups by key
//
// Where the brokers have an index by key, a store holds only a bounded cache and the number of its keys. A
// wrong response to a cache miss would reset a total or lose an update, so these rules apply:
//
//	V1  A new owner writes a barrier, and counts the keys once all records up to it are stable.
//	V2  A lookup waits for the barrier, and for each write of the owner that has left the cache. A write
//	    stays in the cache until it is committed.
//	V3  The response for a key is discarded if the owner has written that key since the request, even if
//	    the write has left the cache again.
//	V4  An uncached key is taken for absent without a lookup only while the cache holds every key that has
//	    a value. That never applies to a receipt, which has no value.
//	V5  A receipt exists if its key has any record. It is written and cached like a value, so V2 and V3
//	    cover it.
//	V6  A record is cached with its headers, which hold the timers of its key.
//	V7  A reader finds a key's home from the partition count of the claim, and uses that claim only for the
//	    topics that it names. Otherwise it asks all partitions.
//
// On Apache Kafka, owners and readers scan a partition instead, and keep the offset of each key.
//
// store.go and store_index.go hold an owner's memory, and read.go does its I/O. reader.go serves other
// readers. limit.go enforces the limit on keys, and adopt.go takes over a state topic that a reader has
// created.
package keystate

import (
	"strings"

	"github.com/samsalog/samsa/partition/topics"
)

const (
	reservedPrefix = topics.ReservedKeyPrefix
	barrierKey     = reservedPrefix + "barrier"
	receiptPrefix  = reservedPrefix + "letter/"
)

// IsReserved reports whether a key cannot have a value.
func IsReserved(key string) bool { return strings.HasPrefix(key, reservedPrefix) }
