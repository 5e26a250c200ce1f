package group

// Given is a partition together with the member epoch since which its owner has held it.
//
// Deprecated: Use [AssignedPartition].
type Given = AssignedPartition
