package topics

import "strings"

// DeliveryTarget returns the topic to which a scheduler delivers the records of the named one. A scheduler
// delivers with its own permissions, so whoever writes to its topics must be allowed to write there too.
func DeliveryTarget(name string) (target string, ok bool) {
	target, role := ParseName(name)
	return target, role.OfScheduler()
}

// TruncatedTarget is [DeliveryTarget] for a name that holds only a prefix of its target's. No scheduler runs for such
// a target, but a restore that renames a topic moves the pending jobs to these names.
func TruncatedTarget(name string) (prefix string, ok bool) {
	if len(name) != maxNameBytes {
		return "", false
	}
	if _, complete := DeliveryTarget(name); complete {
		return "", false
	}
	stem, hash := name[:maxNameBytes-2*hashBytes], name[maxNameBytes-2*hashBytes:]
	for _, suffix := range [...]string{commandSuffix, jobSuffix} {
		if prefix, ok = strings.CutSuffix(stem, suffix+"-"); ok && strings.Trim(hash, "0123456789abcdef") == "" {
			return prefix, true
		}
	}
	return "", false
}
