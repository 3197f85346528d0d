package volumetest

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

// shopData has what an upgrade must carry over besides rows: another database, a role with a password, and a sequence.
// One row looks like the line that the recipe takes out of the dump.
const shopData = `CREATE TABLE ledger (n int PRIMARY KEY);
CREATE ROLE clerk LOGIN PASSWORD 'of the clerk';
CREATE DATABASE books OWNER clerk;
\connect books clerk
CREATE SEQUENCE invoices START 1000;
SELECT nextval('invoices');
CREATE TABLE notes (note text);
INSERT INTO notes VALUES ('CREATE ROLE postgres;'), ('Grüße');`

// recipes is the state of a reader of docs/postgres-recipes.md, who has the shop of docs/grow.md.
type recipes struct {
	*page
	db *database
	// compose is the shop's Compose file before the upgrade.
	compose string
}

// newRecipes deploys the shop, with a variable and a port for the test's own clients, and without a certificate.
func newRecipes(t *testing.T) *recipes {
	t.Helper()
	r := &recipes{page: openPage(newRig(t))}
	r.compose = strings.NewReplacer(
		"  db:\n", "  db:\n    ports: [\"5432:5432\"]\n",
		"skep.http.port:", `skep.http.tls: "off", skep.http.port:`,
		"DB_HOST:", `MAIL: "${MAIL:-mail.shop}", DB_HOST:`,
		"registry.example.com/", "localhost:1/",
		"postgres:17", "localhost:1/postgres:17",
	).Replace(r.File("compose.yaml"))
	r.Save("compose.yaml", r.compose)
	r.CreateBucket("offsite.env")
	r.form("mgr1", "wrk1")
	// Like a real application, this one responds with a server error if its database does not.
	application := strings.Replace(pagetest.Counter, "printf 'Content", `[ -n "$visit" ] || printf 'HTTP/1.1 500 No database\r\n'`+"\nprintf 'Content", 1)
	r.load(pagetest.PostgresArchive(t, "localhost:1/shop:1", application))
	r.load(pagetest.OldPostgres(t, "localhost:1/postgres:17"))
	r.Shell(r.manager, "skep http enable --directory https://localhost:1/")
	r.Shell(r.manager, "skep secret create offsite offsite.env; skep volume defaults -o backup=offsite")
	r.Shell(r.manager, "echo "+dbPassword+" | skep secret create db_password -; skep stack deploy shop")
	r.Turn("postgres-recipes.md")
	r.db = newDatabase(r.rig, r.manager)
	r.db.query("SELECT 1")
	r.skep().Pipe(strings.NewReader(shopData), "exec", "-i", "shop_db", "psql", "-U", "postgres", "-v", "ON_ERROR_STOP=1")
	r.db.query("CHECKPOINT") // or the recovery of a copy would advance the sequence
	r.visit()
	return r
}

func (r *recipes) load(archive string) {
	for _, n := range r.Nodes() {
		if n.Running() {
			n.CLI(r.tb, r.Docker).Run("load", "-q", "-i", archive)
		}
	}
}

// try runs a command that may fail.
func (r *recipes) try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(r.tb.Context(), 2*nodetest.Timeout)
	defer cancel()
	out, err := r.Try(ctx, command, "DOCKER_HOST="+r.manager.Host())
	r.tb.Logf("%s $ %s\n%s", time.Now().Format(time.TimeOnly), command, out)
	return out, err
}

// succeeds is [pagetest.Page.Shell] with the time for a whole script.
func (r *recipes) succeeds(command string) string {
	r.tb.Helper()
	out, err := r.try(command)
	must(r.tb, err)
	return out
}

// fails runs a command that must fail with output that matches a regular expression.
func (r *recipes) fails(command, pattern string) {
	r.tb.Helper()
	out, err := r.try(command)
	if err == nil {
		r.tb.Fatalf("%s has succeeded", command)
	}
	r.Find(out, "("+pattern+")")
}

// visit waits until the shop's site writes to its database.
func (r *recipes) visit() {
	r.tb.Helper()
	var out string
	if !nodetest.Eventually(func() bool {
		out, _ = r.Try(r.tb.Context(), "busybox wget -qO- --header 'Host: shop.example.com' http://"+r.manager.Addr.String())
		return regexp.MustCompile(`visit \d+`).MatchString(out)
	}) {
		r.tb.Fatalf("the shop responds with %q", out)
	}
}

