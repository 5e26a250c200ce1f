// Package handover moves the positions in an input between a handler and a process with the same name.
//
// The handler commits them in group NAME, and the process in NAME.inputs. One of the two commits of
// a partition is live, and the other is missing or retired; see [deploy.Retire]. These rules apply:
//
//	H1  A side joins its group only while it needs no position of the other, and unless it alone has
//	    live commits, only while the other has no members. It checks that again at each assignment,
//	    as a member, so at most one of two sides that start together handles records.
//	H2  Positions move only once the other side has no members, no offsets in an open transaction, and
//	    no work that they do not reflect: dead letters, jobs, records in the inbox, and timers.
//	H3  A move copies the commits, and then retires the originals. Both steps fail if their group has
//	    a member. A crash between them leaves two equal commits, from which either side may continue.
//	H4  Of two live commits, the own one counts unless it is behind and no newer. A reset makes a
//	    commit live, so it wins. Builds of release 0.5.0 leave both live.
//
// plan.go has these rules without I/O, and work.go finds the unfinished work. Package group/deploy
// turns their results into verdicts.
package handover
