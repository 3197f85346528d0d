package volumetest

import (
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest/pagetest"
)

// splitPostgres starts a PostgreSQL whose WAL is below /tmp, where splitStack mounts a second volume. Its checkpoints
// are frequent and its segments small, so that halves from different instants do not fit together.
const splitPostgres = `if [ ! -s "$PGDATA/PG_VERSION" ]; then
	echo "$PGPASSWORD" >/dev/shm/password
	initdb --data-checksums --no-locale --auth=scram-sha-256 --pwfile=/dev/shm/password --waldir=/tmp/wal --wal-segsize=1
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/dev/shm -c jit=off -c min_wal_size=2MB -c max_wal_size=4MB -c shared_buffers=2MB`

const splitStack = `services:
  db:
    image: 127.0.0.1:5000/postgres:17
    stop_signal: SIGINT
    environment: {PGHOST: /dev/shm, PGPASSWORD: ` + dbPassword + `}
    ports: ["5432:5432"]
    volumes: ["pg:/var/lib/postgresql/data", "wal:/tmp"]
volumes:
  pg:
    driver: skep
    driver_opts:
      backup: offsite
      VERIFY
  wal:
    driver: skep
    driver_opts: {backup: offsite}
`

// The test takes ten minutes, because a schedule has no shorter interval than one.
func TestRule_ATasksVolumesAreBackedUpAsOfOneInstant(t *testing.T) {
	w := &walk{page: openPage(newRig(t))}
	w.archive = pagetest.PostgresArchive(t, "127.0.0.1:5000/postgres:17", splitPostgres)
	w.CreateBucket("offsite.env")
	w.form("mgr1")
	w.loadImage(w.manager)
	sh := func(command string) string { return w.Shell(w.manager, command) }
	w.Save("shop.yml", w.withManualsOptions(t, splitStack))
	sh("docker secret create offsite offsite.env; docker stack deploy --detach=false --quiet -c shop.yml shop")
	db := newDatabase(w.rig, w.manager)
	db.query("CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY)")
	db.run("pgbench", "--initialize", "--quiet")
	db.load()
	db.verify(loss{})

	sh("skep volume backup shop_wal")
	w.Find(sh("skep volume verify "+pg), "(the verify command succeeded)")
	sh(`set -a; . ./offsite.env; for v in shop_pg shop_wal; do restic -r "$RESTIC_REPOSITORY/volumes/$v" check --read-data; done`)
	w.Find(sh(`set -a; . ./offsite.env; restic -r "$RESTIC_REPOSITORY/volumes/shop_pg" dump latest /data/PG_VERSION`), `(?m)^(\d+)$`)

	sh("for v in shop_pg shop_wal; do skep volume update $v -o 'schedule=* * * * *'; done")
	for i := range 10 {
		loaded := time.Now()
		var last *api.VolumeBackup
		w.awaitAtLength(pg, func(v api.Volume) bool {
			log := w.volumes()["shop_wal"]
			if v.Backup == nil || log.Backup == nil {
				return false
			}
			last = v.Backup.Last
			return last.Taken.After(loaded) && log.Backup.Last.Taken.After(loaded)
		})
		sh("skep volume restore --yes --together --snapshot " + last.ID + " " + pg)
		db.verify(loss{from: last.Taken, to: time.Now()})
		t.Logf("restore %d, of %v, has passed pg_amcheck", i+1, last.Taken)
	}
}

func TestRule_ABackupNeedsLocalSpaceOnlyForFilesThatChange(t *testing.T) {
	if ratio := diskUsageWithBackups(t, 500); ratio > 1.1 {
		t.Errorf("the files take %.2f times their size", ratio)
	}
}

// BenchmarkVolumeBackupSpace reports the disk space that 1 GB of unchanging files with backups takes on its node.
func BenchmarkVolumeBackupSpace(b *testing.B) {
	b.ReportMetric(diskUsageWithBackups(b, max(10_000 / *shrink, 100)), "GB")
}

// diskUsageWithBackups backs up the files of a running service, and returns the space that the node's volumes then take
// for each byte of those files.
func diskUsageWithBackups(tb testing.TB, files int) float64 {
	tb.Helper()
	p := openPage(newRig(tb))
	p.Save("offsite.env", "RESTIC_REPOSITORY="+tb.TempDir()+"\nRESTIC_PASSWORD=only-for-tests\n")
	p.form("m1")
	p.docker().LoadBusybox()
	p.Shell(p.manager, "docker secret create offsite offsite.env; docker volume create -d skep -o backup=offsite bulk")
	p.docker().Run("service", "create", "-q", "--name", "app", "--mount", "src=bulk,dst=/bulk", "busybox", "sleep", "1d")
	fill(tb, p.dir("bulk"), files, fileSize)
	if out := p.skep().Run("volume", "backup", "bulk"); !strings.Contains(out, "00 files") {
		tb.Fatalf("the backup is incomplete: %s", out)
	}
	var used int64
	must(tb, filepath.Walk(p.manager.Path("data", "volumes"), func(_ string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			used += st.Blocks * 512
		}
		return nil
	}))
	return float64(used) / float64(files*fileSize)
}
