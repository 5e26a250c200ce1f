// Package member (engine internals) holds a broker's side of cluster membership: registration,
// heartbeats and reports of damaged replicas. Applications use package samsa instead.
//
// A [Member] does no I/O. The broker or the simulator sends the requests and passes it the
// responses.
package member
