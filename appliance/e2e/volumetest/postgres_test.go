package volumetest

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

const (
	dbPassword = "only for tests"
	reconnect  = 200 * time.Millisecond

	// balanced is true if every transaction of pgbench is there in whole or not at all.
	balanced = `SELECT count(*) > 0 AND sum(delta) = ALL (VALUES ((SELECT sum(abalance) FROM pgbench_accounts)),
	((SELECT sum(tbalance) FROM pgbench_tellers)), ((SELECT sum(bbalance) FROM pgbench_branches))) FROM pgbench_history`
)

// database is the client of a PostgreSQL whose port a swarm publishes.
type database struct {
	*rig
	*ledger
	bin, address string
}

func newDatabase(r *rig, nodes ...*nodetest.Node) *database {
	d := &database{rig: r, ledger: newLedger(), bin: pagetest.PostgresDir(r.tb) + "/bin/"}
	d.connect(nodes...)
	return d
}

// connect chooses the nodes that clients try. The load must not be running.
func (d *database) connect(nodes ...*nodetest.Node) {
	var hosts []string
	for _, n := range nodes {
		hosts = append(hosts, n.Addr.String())
	}
	d.address = "host=" + strings.Join(hosts, ",") + " user=postgres dbname=postgres sslmode=disable connect_timeout=2" +
		" keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000"
}

func (d *database) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.bin+program, append(args, d.address)...)
	cmd.Env = []string{"PGPASSWORD=" + dbPassword}
	return cmd
}

// run runs a client until it succeeds, and returns its output.
func (d *database) run(program string, args ...string) string {
	d.tb.Helper()
	var out, errs strings.Builder
	if !nodetest.Eventually(func() bool {
		out.Reset()
		errs.Reset()
		cmd := d.command(d.tb.Context(), program, args...)
		cmd.Stdout, cmd.Stderr = &out, &errs
		return d.outside.DoInNetwork(cmd.Run) == nil
	}) {
		d.tb.Fatalf("%s %q: %s%s\n%s", program, args, &out, &errs, d.docker().Run("service", "ps", "--no-trunc", "shop_db"))
	}
	return strings.TrimSpace(out.String())
}

func (d *database) query(sql string) string {
	d.tb.Helper()
	return d.run("psql", "-XAtq", "-c", sql)
}

// load runs pgbench and the ledger's writer until stop is called. Both connect again after an error.
func (d *database) load() (stop func()) {
	stopBench := repeat(d.tb, reconnect, func(ctx context.Context) {
		_ = d.outside.DoInNetwork(d.command(ctx, "pgbench", "--no-vacuum", "--client=2", "--rate=100", "--time=3600").Run)
	})
	stopWriter := d.writeRecords("INSERT INTO ledger VALUES (%d) RETURNING n;\n")
	return func() {
		stopBench()
		stopWriter()
	}
}

// writeRecords runs the ledger's writer with a statement that returns the record's number.
func (d *database) writeRecords(statement string) (stop func()) {
	return repeat(d.tb, reconnect, func(ctx context.Context) {
		d.writeThrough(d.outside, d.command(ctx, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1"), statement) // psql prints it after the commit
	})
}

// verify fails unless the database takes writes, is consistent, and has lost no more than is allowed.
func (d *database) verify(allowed loss) {
	d.tb.Helper()
	d.query("SELECT 1")
	d.awaitMore(d.tb)
	d.check(d.tb, allowed, func() string { return d.query("SELECT n FROM ledger") })
	if !nodetest.Eventually(func() bool { return d.query("SELECT count(*) FROM pgbench_history") != "0" }) { // it may have just started
		d.tb.Fatal("pgbench has committed nothing")
	}
	if got := d.query(balanced); got != "t" {
		d.tb.Fatalf("pgbench's balances do not add up: %q", got)
	}
	d.run("pg_amcheck", "--install-missing", "--heapallindexed", "--schema=public")
}
