// Package cli holds what the command-line programs share: output, progress, exit codes, the syntax of
// values, and connecting to a cluster. Flags, signals and exiting stay with each program's main package.
package cli
