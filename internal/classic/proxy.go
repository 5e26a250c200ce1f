package classic

// A listener joins a group with a proxy member for a client of the consumer protocol (KIP-848). If
// the listener or the coordinator runs an earlier release, it does so for classic clients too. All
// releases must recognize these members in the same way.

// ProxyInstanceID is the instance ID of a proxy that stands for all clients of a group, because one
// of them assigns. All such proxies share it, so that a group has at most one.
const ProxyInstanceID = "kafka-clients"

// IsProxyID reports whether a listener has generated a member ID for a proxy. Such an ID consists
// of two random base32 strings, joined by a hyphen.
func IsProxyID(id string) bool {
	const randomLength = 26
	return len(id) == 2*randomLength+1 && id[randomLength] == '-'
}
