package sqlkind

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// IsConflict reports whether a transaction has lost against another one.
func IsConflict(err error) bool {
	return hasState(err, "40001", "40P01") ||
		hasText(err, "Error 1213 (40001)", "Error 1020 (HY000)", "database is locked")
}

// IsOutOfConnections reports whether the server or PgBouncer has refused a connection because it,
// the database or the user has too many.
func IsOutOfConnections(err error) bool {
	if hasState(err, "08P01") { // PgBouncer has one state for all its errors
		return hasText(err, pgBouncerLimits...)
	}
	return hasState(err, "53300") ||
		hasText(err, "Error 1040", "'max_user_connections'", "'max_connections_per_hour'")
}

var pgBouncerLimits = []string{
	"max_client_conn", "max_db_client_connections", "max_user_client_connections",
	"query_wait_timeout", // no connection to the server has become free

	// PgBouncer may forward the server's refusal without its state.
	"too many clients", "too many connections", "remaining connection slots",
}

// IsReadOnly reports whether a write was refused because the server, the session or the transaction
// is read-only.
func IsReadOnly(err error) bool {
	if hasText(err, "Error 1290") { // it names the option that prevents the statement
		return hasText(err, "--read-only", "--super-read-only")
	}
	return hasState(err, "25006") || errors.Is(err, errStandby) || IsSerializableOnStandby(err) ||
		hasText(err, "Error 1792", "Error 1836", "Error 1874")
}

// featureNotSupported is PostgreSQL's state for some refusals of a standby, but also for many
// mistakes in a statement.
const featureNotSupported = "0A000"

var errStandby = errors.New("the server is a standby")

// ExplainBegin makes the error of BeginTx match [IsReadOnly] if it comes from a standby, which
// refuses lib/pq's BEGIN READ WRITE. It ignores the message, because the server may translate that.
func ExplainBegin(err error) error {
	if hasState(err, featureNotSupported) {
		return fmt.Errorf("%w: %w", errStandby, err)
	}
	return err
}

// IsSerializableOnStandby reports whether a standby of PostgreSQL has refused a statement because of
// its isolation level. If that level is the default, the standby refuses queries too.
func IsSerializableOnStandby(err error) bool {
	return hasState(err, featureNotSupported) && hasText(err, "serializable mode in a hot standby")
}

// IsRejectedAsReadOnly reports whether pgx or lib/pq has closed a new connection, because its
// target_session_attrs require the primary.
func IsRejectedAsReadOnly(err error) bool {
	return hasCause(err, "read only connection", "server is in standby mode") || // pgx
		hasCause(err, "session is read-only", "server is in hot standby mode") ||
		hasText(err, "ValidateConnect failed: read only connection", "ValidateConnect failed: server is in standby mode")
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

// hasCause reports whether err wraps an error with exactly one of the texts. It is for texts that
// could also be part of an application's error.
func hasCause(err error, texts ...string) bool {
	switch e := err.(type) {
	case nil:
		return false
	case interface{ Unwrap() error }:
		return hasCause(e.Unwrap(), texts...)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), func(err error) bool { return hasCause(err, texts...) })
	}
	return slices.Contains(texts, err.Error())
}
