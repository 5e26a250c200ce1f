package sqlkind

import (
	"errors"
	"slices"
	"strings"
)

// IsConflict reports whether a transaction has lost against another one.
func IsConflict(err error) bool {
	return hasState(err, "40001", "40P01") ||
		hasText(err, "Error 1213 (40001)", "Error 1020 (HY000)", "database is locked")
}

// IsOutOfConnections reports whether the server has refused a connection because it, the database
// or the user has too many.
func IsOutOfConnections(err error) bool {
	return hasState(err, "53300") || hasText(err, "Error 1040", "'max_user_connections'")
}

// IsUnknownSavepoint recognizes that error of MySQL.
func IsUnknownSavepoint(err error) bool { return hasText(err, "Error 1305") }

// hasState recognizes the errors of the common PostgreSQL drivers.
func hasState(err error, states ...string) bool {
	var coded interface{ SQLState() string }
	return errors.As(err, &coded) && slices.Contains(states, coded.SQLState())
}

// hasText is for the errors of MySQL and SQLite, which have no common method.
func hasText(err error, texts ...string) bool {
	return err != nil && slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(err.Error(), text)
	})
}
