// Has pgx list the topics of tests/sql/clients/mod.rs and read one, in each of its modes. Prints a row of the manual's table.
// The argument is the port of a SQL worker.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

var checks = []struct {
	query      string
	parameters []any
	rows       string
}{
	{"SELECT table_name FROM information_schema.tables WHERE table_schema = $1 ORDER BY 1", []any{"public"}, "[[orders] [page-views]]"},
	{"SELECT id, city, price, tags FROM orders WHERE placed = $1", []any{noon}, "[[9 Oslo 7.5 [a]]]"},
	{"SELECT coalesce($1, id), round(price, $2), id + $3 FROM orders ORDER BY id LIMIT $4", []any{nil, 0, 2, 1}, "[[9 8 11]]"},
	{"SELECT coalesce($1, id), left(city, $2) FROM orders WHERE price > $3", []any{5, 1, 7.5}, "[[5 B]]"},
	{"SELECT id FROM orders WHERE id = ANY ($1) AND city <> $2", []any{[]int64{10, 11}, "O'Hare"}, "[[10]]"},
	{"SELECT id FROM orders WHERE placed - $1::interval = $2 AND $3", []any{time.Hour, noon, true}, "[[10]]"},
}

func read(connection *pgx.Conn, query string, parameters []any) (string, error) {
	rows, _ := connection.Query(context.Background(), query, parameters...)
	values, err := pgx.CollectRows(rows, pgx.CollectableRow.Values)
	return fmt.Sprint(values), err
}

func version() string {
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if module.Path == "github.com/jackc/pgx/v5" {
			return strings.TrimPrefix(module.Version, "v")
		}
	}
	panic("pgx is a dependency")
}

func main() {
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		connection, err := pgx.Connect(context.Background(), "host=127.0.0.1 port="+os.Args[1]+" default_query_exec_mode="+mode)
		if err != nil {
			log.Fatal(err)
		}
		for _, check := range checks {
			if rows, err := read(connection, check.query, check.parameters); err != nil || rows != check.rows {
				log.Fatalf("in the mode %s, %s gives %s instead of %s, and the error %v", mode, check.query, rows, check.rows, err)
			}
		}
	}
	fmt.Printf("| pgx %s | Parameters, also in the simple protocol |\n", version())
}
