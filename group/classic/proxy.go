package classic

// IsProxyID reports whether a listener has generated a member ID for the proxy of a Kafka client. Such an ID
// consists of two random base32 strings, joined by a hyphen. All releases must recognize it in the same way.
func IsProxyID(id string) bool {
	const randomLength = 26
	return len(id) == 2*randomLength+1 && id[randomLength] == '-'
}
