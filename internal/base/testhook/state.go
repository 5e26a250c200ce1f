package testhook

// StateCacheBytes replaces the size of the cache of state values, unless it is zero. It serves tests outside
// package service, which cannot import keystate. They may change it only while no handler runs.
var StateCacheBytes int
