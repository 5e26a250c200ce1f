package testhook

import "sync/atomic"

// KeyIndexHidden, if set, reports whether the clients of a cluster must act as on Apache Kafka, which has no key index.
var KeyIndexHidden atomic.Pointer[func(cluster [16]byte) bool]
