package volumetest

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest/pagetest"
	"skep/exec/restic/backend"
	"skep/exec/restic/restictest"
)

// provedStack has a database that is backed up by its files, and one that is by a dump. Neither has the
// default name. The manual has the options that stand here in capitals.
const provedStack = `services:
  db: &postgres
    image: 127.0.0.1:5000/postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password, POSTGRES_DB: shop, PGHOST: /tmp, PGPASSWORD: ` + dbPassword + `}
    secrets: [db_password]
    ports: ["5432:5432"]
    volumes: ["pg:/var/lib/postgresql/data"]
  dumped:
    <<: *postgres
    ports: ["5433:5432"]
    volumes: ["dumped:/var/lib/postgresql/data"]
secrets:
  db_password: {file: db_password.txt}
volumes:
  pg:
    driver: skep
    driver_opts:
      backup: offsite
      VERIFY
  dumped:
    driver: skep
    driver_opts:
      backup: offsite
      DUMP
      RESTORE
      VERIFY
`

// withManualsOptions fills in the options of a stack from docs/backups.md.
func (w *walk) withManualsOptions(t *testing.T, stack string) string {
	t.Helper()
	manual, err := os.ReadFile("../../../docs/backups.md")
	must(t, err)
	for _, key := range []string{"dump", "restore", "verify"} {
		stack = strings.ReplaceAll(stack, strings.ToUpper(key), w.Find(string(manual), `\n      (`+key+`: .*)`))
	}
	return stack
}

// TestBackups_OfPostgreSQLAreProvedMendedAndRestored follows docs/backups.md through a rehearsal to the loss of everything.
func TestBackups_OfPostgreSQLAreProvedMendedAndRestored(t *testing.T) {
	w := &walk{page: openPage(newRig(t))}
	w.archive = pagetest.PostgresArchive(t, "127.0.0.1:5000/postgres:17", "")
	bucket := w.CreateBucket("offsite.env")
	w.form("mgr1")
	w.loadImage(w.manager)
	sh := func(command string) string { return w.Shell(w.manager, command) }
	w.Save("shop.yml", w.withManualsOptions(t, provedStack))
	w.Save("db_password.txt", dbPassword)
	sh("docker secret create offsite offsite.env; docker stack deploy --detach=false --quiet -c shop.yml shop")
	volumes := []string{pg, "shop_dumped"}
	const content = "SELECT count(*), md5(string_agg(item, '' ORDER BY n)) FROM orders"
	var saved string
	for i, db := range w.databases() {
		db.query("CREATE TABLE IF NOT EXISTS orders (n int PRIMARY KEY, item text)")
		db.query("INSERT INTO orders SELECT n, md5(n::text) FROM generate_series(1, 50000) n ON CONFLICT DO NOTHING")
		saved = db.query(content)
		sh("skep volume backup " + volumes[i])
		w.Find(sh("skep volume verify "+volumes[i]), "(the verify command succeeded)")
	}

	for _, name := range volumes {
		spoilPack(t, bucket, name)
		w.Find(sh("! skep volume verify "+name), "(cannot be restored)")
		w.manager.AwaitNamed(t, "backups of volume "+name+" cannot be restored")
		w.Find(sh("skep volume backup "+name), "(was repaired)")
		w.manager.AwaitWell(t)
		sh("skep volume verify " + name)
		// The older backup stays damaged if the database no longer has the bytes that it has lost.
		restic := `restic -r "$RESTIC_REPOSITORY/volumes/` + name + `"`
		sh("set -a; . ./offsite.env; skep volume backups --wide " + name + " | awk '/ damaged /{print $1}' | xargs -r " + restic + " forget; " + restic + " check --read-data")
	}

	sh("skep swarm backup now offsite")
	wantSaved := func() {
		for i, db := range w.databases() {
			if got := db.query(content); got != saved || !strings.HasPrefix(got, "50000|") {
				t.Errorf("%s on %s has %s, and %s were saved", volumes[i], w.manager.Name, got, saved)
			}
		}
	}
	production := w.manager
	w.manager = w.machine("spare")
	sh("skep restore --from offsite.env --rehearse")
	wantSaved()
	production.AwaitWell(t)
	w.manager.PowerOff(t)

	production.PowerOff(t)
	w.manager = w.machine("mgr2")
	sh("skep restore --from offsite.env")
	for _, name := range volumes {
		w.manager.AwaitNamed(t, "volume "+name+" ")
		sh("skep volume restore " + name)
	}
	wantSaved()
}

// databases returns clients of the two services of provedStack.
func (w *walk) databases() []*database {
	files, dumped := newDatabase(w.rig, w.manager), newDatabase(w.rig, w.manager)
	files.address += " dbname=shop"
	dumped.address += " dbname=shop port=5433"
	return []*database{files, dumped}
}

// spoilPack changes a byte in the middle of the largest pack of a volume.
func spoilPack(t *testing.T, bucket, volume string) {
	t.Helper()
	store, err := backend.Open(t.Context(), restictest.Parse(t, bucket), "volumes/"+volume)
	must(t, err)
	defer store.Close()
	packs, err := store.List(t.Context(), "data")
	must(t, err)
	pack := slices.MaxFunc(packs, func(a, b backend.File) int { return cmp.Compare(a.Size, b.Size) })
	data, err := store.Load(t.Context(), pack.Path, 0, pack.Size)
	must(t, err)
	data[len(data)/2] ^= 1
	must(t, store.Save(t.Context(), pack.Path, data))
}

// No test can make the kernel miss a write, so this one plants the note that a node makes of it.
func TestMissedWrite_IsShownByAnotherManagerAfterARestart(t *testing.T) {
	b := newNotebook(t, "wrk1")
	must(t, os.WriteFile(b.first.Path("data", "volumes", ".swarm", b.ready().ID, "missed-notes"), nil, 0o600))
	b.first.Stop(t)
	b.first.Start(t)
	b.manager.AwaitNamed(t, "volume notes has changes that the kernel did not report")
}