// login is a command that connects to the shop's database over the network. The password is in a file.
func (r *recipes) login(user, file string) string {
	return `PGPASSWORD="$(cat ` + file + `)" ` + r.db.bin + "psql -XAt -h " + r.manager.Addr.String() + " -U " + user + " -d books -c 'SELECT 1'"
}

// hasData fails unless a stack's database has [shopData]. It returns the server's major version.
func (r *recipes) hasData(stack string) string {
	r.tb.Helper()
	got := r.skep().Run("exec", stack+"_db", "psql", "-At", "-U", "clerk", "-d", "books",
		"-c", "SHOW server_version", "-c", "SELECT last_value, is_called FROM invoices", "-c", "SELECT * FROM notes ORDER BY 1")
	return r.Find(got, `^(\d+)\..*\n1000\|t\nCREATE ROLE postgres;\nGrüße\s*$`)
}

// works fails unless the shop works on a major version, and has lost no more than is allowed.
func (r *recipes) works(version string, allowed loss) {
	r.tb.Helper()
	r.db.awaitMore(r.tb)
	r.db.check(r.tb, allowed, func() string { return r.db.query("SELECT n FROM ledger") })
	if got := r.hasData("shop"); got != version {
		r.tb.Fatalf("the shop has PostgreSQL %s, want %s", got, version)
	}
	r.Save("clerk", "of the clerk")
	r.succeeds(r.login("clerk", "clerk"))
	r.visit()
}

// TestRecipes_UpgradePostgres types the first recipe while a client that no script knows of writes to the database.
func TestRecipes_UpgradePostgres(t *testing.T) {
	r := newRecipes(t)
	r.Section("Upgrade to a new major version")
	r.load(pagetest.NewPostgres(t, "localhost:1/postgres:18"))
	r.Save("upgrade.sh", strings.ReplaceAll(r.File("upgrade.sh"), "start postgres:", "start localhost:1/postgres:"))
	old := r.hasData("shop")
	r.db.writeRecords("INSERT INTO ledger VALUES (%d) RETURNING n;\n")
	r.rehearse(old)

	// A user who has not read the recipe is told of it, or of the way back.
	r.fails("skep stack deploy shop", "follow docs/postgres-recipes.md")
	r.Save("image.yaml", strings.Replace(r.compose, "postgres:17", "postgres:18", 1))
	r.fails("skep stack deploy -c image.yaml shop", "run 'skep stack rollback shop 1'")
	r.succeeds("skep stack rollback shop 1")
	r.works(old, loss{})

	upgrade := r.Take("upgrade.sh shop")
	began := time.Now()
	r.succeeds(upgrade)
	r.works("18", loss{})
	// The writes before the upgrade must all be in the old volume, so a rollback may lose only those after its pause.
	upgraded := afterLongestGap(r.db.times(began))
	r.next("volume backup")
	r.next("stack rm")
	r.next("volume rm staging")
	r.restoreBackup()

	// A second run must not replace the new data with the old.
	r.fails(upgrade, "would both write to volume shop_pg18")
	r.works("18", loss{})

	r.fails("skep stack rollback shop", "--switch-volumes")
	r.next("stack rollback")
	r.works(old, loss{from: upgraded, to: time.Now()})

	// The new volume is outdated now. The copy into it fails, and the old version starts again.
	r.fails(upgrade, `ERROR: +role "clerk" already exists`)
	r.works(old, loss{})
	r.next("volume rm shop")
	r.succeeds(upgrade)
	r.works("18", loss{})
	if len(r.Left()) > 0 {
		t.Errorf("these commands of the page were not typed: %q", r.Left())
	}
}

