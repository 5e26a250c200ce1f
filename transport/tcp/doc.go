// Package tcp implements [transport.Transport] over TCP, with optional mutual TLS. Use it to
// connect brokers and clients that run in separate processes:
//
//	t, err := tcp.New(tcp.Config{})
//	broker, err := samsa.Open(ctx, samsa.Config{ID: 1, Addr: "127.0.0.1:7071", Voters: voters, Transport: t, Dir: "data"})
//
// The zero [Config] restricts connections to the loopback interface. To connect different machines,
// set [Config.TLS].
//
// # Addresses
//
// A broker's samsa.Config.Addr is its advertised address, which other processes dial. Host names
// are resolved again on every dial. By default the node also listens on that address. To listen on
// a different one, set [Config.Listener]: for example, a container that is reached at
// "orders-2.orders:7070" can pass a listener on ":7070".
//
// # Connections
//
// A node dials each node that it calls, and multiplexes concurrent requests and their responses
// over the connection. Requests that are marked [transport.Frame.Bulk] or are larger than 1 MiB use
// two separate connections, one for writing records and one for reading them. Heartbeats therefore
// never wait behind records, and reads never wait behind writes. A broker that suspects a link
// tests it on a further connection.
//
// If a connection breaks, the next call dials again. After three consecutive failed dials the node
// backs off exponentially, from about 10 ms to about 250 ms. During a backoff, calls fail
// immediately with the last dial error.
//
// Nodes implement [transport.Redialer]. Redial retires all connections to an address, at most once
// per second, and makes the node forget the last IP address that worked. Calls in flight finish.
//
// # Slow dials and failed lookups
//
// A dial consists of the DNS lookup, the TCP connect, the TLS handshake and Samsa's own handshake.
// A call waits about a second for it, and then fails with an error that names the unfinished step.
//
// After such a timeout, later calls also start a longer dial, which continues in the background.
// Its limit doubles with each of its timeouts, from 4 s to 30 s, and applies to all connections to
// the address. A successful dial lowers the limit again. The one-second dials continue meanwhile,
// so the longer one does not delay the connection to a peer that returns.
//
// If a lookup has no result after a second, or fails with any error but "no such host", the node
// dials the IP address of its last connection to that name that worked. It verifies the peer's
// certificate as it would after a lookup.
//
// # Certificates
//
// With [Config.TLS] set, connections use TLS 1.3 and both sides must present a certificate:
//
//	tcp.Config{TLS: tcp.Files("tls.crt", "tls.key", "ca.crt"), BrokerName: "broker.rides.internal"}
//
// A broker's certificate must contain the name [Config.BrokerName], and be valid for both server
// and client authentication. A client's certificate must have a different name, which keeps clients
// from impersonating brokers.
//
// [TCP.Join] returns an error if other nodes would reject the node's own certificate. After that
// the node checks its certificate periodically, and logs an error if it has been replaced by an
// invalid one or is close to expiry.
//
// When a peer's certificate expires, the node rejects new requests on its connections. Requests in
// flight get 30 s to finish.
//
// # Errors
//
// If nothing listens at the called address, the error matches [transport.ErrGone]. Any other error
// that matches [transport.ErrRefused] means only that the request was not handled: for example, the
// host name did not resolve, the node was overloaded, or the connection broke before the request
// was fully sent. A refusal at the last working IP address does not match ErrGone, because the peer
// may have moved.
package tcp
