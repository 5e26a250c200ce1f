//go:build !unix

package log

// processFiles returns how many files this process may have open.
func processFiles() int { return 2 * otherFiles }
