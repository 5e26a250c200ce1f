package outbox

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// statementTimeout limits each statement of a relay, which would otherwise hang on a dead connection.
const statementTimeout = 30 * time.Second

// locateTimeout limits the wait of Add for a second connection.
const locateTimeout = 5 * time.Second

// A dialect holds the SQL that differs between databases.
type dialect struct {
	id, name, bytes string // column types
	numbered        bool   // placeholders are $1, $2 instead of ?

	deleteByID, updateByID string // the beginnings of the statements that use matchRows

	primaryCheck string // changes and locks no row, and fails on a read-only connection; empty without replicas
}

// lockNoRows is not an empty UPDATE, which MariaDB would write to its binary log.
const lockNoRows = "SELECT 1 FROM samsa_outbox_relay WHERE 1 = 0 FOR UPDATE"

var (
	postgres = dialect{
		id: "bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY", name: "varchar(249)", bytes: "bytea",
		numbered:   true,
		deleteByID: "DELETE FROM samsa_outbox", updateByID: "UPDATE samsa_outbox",
		primaryCheck: lockNoRows,
	}
	mysql = dialect{
		id: "bigint AUTO_INCREMENT PRIMARY KEY", name: "varbinary(249)", bytes: "longblob",
		// A scan of a small table would wait for the rows of open transactions.
		deleteByID: "DELETE samsa_outbox FROM samsa_outbox FORCE INDEX (PRIMARY)", updateByID: "UPDATE samsa_outbox FORCE INDEX (PRIMARY)",
		primaryCheck: lockNoRows,
	}
	sqlite = dialect{
		id: "integer PRIMARY KEY", name: "varchar(249)", bytes: "blob",
		deleteByID: "DELETE FROM samsa_outbox", updateByID: "UPDATE samsa_outbox",
	}
)

func (d *dialect) schema() []string {
	types := strings.NewReplacer("{id}", d.id, "{name}", d.name, "{bytes}", d.bytes)
	return []string{types.Replace(`CREATE TABLE IF NOT EXISTS samsa_outbox (
	id       {id},
	outbox   {name} NOT NULL,
	nonce    bigint NOT NULL, -- tells the row from another that has had its id
	added_ms bigint NOT NULL,
	topic    {name} NOT NULL,
	part     integer NOT NULL, -- for the Manual partitioner
	key_hash bigint NOT NULL,
	record   {bytes} NOT NULL, -- a record batch with one record
	UNIQUE (outbox, id)
)`), types.Replace(`CREATE TABLE IF NOT EXISTS samsa_outbox_relay (
	outbox   {name} PRIMARY KEY,
	instance varchar(32) NOT NULL, -- tells the outbox from those of other databases
	holder   varchar(300) NOT NULL, -- the active relay; empty if there is none
	renewals bigint NOT NULL
)`)}
}

// matchRows returns the condition for one or more rows. If the dialect is numbered, their lists are
// arguments, so that the statement does not evict the application's from the driver's cache.
func (d *dialect) matchRows(rows []rowID) (condition string, args []any) {
	var ids, nonces []byte
	for _, r := range rows {
		ids, nonces = strconv.AppendInt(append(ids, ','), r.id, 10), strconv.AppendInt(append(nonces, ','), r.nonce, 10)
	}
	if !d.numbered {
		return fmt.Sprintf("id IN (%s) AND nonce IN (%s)", ids[1:], nonces[1:]), nil
	}
	// Without the subqueries, the lists would be parsed again for each row. IS TRUE makes the second one a hash
	// lookup instead of a join.
	return "id = ANY (ARRAY(SELECT unnest(?::text::bigint[]))) AND (nonce IN (SELECT unnest(?::text::bigint[]))) IS TRUE",
		[]any{fmt.Sprintf("{%s}", ids[1:]), fmt.Sprintf("{%s}", nonces[1:])}
}

// partitionOf returns the expression for the partition of each of the rows, whose IDs ascend.
func (d *dialect) partitionOf(rows []row) (expression string, args []any) {
	if !d.numbered {
		return partitionCases(rows), nil
	}
	var ids, partitions []byte
	for i := range rows {
		ids, partitions = strconv.AppendInt(append(ids, ','), rows[i].id, 10), strconv.AppendInt(append(partitions, ','), rows[i].partition, 10)
	}
	return "(SELECT ?::text::int[])[width_bucket(id, (SELECT ?::text::bigint[]))]", []any{fmt.Sprintf("{%s}", partitions[1:]), fmt.Sprintf("{%s}", ids[1:])}
}

