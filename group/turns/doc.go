// Package turns (engine internals) shares one reader among partitions, so that a live partition does not wait for backlogs.
// Consumers, their fetches and handlers all follow its rule:
//
// Waiting partitions get equal shares, in regular turns. The light ones, whose lag is far below the
// average, share another half of the reader in extra turns, and have a reserve of memory.
//
// A [Lag] says whether a partition is light, a [Queue] whose turn it is, and a [Memory] who may exceed a
// limit. The package does no I/O and reads no clock. Its types are not safe for concurrent use.
//
// A turn has at most 16 records. A partition's lag is the highest since it last caught up, or since a Seek. It is light
// if that is under a quarter of the average, or under half for up to 256 records. Light partitions get their extra turns
// in the order of their lag, the lowest first. Backlogs that do not fit into a consumer's memory together alternate by
// whole batches, and records that do not fit are fetched again.
package turns
