// Package deploy (engine internals) decides what happens when a deploy or a rollback changes what runs under a name.
//
// A [Descriptor] says what a name is in one build. A [Change] holds the former and the current
// descriptor, and the facts that the caller has read from stored progress. The table in rules.go maps
// it to a [Verdict]: continue, warn, wait, or pause with a remedy. The table needs no I/O.
//
// A stored descriptor is only a hint, because builds of release 0.5.0 keep or erase it, whatever they
// run. So it can cause a warning, and nothing else. Every rule that stops handlers needs a fact from
// the commits of a group or the claim on a state, which all releases maintain.
package deploy
