//go:build !unix

package log

// processFileLimit returns the assumed limit on this process's open files.
func processFileLimit() int { return 2 * defaultFileLimit }
