package groups

// ConsumerSessionTimeout is the session timeout of every group with the consumer protocol.
const ConsumerSessionTimeout = consumerSessionTimeout
