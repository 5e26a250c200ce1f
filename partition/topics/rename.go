package topics

import "time"

const (
	// RenamedToHeader has the new name of a renamed group, in a record of its dead-letter topic with the
	// [DeadLetterEndKey].
	RenamedToHeader = "samsa-renamed-to"

	// RenameRetention is how long that record keeps the topic from being removed, so that a rollback finds it.
	RenameRetention = 7 * 24 * time.Hour
)
