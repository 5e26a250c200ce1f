// Package identity (engine internals) decides whom a request may reach, and from whom it counts. It does no I/O and
// reads no clock, so brokers, clients and the simulator run the same code.
//
// An address is not an identity. A name may resolve to another broker or to another cluster, and a
// copy of a cluster's directories has the original's cluster, broker and directory IDs, and can reach
// the same epochs. A copy has only its incarnations and its addresses for itself.
//
// # Requests
//
// Every request that crosses a transport carries a [Stamp], and [Check] admits it before any handler
// sees it. A rejected request is not handled.
//
//	A1 A request takes effect only at the cluster and the broker that it names. Unless it may have
//	   been forwarded, the receiver must also have its address, which tells a broker from its copy.
//	A2 A message between brokers counts only from the incarnation that the receiver's metadata has
//	   registered. A broker's client may also send from the registered address, because a restart
//	   makes no copy. If the sender may have registered just now, the receiver first waits for its
//	   metadata. [Requirement] lists the exceptions.
//	A3 A leader serves a fetch only in the follower's registered broker epoch, also without a stamp.
//	A4 A voter that is in contact with the controller rejects the quorum messages and the registration
//	   of a copied directory, while the original runs unfenced at another address.
//
// Earlier releases skip a stamp and send none, so their requests are admitted.
//
// # Addresses
//
// The metadata of a copy starts with the original's addresses, and nothing on its disks tells it
// from a cluster that has moved. So in either case a broker needs evidence that an address is one of
// its own cluster. See [AddressBook].
//
//	A5 In a cluster that has moved, a broker uses and hands out only confirmed addresses. An address
//	   is confirmed if Config.Voters lists it for that broker, if it was registered after this
//	   incarnation, or if its broker and this incarnation have been unfenced together.
//	A6 The controller also confirms an address by a heartbeat. It unfences no broker while an unfenced
//	   one has an unconfirmed address. The original's brokers are therefore fenced first.
//	A7 Only the quorum's invitations go to unconfirmed addresses, because a broker without a vote may
//	   have stayed put during a move. It follows one only after it has lost its own voters. If it keeps
//	   responding that it has other voters, the invitations stop. See replica/quorum/invitation.go.
//
// # Clients
//
// A dialled client outlives its cluster. See [Lineage].
//
//	A8 Once none of its brokers responds, a client follows a cluster that has replaced its own: one
//	   that was restored or recovered from it, that was founded after the client lost contact, or that
//	   runs a release too old to say. It never returns to a cluster from which its present one was
//	   restored or recovered. To another former one it returns at once if the present one is empty,
//	   and after [ForeignClusterDelay] if the former one responds at a seed address, or has taken back
//	   an address of its brokers.
//	A9 It never follows any other cluster. Its calls fail and name that cluster, until its own responds.
//
// A non-voter accepts an invitation (A7) if its voters are silent for five election timeouts, or 20 at its start, unless
// it has declined the invitations of that controller before.
package identity
