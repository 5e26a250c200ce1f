// Package bench benchmarks whole clusters, in part against a baseline that shows the limit of the
// machine. It contains only benchmarks. Their comments give the commands.
package bench
