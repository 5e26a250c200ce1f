// Package broker serves the requests that reach a broker. The root package assembles it with a
// replica node and a metadata quorum.
//
// A [Server] dispatches incoming frames. Messages between brokers go to the node or the quorum.
// Client requests go through the table in table.go, which has one route for each method of package
// protocol, with its authorization policy and its handler.
//
// [Network] carries the broker's outgoing calls, [Coordinators] runs its group coordinators, and
// [LocalMetadataView] exposes its metadata to its own client.
//
// # Source files
//
//   - The intended receiver and the sender of a request: admission.go
//   - Authorization policies: policy.go
//   - The ACL that each request needs: authorizer_acl.go
//   - The metadata of dialled clients: metadata.go
//   - Resources that ACLs hide from responses: listings.go
//   - Whether a group is a topic's only reader: other_readers.go
//   - Requests relayed for another principal: envelope.go
//   - Calls that return while the disk hangs: detach.go
//   - The warning of a listed voter without a vote: listed_voter.go
package broker