func partitionCases(rows []row) string {
	ids := make(map[int64][]byte)
	for i := range rows {
		if p := rows[i].partition; p != rows[0].partition {
			ids[p] = strconv.AppendInt(append(ids[p], ','), rows[i].id, 10)
		}
	}
	if len(ids) == 0 {
		return strconv.FormatInt(rows[0].partition, 10)
	}
	var cases []byte
	for partition, list := range ids {
		cases = fmt.Appendf(cases, " WHEN id IN (%s) THEN %d", list[1:], partition)
	}
	return fmt.Sprintf("CASE%s ELSE %d END", cases, rows[0].partition)
}

// rewrite converts the placeholders of a statement, which are question marks.
func (d *dialect) rewrite(statement string) string {
	if !d.numbered {
		return statement
	}
	return sqlkind.NumberPlaceholders(statement)
}

var dialects = map[sqlkind.Kind]*dialect{sqlkind.Postgres: &postgres, sqlkind.MySQL: &mysql, sqlkind.SQLite: &sqlite}

// detectDialect may run in the application's transaction.
func (o *Outbox) detectDialect(ctx context.Context, q sqlkind.Querier) (*dialect, error) {
	if d := o.dialect.Load(); d != nil {
		return d, nil
	}
	kind, err := sqlkind.Detect(ctx, q)
	if err != nil {
		return nil, err
	}
	d := dialects[kind]
	o.dialect.Store(d)
	return d, nil
}

// locateTable returns a name of samsa_outbox that holds even if the application has changed the
// search_path of its transaction. The first lookup needs a connection besides the caller's, so the
// name stays unqualified until the pool has one.
func (o *Outbox) locateTable(ctx context.Context, d *dialect) string {
	const unqualified = "samsa_outbox"
	if d != &postgres {
		return unqualified
	}
	if name := o.table.Load(); name != nil {
		return *name
	}
	if pool := o.db.Stats(); pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections {
		return unqualified
	}
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	tables, err := sqlkind.Locate(ctx, o.db, sqlkind.Postgres, unqualified)
	if err != nil {
		return unqualified
	}
	name := tables.Rewrite("{samsa_outbox}")
	if name != unqualified { // otherwise the table is missing
		o.table.Store(&name)
	}
	return name
}

// Schema returns the statements of [Outbox.CreateTables] for the outbox's database, so that you can add
// them to your migrations.
func (o *Outbox) Schema(ctx context.Context) (string, error) {
	d, err := o.detectDialect(ctx, o.db)
	if err != nil {
		return "", fmt.Errorf("outbox: %w", err)
	}
	return strings.Join(d.schema(), ";\n") + ";\n", nil
}

// CreateTables creates the tables samsa_outbox and samsa_outbox_relay if they do not exist. Several
// processes may call it concurrently. If they exist, it needs no privilege to create them.
func (o *Outbox) CreateTables(ctx context.Context) error {
	d, err := o.detectDialect(ctx, o.db)
	if err != nil {
		return fmt.Errorf("outbox: %w", err)
	}
	defer o.locateTable(ctx, d) // for Add
	for _, statement := range d.schema() {
		if _, err = sqlconn.Exec(ctx, o.db, statement); err != nil { // PostgreSQL fails if another process wins the race
			_, err = sqlconn.Exec(ctx, o.db, statement)
		}
		if err != nil && !o.hasTables(ctx, d) { // servers check the privilege before the existence
			return fmt.Errorf("outbox: create tables: %w", err)
		}
	}
	return nil
}

// hasTables reports whether both tables exist. A user that only adds records may be unable to read them, so
// on PostgreSQL it asks the catalog.
func (o *Outbox) hasTables(ctx context.Context, d *dialect) bool {
	query := "SELECT count(*) = 0 FROM samsa_outbox, samsa_outbox_relay WHERE 1 = 0"
	if d == &postgres {
		query = "SELECT to_regclass('samsa_outbox') IS NOT NULL AND to_regclass('samsa_outbox_relay') IS NOT NULL"
	}
	var exist bool
	return o.db.QueryRowContext(ctx, query).Scan(&exist) == nil && exist
}
