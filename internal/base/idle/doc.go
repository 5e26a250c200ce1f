// Package idle keeps loops and long polls asleep while they have nothing to do, so that an idle
// broker costs no CPU time, and a test can skip a year of virtual time.
//
// Both of its types leave out only events that would have had no effect. A [Ticker] drops the ticks
// that nobody has requested. A [Poll] that is parked stands for a series of requests with the same
// empty response.
//
// A broker has timers only for pending work. Each state machine announces its next deadline, and a background loop gets a
// tick at that deadline or after a change. Retention bounds and timeouts are those of a periodic loop.
//
// Within one process, a long poll that would get the same empty response again is parked: it stays pending, and neither
// side has a timer. When something happens, it is resumed, and both sides continue as if it had just been sent. Failures
// are then detected by the ordinary timeouts, so tests and production have the same failure detectors. These calls are
// parked:
//
//   - A broker's heartbeat, while the metadata and the controller do not change. Its session and its lease last.
//   - A client's fetch, metadata poll or group heartbeat, and a follower's fetch, while the serving broker's heartbeat is
//     parked, and none of its replicas changes. A member's session and lease last.
//   - A backup's report, on the same condition, if its store is a storetest.Memory that does not change. The archive
//     counts as up to date. Other stores are polled, because of the lease.
//   - The Raft leader's request to quiesce, while all brokers are voters, and have applied all entries. No voter ticks.
//
// A call is parked only if it goes to the client's own broker, or over a transport.Network without faults. Any change of
// that network resumes all its calls. Over TCP, all heartbeats and polls continue, even the controller's own unless it is
// the only voter, but TCP's own pings detect a dead peer (see [SilenceDetector]). So a consumer's fetch of idle
// partitions waits 5 s instead of 500 ms, and an idle Raft leader sends its heartbeats in pairs. It does so over other
// networks too, once no call has failed for a minute. The controller of several brokers checks once a day whether a group
// of handlers has stopped or been deleted.
//
// A real clock can step, and a machine can be suspended, without a timer noticing. So outside a synctest bubble, a
// deadline of the wall clock, such as that of retention or of a scheduled record, is compared with the clock every 10 or
// 30 s.
package idle
