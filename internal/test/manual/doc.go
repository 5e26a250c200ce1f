// Package manual checks the README, the changelog and the pages under docs against the source:
// their links, paths, commands, Go code and reference tables. It contains only tests.
package manual
