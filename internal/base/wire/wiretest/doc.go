// Package wiretest (engine internals) checks that message encodings stay compatible between
// releases, so that brokers of different releases can communicate. Applications should not import
// it.
package wiretest
