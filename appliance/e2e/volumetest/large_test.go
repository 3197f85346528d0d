package volumetest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/exec/room"
)

// The flags of BenchmarkVolumeDatabase.
var (
	sizes      = flag.String("gigabytes", "0.5,5", "the sizes of the database")
	syncCount  = flag.Int("syncs", 30, "how many syncs are measured")
	every      = flag.Duration("every", 10*time.Second, "the interval of the syncs")
	fileSystem = flag.String("fs", "ext4", "the home's file system: ext4, or xfs or btrfs in a preallocated file")
	idleFiles  = flag.Int("idle-files", 200_000, "the files of the second volume; 0 leaves it out")
	fullSpeed  = flag.Duration("full-speed", time.Minute, "how long clients without a pause run; 0 leaves them out")
	deadDisk   = flag.Bool("dead-disk", true, "end with the failure of the home's disk")
)

const (
	diskRate = 125 << 20

	// fillTable makes pages of three rows that do not compress, with room for an update. It is one transaction,
	// which with wal_level=minimal writes each page once. A vacuum would write them all again during the syncs.
	fillTable = `DROP TABLE IF EXISTS bulk;
CREATE TABLE bulk (id int PRIMARY KEY, n int, filler bytea) WITH (fillfactor = 80, autovacuum_enabled = false);
DO $$ DECLARE noise bytea := (SELECT string_agg(sha512(int4send(i)), '') FROM generate_series(1, 250000) i); BEGIN
INSERT INTO bulk SELECT i, 0, substr(noise, (random() * 15e6)::int + 1, 1900) FROM generate_series(0, %d) i; END $$`
	rowsPerGigabyte = 3 * 1e9 / 8192

	// warmUp fills PostgreSQL's buffers with changed pages. Each later write then evicts one, as after hours of use.
	warmUp = "SET enable_seqscan = off; UPDATE bulk SET n = 1 WHERE id = ANY (ARRAY(SELECT (random() * %d)::int FROM generate_series(1, 20000)))"
)

// BenchmarkVolumeDatabase measures what copies cost a PostgreSQL that is larger than the cache, on machines
// like a cloud's: 1 GiB of memory, and a disk of 125 MiB/s. A client updates 50 random rows a second.
func BenchmarkVolumeDatabase(b *testing.B) {
	for size := range strings.SplitSeq(*sizes, ",") {
		gigabytes, err := strconv.ParseFloat(size, 64)
		if err != nil || gigabytes <= 0 || *syncCount < 1 {
			b.Fatalf("-gigabytes %s -syncs %d: want positive numbers", size, *syncCount)
		}
		b.Run(size+"GB", func(b *testing.B) {
			d := newLargeDatabase(b, gigabytes)
			d.measureAlone()
			d.measureSyncs()
			d.measureFullSpeed("copied")
			d.db.query("CHECKPOINT") // or a failover would replay all that those clients wrote
			if *idleFiles > 0 {
				d.measureIdleFiles()
			}
			if *deadDisk {
				d.measureDeadDisk()
			}
		})
	}
}

// largeDatabase is a run of BenchmarkVolumeDatabase.
type largeDatabase struct {
	standing
	b    *testing.B
	rows int
}

// newLargeDatabase fills a database without copies on mgr2, which has ext4. mgr3 has the file system of the flag.
func newLargeDatabase(b *testing.B, gigabytes float64) largeDatabase {
	b.Helper()
	// The disks of the home and the standby are sparse files, which fail with I/O errors if they cannot grow.
	diskBytes := int64(4*gigabytes+10) << 30
	space, err := room.Measure(os.TempDir())
	must(b, err)
	if need := diskBytes * 3 / 2; space.Free < need {
		b.Fatalf("%s has %d GiB free, and a database of %g GB needs %d: make room, or set TMPDIR", os.TempDir(), space.Free>>30, gigabytes, need>>30)
	}
	r := newRig(b)
	r.Hardware = func(name string) nodetest.Hardware {
		h := nodetest.Hardware{FileSystem: "ext4", DiskBytes: diskBytes, MemoryBytes: 1 << 30}
		if name == "mgr3" && *fileSystem != "ext4" {
			h.FileSystem, h.Preallocated, h.DiskBytes = *fileSystem, true, int64(2*gigabytes+4)<<30
		}
		return h
	}
	d := largeDatabase{standing: newStandingOn(r), b: b, rows: int(gigabytes * rowsPerGigabyte)}
	d.db.pace = time.Second / 50
	d.skep().Run("volume", "update", pg, "--rm", "failover", "-o", "copies=1")
	d.moveTo(pg, "mgr2")
	d.db.query("ALTER SYSTEM SET max_wal_senders = 0")
	d.db.query("ALTER SYSTEM SET wal_level = minimal")
	d.docker().Run("service", "update", "-q", "--force", "shop_db")
	d.db.query(fmt.Sprintf(fillTable, d.rows))
	d.db.query(fmt.Sprintf(warmUp, d.rows))
	b.Log("the database has", d.db.query("SELECT pg_size_pretty(pg_database_size('postgres'))"))
	return d
}

// report also logs the figure, so that a run that fails later still shows it.
func (d largeDatabase) report(value float64, metric string) {
	d.b.Logf("%s: %.3f", metric, value)
	d.b.ReportMetric(value, metric)
}

