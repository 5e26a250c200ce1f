// Package platform tests the behaviour that depends on the operating system or the size of an int.
// It is one package, so that CI links one binary per platform.
//
// Its model checks that brokers keep running, and keep their records, while other programs block their files as on
// Windows.
package platform
