package sqlkind

import (
	"errors"
	"fmt"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/lib/pq"
	"github.com/stretchr/testify/assert"
)

func postgresError(state, message string) error {
	return fmt.Errorf("wrapped: %w", &pgconn.PgError{Code: state, Message: message})
}

func mysqlError(number uint16, message string) error {
	return fmt.Errorf("wrapped: %w", &mysql.MySQLError{Number: number, Message: message})
}

func TestIsOutOfConnectionsMatchesOnlyLimits(t *testing.T) {
	for err, want := range map[error]bool{
		postgresError("53300", "sorry, too many clients already"):                           true,
		postgresError("08P01", "no more connections allowed (max_client_conn)"):             true,
		postgresError("08P01", "client connections exceeded (max_db_client_connections)"):   true,
		postgresError("08P01", "client connections exceeded (max_user_client_connections)"): true,
		postgresError("08P01", "query_wait_timeout"):                                        true,
		postgresError("08P01", `too many connections for role "app"`):                       true,
		postgresError("08P01", "query_timeout"):                                             false,
		postgresError("08P01", "invalid message format"):                                    false,
		postgresError("22P02", `invalid input syntax: "max_client_conn"`):                   false,

		mysqlError(1040, "Too many connections"):                                   true,
		mysqlError(1203, "User app already has more than 'max_user_connections'"):  true,
		mysqlError(1226, "User 'app' has exceeded the 'max_connections_per_hour'"): true,
		mysqlError(1045, "Access denied"):                                          false,

		nil: false,
	} {
		assert.Equal(t, want, IsOutOfConnections(err), "%v", err)
	}
}

func TestIsReadOnlyIgnoresOtherServerOptions(t *testing.T) {
	for err, want := range map[error]bool{
		postgresError("25006", "cannot execute INSERT in a read-only transaction"):   true,
		postgresError("0A000", "cannot use serializable mode in a hot standby"):      true,
		postgresError("0A000", "FOR UPDATE is not allowed with aggregate functions"): false,
		postgresError("25P02", "current transaction is aborted"):                     false,

		mysqlError(1290, "running with the --read-only option"):                 true,
		mysqlError(1290, "running with the --read-only=ON option"):              true,
		mysqlError(1290, "running with the --super-read-only option"):           true,
		mysqlError(1290, "running with the --secure-file-priv option"):          false,
		mysqlError(1792, "Cannot execute statement in a READ ONLY transaction"): true,
		mysqlError(1836, "Running in read-only mode"):                           true,
		mysqlError(1874, "InnoDB is in read only mode"):                         true,

		nil: false,
	} {
		assert.Equal(t, want, IsReadOnly(err), "%v", err)
	}
}

func TestRefusedBeginIsReadOnlyInAnyLanguage(t *testing.T) {
	refusal := &pq.Error{Code: "0A000", Message: "translated"}
	assert.True(t, IsReadOnly(ExplainBegin(refusal)))
	assert.False(t, IsReadOnly(refusal), "in another statement")
	assert.False(t, IsReadOnly(ExplainBegin(&pq.Error{Code: "57P01"})))
}

func TestIsRejectedAsReadOnlyMatchesWholeErrors(t *testing.T) {
	secondHost := fmt.Errorf("connecting to b:5432: %w", errors.New("server is in hot standby mode"))
	for err, want := range map[error]bool{
		errors.New("session is read-only"):                        true,
		errors.Join(errors.New("connection refused"), secondHost): true,
		fmt.Errorf("connect: %w", pgconn.ErrReadOnlyConnection):   true,
		fmt.Errorf("connect: %w", pgconn.ErrStandbyConnection):    true,
		errors.New("the customer's session is read-only"):         false,

		nil: false,
	} {
		assert.Equal(t, want, IsRejectedAsReadOnly(err), "%v", err)
	}
}
