package cluster

import (
	"crypto/rand"

	"github.com/samsalog/samsa/partition"
)

// NewUUID returns a random UUID, which identifies a topic, a group member, a data directory or a
// broker incarnation.
func NewUUID() (id partition.UUID) {
	rand.Read(id[:]) // never returns an error; it crashes the program instead
	return id
}
