// Package backup continuously copies a cluster to a directory or an object store, and restores it.
package backup
