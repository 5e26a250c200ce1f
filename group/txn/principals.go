package txn

import (
	"crypto/sha256"

	"github.com/samsalog/samsa/partition"
)

// Principals identifies the remote client that has initialized a generated ID (rule T11). Each field is the
// [DigestOf] a principal, or zero.
type Principals struct {
	Sender partition.UUID // the client that sent the request to a broker; zero if a broker sent it
	User   partition.UUID // the Kafka client on whose behalf a listener sent it
}

// DigestOf returns the value that stands for a principal in [Principals].
func DigestOf(principal string) partition.UUID {
	sum := sha256.Sum256([]byte(principal))
	return partition.UUID(sum[:])
}

// Home stores p in the fields that a remote client leaves unused. Coordinators of release 0.4.0 keep them too.
func (p Principals) Home() Home { return Home{Directory: p.Sender, Incarnation: p.User} }

// PrincipalsOf is the inverse of [Principals.Home]. It is zero for an embedded client.
func PrincipalsOf(h Home) Principals {
	if h.isEmbedded() {
		return Principals{}
	}
	return Principals{Sender: h.Directory, User: h.Incarnation}
}

func (h Home) isEmbedded() bool { return h.Broker != partition.NoBroker }

// IsUnclaimed reports whether the ID's principal is unknown, because a broker of release 0.4.0 has initialized
// or described it. Only the secrecy of its name protects such an ID.
func IsUnclaimed(i *Info) bool {
	return i.Broker == partition.NoBroker && i.Claim == Home{}
}

// IsForeignTo reports whether the ID is a generated one of another principal, or of an embedded client.
func IsForeignTo(i *Info, principal string) bool {
	owners, digest := PrincipalsOf(i.Claim), DigestOf(principal)
	return IsRandomName(i.Name) && !IsUnclaimed(i) && owners.Sender != digest && owners.User != digest
}
