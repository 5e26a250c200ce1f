// Package host runs a broker on behalf of a program. It is the code that samsa serve and package service
// share: the [Options] with their flags and variables, the refusal of unprotected ports, an [Instance] with
// its recovery, backup and shutdown, and the [Probes].
//
// Its errors name the flags of samsa serve. [Settings.Rename] rewrites them for a program without flags.
// A [SettingNamer] does the same for the fields that the engine's errors and log messages recommend.
//
// visitor_pages.go applies a visitor's ACLs to the page of samsa serve.
package host