func (d largeDatabase) limitDisks() {
	for _, n := range d.managers() {
		n.LimitDisk(d.b, diskRate)
	}
}

// updateRows starts the client. It does not make up for the writes that it misses while it waits.
func (d largeDatabase) updateRows() (stop func()) {
	stop = d.db.writeRecords(fmt.Sprintf("UPDATE bulk SET n = %%d WHERE id = (SELECT (random() * %d)::int) RETURNING n;\n", d.rows))
	d.db.awaitMore(d.b)
	return stop
}

func (d largeDatabase) reportCommits(prefix string, since time.Time) {
	commits := d.db.times(since)
	d.report(float64(len(commits))/time.Since(since).Seconds(), prefix+"-tps")
	d.report(longestGap(append(commits, time.Now())).Seconds(), prefix+"-gap-s")
}

func (d largeDatabase) measureFullSpeed(prefix string) {
	if *fullSpeed == 0 {
		return
	}
	script := filepath.Join(d.b.TempDir(), "update.sql")
	must(d.b, os.WriteFile(script, fmt.Appendf(nil, "\\set id random(0, %d)\nUPDATE bulk SET n = n + 1 WHERE id = :id;\n", d.rows), 0o600))
	d.report(d.commits(*fullSpeed, "--file="+script), prefix+"-full-tps")
}

func (d largeDatabase) measureAlone() {
	d.limitDisks()
	stop := d.updateRows()
	began := time.Now()
	time.Sleep(min(time.Duration(*syncCount)**every, time.Minute))
	d.reportCommits("alone", began)
	stop()
	d.measureFullSpeed("alone")
}

func (d largeDatabase) measureSyncs() {
	if *fileSystem != "ext4" {
		d.moveTo(pg, "mgr3")
		d.db.query(fmt.Sprintf(warmUp, d.rows))
		d.limitDisks()
	}
	defer d.updateRows()()
	began := time.Now()
	d.skep().Run("volume", "update", pg, "-o", "copies=2", "-o", "every="+every.String(), "-o", "failover=auto")
	// The second sync still has all that was written during the first copy.
	first := d.watchSyncs(pg, "shop_db", 2)
	d.report(first.longestFreeze().Seconds(), "first-freeze-s")
	d.report(time.Since(began).Seconds(), "first-rounds-s")

	v := d.volumes()[pg]
	roles := map[string]*nodetest.Node{"home": d.node(v.Home)}
	for _, c := range v.Copies {
		if c.Standby {
			roles["standby"] = d.node(c.Node)
		}
	}
	before := d.traffic(roles)
	began = time.Now()
	seen := d.watchSyncs(pg, "shop_db", *syncCount)
	count := float64(max(seen.copied+seen.failed, 1))
	for counter, after := range d.traffic(roles) {
		d.report(float64(after-before[counter])/1e6/count, counter+"-MB")
	}
	d.reportCommits("copied", began)
	d.report(time.Since(began).Seconds()/count, "interval-s")
	d.report(seen.longestFreeze().Seconds(), "freeze-s")
	d.report(float64(*syncCount-seen.copied), "failed-rounds")
}

// measureIdleFiles adds a volume on the database's home, in which a task appends to one file among many.
func (d largeDatabase) measureIdleFiles() {
	const create = `cd /idle; mkdir $(seq 0 $(($0 / 100)))
awk -v n=$0 'BEGIN { for (i = 0; i < n; i++) { f = int(i / 100) "/" i; print i >f; close(f) } }'; sync -f .`
	home := d.node(d.volumes()[pg].Home)
	image := strings.TrimSpace(d.docker().Run("service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", "shop_db"))
	d.docker().Run("volume", "create", "-d", "skep", "-o", "copies=1", "idle")
	d.skep().Run("volume", "move", "idle", home.Name)
	d.docker().Run("service", "create", "-q", "--no-resolve-image", "--name", "idle", "--user", "0", "--mount", "src=idle,dst=/idle",
		image, "sh", "-c", "while date >>/idle/log; do sleep 1; done")
	home.CLI(d.b, d.Docker).Run("exec", d.task(home, "idle"), "sh", "-ec", create, strconv.Itoa(*idleFiles))
	defer d.updateRows()()
	began := time.Now()
	d.skep().Run("volume", "update", "idle", "-o", "copies=2", "-o", "every="+every.String())
	d.awaitCopy("idle", began)
	count := min(*syncCount, 10)
	seen := d.watchSyncs("idle", "idle", count)
	d.report(seen.longestFreeze().Seconds(), "idle-freeze-s")
	d.report(float64(count-seen.copied), "idle-failed-rounds")
}

func (d largeDatabase) measureDeadDisk() {
	home := d.node(d.volumes()[pg].Home)
	d.db.connect(d.manager)
	defer d.updateRows()()
	d.ready()
	home.FailDisk(d.b)
	failed := time.Now()
	settled := failed.Add(time.Second) // answers may still have been on their way
	for ; len(d.db.times(settled)) == 0; time.Sleep(time.Second) {
		if time.Since(failed) > 5*time.Minute {
			d.b.Fatalf("no commit since the disk has failed: %+v", d.volumes()[pg])
		}
	}
	d.report(d.db.times(settled)[0].Sub(failed).Seconds(), "dead-disk-s")
}
