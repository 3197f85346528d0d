package volumetest

import (
	"testing"

	"skep/appliance/e2e/nodetest/pagetest"
)

const engineImage = "127.0.0.1:1/engine:1"

// engine is a real database: how to run it, and what to say to it. Each write adds a record and, in
// the same transaction, counts it in older data, which the server overwrites in place.
type engine struct {
	archive, port, dir string
	// client takes a host as its last argument, and statements on its input.
	client []string
	// ping prints 1 once the server takes statements.
	ping string
	// write formats a record's number, and prints it after the commit. list prints all numbers.
	setUp, write, list string
	// flush makes the server write its files, so that a copy cannot be mended from the log alone.
	flush string
	// checks maps statements to their output on sound data. checker is a client that fails on damage.
	checks  map[string]string
	checker []string
}

const countsAgree = "SELECT (SELECT sum(n) FROM counts) - (SELECT count(*) FROM ledger);"

func postgreSQL(tb testing.TB) engine {
	tb.Helper()
	bin := pagetest.PostgresDir(tb) + "/bin/"
	return engine{
		archive: pagetest.PostgresArchive(tb, engineImage, ""), port: "5432", dir: "/var/lib/postgresql/data",
		client: []string{bin + "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-h"},
		ping:   "SELECT 1;",
		setUp: `CREATE TABLE ledger (n int PRIMARY KEY); CREATE TABLE counts (id int PRIMARY KEY, n int, filler char(1000));
INSERT INTO counts SELECT i, 0, '' FROM generate_series(0, 19999) i;`,
		write:   "WITH u AS (UPDATE counts SET n = n + 1 WHERE id = mod(%d * 79, 20000)) INSERT INTO ledger VALUES (%[1]d) RETURNING n;\n",
		list:    "SELECT n FROM ledger;",
		flush:   "CHECKPOINT;",
		checks:  map[string]string{countsAgree: "0", "SHOW data_checksums;": "on"},
		checker: []string{bin + "pg_amcheck", "--install-missing", "--heapallindexed", "--maintenance-db=postgres", "--database=postgres", "-U", "postgres", "-h"},
	}
}

func mariaDB(tb testing.TB) engine {
	tb.Helper()
	const start = `exec mariadbd --no-defaults --user=root --datadir=/data --socket=/tmp/socket --skip-grant-tables --skip-name-resolve \
	--innodb-log-file-size=16M --innodb-flush-log-at-trx-commit=1`
	return engine{
		archive: pagetest.ProgramArchive(tb, engineImage, start, "mariadbd"), port: "3306", dir: "/data",
		client: []string{
			"mariadb", "--no-defaults", "--batch", "--skip-column-names", "--unbuffered", "--skip-reconnect", "--connect-timeout=2",
			"--init-command=CREATE DATABASE IF NOT EXISTS shop; USE shop", "-h",
		},
		ping: "SELECT 1;",
		setUp: `CREATE TABLE ledger (n int PRIMARY KEY); CREATE TABLE counts (id int PRIMARY KEY, n int, filler text);
INSERT INTO counts SELECT seq, 0, repeat('x', 1000) FROM seq_0_to_19999;`,
		write: "BEGIN; UPDATE counts SET n = n + 1 WHERE id = mod(%d * 79, 20000); INSERT INTO ledger VALUES (%[1]d); COMMIT; SELECT %[1]d;\n",
		list:  "SELECT n FROM ledger;",
		flush: "SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0.001, GLOBAL innodb_max_dirty_pages_pct = 0.001;",
		checks: map[string]string{
			countsAgree:                   "0",
			"CHECK TABLE ledger, counts;": "shop.ledger\tcheck\tstatus\tOK\nshop.counts\tcheck\tstatus\tOK",
		},
	}
}

func redis(tb testing.TB) engine {
	tb.Helper()
	// The log is checked before the server can mend or rewrite it. Debian's server is the checker under another name.
	const start = `cd /data
[ ! -e appendonlydir ] || redis-check-aof appendonlydir/appendonly.aof.manifest
ln -s /usr/bin/redis-check-aof /tmp/redis-server
exec /tmp/redis-server --appendonly yes --appendfsync always --aof-load-truncated no --protected-mode no`
	return engine{
		archive: pagetest.ProgramArchive(tb, engineImage, start, "redis-check-aof"), port: "6379", dir: "/data",
		client: []string{"redis-cli", "-e", "-h"},
		ping:   `EVAL "return 1" 0`,
		setUp:  "SET count 0",
		write:  `EVAL "redis.call('INCR', 'count'); redis.call('RPUSH', 'ledger', ARGV[1]); return ARGV[1]" 0 %d` + "\n",
		list:   "LRANGE ledger 0 -1",
		flush:  "BGREWRITEAOF",
		checks: map[string]string{`EVAL "return redis.call('GET', 'count') - redis.call('LLEN', 'ledger')" 0`: "0"},
	}
}
