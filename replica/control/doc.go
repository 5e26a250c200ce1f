// Package control is the decision-making half of the controller. Applications should not import
// this package, because only what package samsa names from it is stable.
//
// The controller is the one broker that registers and fences brokers, elects the leaders of
// partitions, and changes their replicas and ISRs.
//
// A [Controller] has one main method, [Controller.Step]. It does no I/O, reads no clock, starts
// no goroutine and uses no random numbers. So the same inputs, times and applied records always
// give the same outputs. Its shell proposes the resulting records to the controllers' quorum.
// It applies the committed records to the [partition.Table], and then tells the Controller.
//
// # Rules
//
// The controller handles one change at a time. It computes a change from applied state alone,
// and proposes it as one entry of records. It computes the next change only when that entry was
// applied, or is known never to be applied. So it never has to take back any state.
//
// Proposals of a deposed controller do no harm. Each record names the partition epoch that it
// expects, and the broker epoch of each member that it adds or elects.
//
//	C1  A fenced broker neither leads nor is in an ISR. After each applied entry the
//	    controller checks this again, until no such broker is left.
//	C2  Only an active member of the ISR is elected. If the ISR is empty, it is an active
//	    member of the ELR (see C19). A leader that is still valid stays.
//	C3  If ISR and ELR are both empty, the controller asks all of LastKnownELR how far their
//	    logs go. When every one has answered and none is damaged, the replica with the
//	    highest last epoch becomes leader and the only member of the ISR. Among equals the
//	    highest log end decides (balanced election, KIP-966).
//	C4  A broker stays fenced until it has applied its own registration and no longer asks
//	    to be fenced.
//	C5  A registration from the same directory replaces the previous incarnation. A
//	    registration from another directory must wait until the previous incarnation is
//	    fenced, and all its copies are suspect. A repeated registration of the same
//	    incarnation is a retry. Any other registration must be of a later life of the
//	    directory. Otherwise its process is dead, or the directory is an old copy.
//	C6  A suspect replica leaves ISR and ELR in the entry of its registration.
//	C7  An ISR proposal counts only if it comes from the partition's leader, in its epoch,
//	    and is based on the current partition epoch. Every member must be active, and have
//	    the named broker epoch (KIP-497, KIP-903). If a member is the reason for a refusal,
//	    the partition epoch rises before the leader gets the answer. So a repeated copy of
//	    the proposal is refused too.
//	C8  Only the controller changes MinISR (KAFKA-16540). It never raises MinISR above the
//	    size of a partition's ISR.
//	C9  Every answer rests on applied state.
//	C10 A broker that wants to stop leads no partition that another broker could lead, and
//	    leaves every ISR that has another member. It may stop when every active broker has
//	    applied that. The entry that allows it also fences the broker.
//	C11 A reassignment is complete when the ISR has all added replicas, and MinISR members
//	    that stay. In the same change the removed replicas leave ISR and ELR, and the leader
//	    epoch rises. Until then the reassignment makes the ISR no smaller.
//	C12 If no replica can be elected, only an operator can have an incomplete replica
//	    elected. The partition is then recovering until its leader has reported.
//	C13 A broker whose disk is full leads no partition that another in-sync replica could
//	    lead. It leaves an ISR that has MinISR members without it, and joins none.
//	C14 A copy that must be rebuilt first leaves ISR and ELR, in a new leader epoch. If it
//	    led, another replica leads. If no other replica can lead, the copy stays in its set.
//	C15 An election may give records up, if it compared logs (C3) or an operator chose the
//	    leader (C12). The controller remembers the leader epoch of that election. In a
//	    compacted topic all other copies from before it are rebuilt.
//	C16 The topic of the consumer groups gets a third replica as soon as a third broker is
//	    active, by a reassignment that removes no replica. Its MinISR is the number of
//	    brokers that keep partitions, minus one, but at least 1 and at most 2.
//	C17 When reassignments have given all partitions of a topic the same number of replicas,
//	    the topic's Replicas becomes that number. A user's topic gets or loses replicas only
//	    on request.
//	C18 The level of the metadata rises when all registered brokers, fenced ones too, have
//	    read the higher level for 10 minutes. It rises at once if a request needs it, and in a new
//	    cluster. No record of a higher level is written before.
//	C19 Before an election from the ELR, the controller asks the replicas how far their logs
//	    go, and elects the member with the most complete log. It waits up to one session for
//	    absent members, and for the other replicas if there is only one member. A partition
//	    with a single replica does not wait.
//	C20 A member leaves the ELR if its log ends below an offset that a replica has seen
//	    committed since the last election of C15. If it was the last member, C3 asks all replicas.
package control
