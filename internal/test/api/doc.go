// Package api checks the source of all modules against the rules of the repository: the layers of
// imports, the purity of protocol code, and the promised API. It contains only tests.
package api
