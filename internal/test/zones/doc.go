// Package zones runs three instances of a service with round trips of 1 ms, in virtual time. It counts the requests that
// they exchange for a ride, and measures its latency. With -v it lists them by kind: 2 is a follower's fetch, 7 is Raft,
// and those from 32 on are in internal/protocol.
//
// These are the median latencies in milliseconds, and in parentheses the requests per ride, including heartbeats and
// polls:
//
//	rides per second  fsync   one handler  three handlers
//	20                0.1 ms  1.6 (5.6)    9.7 (29)
//	20                2 ms    3.5 (6.0)    25 (32)
//	1,000             2 ms    5.1 (4.0)    42 (9.0)
//
// With five brokers, a ride needs up to twice as many fetches. The handlers of a killed instance's partitions pause for
// 9.9 s.
package zones
