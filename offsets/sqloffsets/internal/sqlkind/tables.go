package sqlkind

import (
	"context"
	"database/sql"
	"errors"
	"strings"
)

// Tables adapts statements to a database and to the location of some of its tables.
type Tables struct {
	Kind Kind

	// Readable and Writable report whether all the tables exist, and the user may select from them,
	// or also insert and update.
	Readable, Writable bool

	qualifier *strings.Replacer
}

// The catalog queries return a table's qualified name, and whether it is readable and writable.
// Unlike a query of the table itself, they tell a missing table from an outage, and leave no error
// in the server's log.
var catalogQueries = map[Kind]string{
	Postgres: `SELECT quote_ident(nspname) || '.' || relname, has_table_privilege(c.oid, 'SELECT'),
		has_table_privilege(c.oid, 'INSERT') AND has_table_privilege(c.oid, 'UPDATE')
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1)`,
	MySQL: `SELECT table_name, privileges LIKE '%select%', privileges LIKE '%insert%update%'
		FROM information_schema.columns WHERE table_schema = database() AND table_name = ? LIMIT 1`,
	SQLite: `SELECT name, 1, 1 FROM sqlite_master WHERE name = ?`,
}

// Locate looks up tables in the catalog of db.
func Locate(ctx context.Context, db *sql.DB, kind Kind, names ...string) (*Tables, error) {
	t := &Tables{Kind: kind, Readable: true, Writable: true}
	var replacements []string
	for _, name := range names {
		qualified := name
		var readable, writable bool
		err := db.QueryRowContext(ctx, catalogQueries[kind], name).Scan(&qualified, &readable, &writable)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return nil, err
		}
		t.Readable = t.Readable && readable
		t.Writable = t.Writable && readable && writable
		replacements = append(replacements, "{"+name+"}", qualified)
	}
	t.qualifier = strings.NewReplacer(replacements...)
	return t, nil
}

// Rewrite converts the placeholders of a statement, which are question marks, and qualifies the
// names of tables in braces. The statement then works even after the application has changed the
// search_path of its transaction.
func (t *Tables) Rewrite(statement string) string {
	if t.Kind == Postgres {
		statement = NumberPlaceholders(statement)
	}
	return t.qualifier.Replace(statement)
}
