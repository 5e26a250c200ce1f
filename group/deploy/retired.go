package deploy

import "strings"

// retiredPrefix begins the metadata of a commit whose progress another group has taken over. The commit
// stays, because a build of release 0.5.0 would otherwise start at the earliest record.
const retiredPrefix = "samsa-retired:"

// Retire returns commit metadata with the mark of a retired commit. A later commit or reset removes it.
func Retire(metadata string) string { return retiredPrefix + metadata }

// CutRetired returns the metadata that a commit had before [Retire].
func CutRetired(metadata string) (original string, retired bool) {
	return strings.CutPrefix(metadata, retiredPrefix)
}

// IsRetired reports whether commit metadata has the mark of [Retire].
func IsRetired(metadata string) bool { return strings.HasPrefix(metadata, retiredPrefix) }
