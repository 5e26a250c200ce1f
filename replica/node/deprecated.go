package node

// Led is the former name of [LeaderLog].
//
// Deprecated: Use LeaderLog.
type Led = LeaderLog

// WakeParked is a former name.
//
// Deprecated: Use [Replica.WakeDelayedFetches].
func (r *Replica) WakeParked() { r.WakeDelayedFetches() }