// rehearse edits the Compose file, and upgrades a copy. Production must not notice.
func (r *recipes) rehearse(old string) {
	const production = `skep service ps -q shop_db shop_web | sort
skep exec shop_db psql -At -U postgres -c 'SELECT pg_postmaster_start_time()' -c '\dt'`
	before := r.succeeds(production)
	r.Save("staging.env", "MAIL=mail.test\n")
	r.next("--from shop")
	r.Save("compose.yaml", strings.NewReplacer(
		"postgres:17", "postgres:18", "pg:/var/lib/postgresql/data", "pg18:/var/lib/postgresql", "  pg: {}", "  pg18: {}",
	).Replace(r.compose))
	r.succeeds(r.Take("upgrade.sh staging"))
	if got := r.hasData("staging"); got != "18" {
		r.tb.Fatalf("the copy has PostgreSQL %s", got)
	}
	r.Find(r.succeeds("skep exec staging_web.1 sh -c 'echo $MAIL; wget -qO- 127.0.0.1:8080'"), `(mail.test\s+visit \d+)`)
	r.succeeds("skep exec staging_db psql -U postgres -c 'DROP TABLE ledger'")
	if after := r.succeeds(production); after != before {
		r.tb.Errorf("the rehearsal has changed production from\n%s\nto\n%s", before, after)
	}
	r.works(old, loss{})
}

// restoreBackup starts another stack from the backup of the upgraded database.
func (r *recipes) restoreBackup() {
	r.succeeds("skep stack deploy --from shop@latest --allow-same-variables restored")
	if got := r.hasData("restored"); got != "18" {
		r.tb.Fatalf("the restored backup has PostgreSQL %s", got)
	}
	r.succeeds("skep stack rm restored")
	r.manager.AwaitWell(r.tb)
}

// afterLongestGap returns the time that ends the longest gap between ordered times.
func afterLongestGap(times []time.Time) time.Time {
	longest := longestGap(times)
	for i := 1; i < len(times); i++ {
		if times[i].Sub(times[i-1]) == longest {
			return times[i]
		}
	}
	return time.Time{}
}

// TestRecipes_ChangeThePassword types the second recipe, with a database that logs every statement.
func TestRecipes_ChangeThePassword(t *testing.T) {
	r := newRecipes(t)
	r.Section("Change the password")
	r.db.query("ALTER SYSTEM SET log_statement = 'all'")
	r.db.query("SELECT pg_reload_conf()")
	script, change := r.File("password.sh"), r.Take("password.sh")
	r.Save("old", dbPassword)

	// If the database refuses, the secret must stay.
	r.Save("password.sh", strings.Replace(script, `\password postgres`, `\password nobody`, 1))
	r.fails(change, `role "nobody" does not exist`)
	r.Find(r.succeeds("skep exec shop_db cat /run/secrets/db_password"), "("+dbPassword+")")

	// The script finds no program but these, which note their arguments.
	r.Save("password.sh", script)
	r.Save("noting/note", "#!/bin/sh\necho \"${0##*/} $*\" >>commands\nPATH=$REAL exec \"${0##*/}\" \"$@\"\n")
	r.succeeds("chmod +x noting/note; for p in head base64 skep; do ln -s note noting/$p; done; ln -s \"$(command -v bash)\" noting")
	began := time.Now().Format(time.RFC3339)
	printed := r.succeeds("REAL=$PATH PATH=$PWD/noting " + change)

	r.Find(printed, "(docs/postgres-recipes.md)")
	password := strings.TrimSpace(r.succeeds("skep exec shop_db cat /run/secrets/db_password | tee new"))
	r.visit()
	r.succeeds(r.login("postgres", "new"))
	r.fails(r.login("postgres", "old"), "password authentication failed")
	r.manager.AwaitWell(t)

	traces := map[string]string{
		"the script's output": printed,
		"a command line":      r.Find(r.succeeds("cat commands"), `(?s)(.*skep secret update.*)`),
		"the database's log":  r.Find(r.succeeds("skep service logs shop_db"), `(?s)(.*ALTER USER.*)`),
		"the swarm's history": r.succeeds("skep stack history shop; skep service inspect shop_db shop_web; skep audit; skep events --since " + began + " --until 0s"),
	}
	for _, n := range r.Nodes() {
		traces["the log of "+n.Name] = n.Log()
	}
	for place, text := range traces {
		if strings.Contains(text, password) {
			t.Errorf("the password is in %s", place)
		}
	}
}
