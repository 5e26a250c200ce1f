// Package connectivity (engine internals) finds the brokers that are running, but from which other brokers cannot replicate. It does
// no I/O and reads no clock.
//
// Heartbeats do not reveal such a broker, because it sends them itself and they are small. Its name may not
// resolve, or its links may drop large packets. So each broker has a [Monitor], which probes its links to other
// brokers once something has failed. Heartbeats carry each monitor's [Report] to the controller, which decides by
// the [Graph] of all reports. A healthy cluster sends no probes.
//
// A link leads from the broker that fetches to the broker that responds.
//
//	N1  A link is suspect from a failed fetch or probe, or a client's complaint, until a probe succeeds. It is
//	    probed meanwhile. While real requests fail on a suspect link, after a session has timed out, and while one
//	    broker is fenced and another unreachable, the controller asks all brokers to probe all their links (a survey).
//	N2  A probe is a fetch without partitions, padded in both directions to more than a packet. It needs no
//	    disk, and blocks no real fetch if it is lost. A large fetch response counts as a successful probe.
//	N3  A broker is unreachable once at least two probes in a row have failed, over twice the probe timeout.
//	    A dead broker is therefore fenced first.
//	N4  A broker is reachable if a probe has succeeded more recently than any verdict of N3 could form, and
//	    probes have succeeded without a gap for as long as such a verdict can be outdated. Faults that begin or
//	    end on several links at once thus never make one link look better than another. A verdict can span two
//	    faults, so a success counts for only one probe timeout, unless the link is narrow.
//	N5  A leader is cut off if too few of its replicas remain without those that report it as unreachable, and
//	    a link to it is stalled (N9). A missing report, as from release 0.6.0, counts in its favour.
//	N6  A successor needs enough replicas that report it as reachable. A missing report counts against it.
//	N7  A broker whose metadata is behind and does not advance, while the controller is unreachable, gives up its
//	    lease, so that it misleads no client. It may not know its roles, so it counts as cut off where it leads,
//	    and as absent elsewhere. It is not fenced, which would take partitions offline that it serves alone.
//	N8  A replica outside the ISR does not fetch from a new, unreachable leader for one probe timeout. It could
//	    rejoin just before the retry of a large record, which would then wait again. If the link loses real
//	    fetches, the pause lasts while the replica is not needed for MinISR, because its records would block
//	    the fetches that it shares with replicas in the ISR.
//	N9  A link to an unreachable broker is stalled while real requests fail too: the latest fetch, the retries
//	    of some fetches, a client's batch, or the metadata (N7). Probes alone thus replace no leader whose records
//	    are small enough to pass.
//	N10 On a narrow link, probes make fetches fail, which must not cause further probes. So for a while after a
//	    slow but successful probe, a suspicion starts nothing, and any successful fetch ends it.
//
// Rules C31 and C32 of package control apply N5 and N6. Probes affect only who leads, never what is committed.
package connectivity
