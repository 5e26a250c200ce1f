package topics

// CopiesStem reports whether a name is that of a topic to which handlers, share groups or processes copy the
// records of their inputs: dead letters, requeued records, retries or an inbox. The stem is the name without its
// hash, and so has only the owner and the role.
//
// Unlike [Classify], it goes by the name alone, so that a permission does not depend on which topics exist.
func CopiesStem(name string) (stem string, ok bool) {
	switch _, role := ParseName(name); role {
	case DeadLetters, Requeue:
		return name, true
	case Forward, Wait, Inbox:
		return name[:len(name)-2*hashBytes], true
	default:
		return "", false
	}
}
