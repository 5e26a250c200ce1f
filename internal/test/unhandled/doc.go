// Package unhandled tests that the default retention, and eviction from memory, wait for handlers.
package unhandled
