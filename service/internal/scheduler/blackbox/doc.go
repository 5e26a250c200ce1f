// Package blackbox tests package scheduler on whole brokers. These tests import packages above it, which
// would be compiled again if the tests stood beside its internal ones.
package blackbox
