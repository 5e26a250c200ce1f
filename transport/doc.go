// Package transport defines the interface with which an application connects brokers and clients, and
// implements it within one process.
//
// A [Transport] creates nodes. A [Node] sends requests to other nodes by address, and its [Handler]
// serves the requests that arrive at its own address.
//
// Requests and responses are frames. A [Frame] consists of a kind, an encoded message, and bulk
// data such as record batches, which is never copied within a process. A transport treats all three
// as opaque. It also knows nothing about brokers: mapping a broker ID to an address is the caller's
// job.
//
// [Network] is the in-process implementation. It runs the handler on the caller's goroutine, with
// no socket and no serialization. Tests can use it to inject faults: it can cut, delay, throttle
// and pause links, and detach a node as if its process had crashed. To connect separate processes,
// use [github.com/samsalog/samsa/transport/tcp].
//
// # Guarantees
//
//   - A response is delivered only to the call that sent its request, and at most once.
//   - Each [Node.Call] causes the request to be handled at most once.
//   - The error says whether the request was handled. If it matches [ErrRefused], the request was
//     not handled. If it is a [*RemoteError], the request was handled. After any other error the
//     outcome is unknown.
//   - The handler's context is canceled when the caller's context is done, when the link breaks, or
//     when either node closes.
//   - After [Node.Close] has returned, none of that node's handlers is running.
//
// # Limitations
//
// Calls run concurrently and are not ordered. A caller that needs ordering must put sequence
// numbers in its requests.
//
// A transport never retries. A caller that retries must allow for the first attempt having been
// handled too.
//
// A transport need not detect an unresponsive peer, so give every call a context with a deadline.
//
// # Implementing a transport
//
//   - Frames can be large: just under 72 MiB of Data, in addition to Head. A fetch response
//     collects up to 8 MiB, and its last batch can add another 64 MiB.
//   - A node's address is the one that other nodes call. The node may listen on a different one,
//     for example in a container.
//   - The from argument of a handler is the address that the caller claims. A transport that
//     authenticates callers also attaches a [Peer] to the handler's context, with [WithPeer].
//     A broker treats any caller with an address as a broker, and does not authorize its requests,
//     so such a transport must refuse a client that claims one.
//   - A transport does not recover from a panic in a handler. With [Network] the panic propagates
//     to the caller; with a socket transport it terminates the process.
//   - Nil and empty slices are equivalent, and the receiver may get either.
//   - When a caller abandons a call, the transport must notify the other node, which cancels the
//     handler's context. Closing the connection is enough, because brokers do not distinguish an
//     abandoned call from a broken link. The cause may be [ErrClosed] only if the handler's own
//     node has closed.
//   - Join must reject an address without a handler, and a handler without an address.
//   - If the transport can distinguish a closed node from a busy one, its nodes should implement
//     [GoneReporter].
//   - If the transport keeps connections to addresses that can move to another process, such as
//     host names, its nodes should implement [Redialer].
//
// Every implementation must pass the conformance suite in
// [github.com/samsalog/samsa/transport/transporttest]. The messages inside frames are encoded with
// package wire.
//
// Begin with that suite:
//
//	func TestConformance(t *testing.T) {
//		transporttest.Run(t, func(t *testing.T) transport.Transport { return newTransport() })
//	}
//
// It uses addresses such as "node-1", unless the transport implements transporttest.Addresser. The directory
// examples/https has a transport over HTTP/1.1 and HTTP/2. That limits each frame to 80 MiB, but not the number that
// authenticated callers send at once, and it does not reload certificates. Take particular care with these rules:
//   - Keep the elements of Frame.Data apart, in their order and including the empty ones. A broker finds the batches of a
//     partition by their index.
//   - Allow 72 MiB of Data, although the suite sends only 8 MiB.
//   - A blocked handler must not delay other calls.
//   - Keep the calls marked Bulk from delaying the others, as package tcp does. Otherwise heartbeats queue behind
//     fetches, and a member of a group can lose its session, even on a link with the minimum speed.
//   - Brokers take ErrRefused to mean that the peer is down, unless the node is a GoneReporter.
//   - A lost request need not be reported. Samsa detects that and retries it, though sometimes only after a minute.
//
// # Authenticating peers
//
// A broker treats every caller with a non-empty from address as another broker, and skips all permission checks. Pass an
// address to the handler only after you have verified that the caller is a broker. Neither the suite nor the broker
// checks that. Encryption and verifying the called broker are also the transport's job.
//
//	if peer.Addr != "" && !isBroker { // isBroker and peer.Name come from the caller's verified credentials
//		return transport.Frame{}, fmt.Errorf("%w: %q is not a broker", transport.ErrRefused, peer.Name)
//	}
//	return handler(transport.WithPeer(ctx, peer), peer.Addr, req)
//
// samsa.Config.Authorize receives the whole Peer. ACLs use the principal "User:" plus Peer.Name, and the host of
// Peer.Remote, which has the form host:port. A client without a name is User:ANONYMOUS. If the nodes have certificates,
// implement [CertificateReporter], so that the health checks warn before they expire.
//
// # Using a transport
//
// Set Transport in each broker's samsa.Config and each client's samsa.DialConfig, or for an App in service.Config.Broker.
// The App's address is SAMSA_ADVERTISE or Broker.Addr, and defaults to its entry in the voters. SAMSA_ADDR always
// connects over TCP, so give an App without a broker a Config.Client that you have dialed.
//
// App.Serve closes its port at the beginning of a stop, which the other brokers would take for a crash. So register an
// HTTP server that also carries the transport like this:
//
//	app.ServeWithTransport(server, "/samsa-transport", route)
//
// The route stays open until the broker has handed over its partitions. Without an App, call Broker.Shutdown before you
// shut down the server.
//   - The route bypasses the server's Handler and its middleware, so it must authenticate its callers.
//   - The port opens in App.Run. Do not wait for the cluster before that, but in a function passed to App.Go.
//   - Leave the server's WriteTimeout unset, because brokers use long polls.
//   - Prefer HTTP/2. With HTTP/1.1, each canceled call costs a connection, and the handler notices the cancellation only
//     if the route has read the whole body.
package transport
