package node

// Led is the former name of [LeaderLog].
//
// Deprecated: Use LeaderLog.
type Led = LeaderLog
