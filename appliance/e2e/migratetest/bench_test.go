package migratetest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/exec/treesync/treetest"
)

// BenchmarkMigratePause measures the longest time without an answer while a service with 1 GB in
// 10,000 files moves. Its task rewrites 1 % of the files when it is told to stop.
func BenchmarkMigratePause(b *testing.B) {
	const (
		files, size = 10_000, 100_000
		script      = `trap 'for d in /data/d*; do dd if=/dev/urandom of=$d/0 bs=100000 count=1 conv=notrunc; done; exit' TERM; httpd -f -h /etc & wait`
	)
	r := newRig(b, "mgr1", "wrk1", "wrk2")
	worker := r.machines[1]
	nodetest.BusyboxArchive(b, filepath.Join(r.dir, "busybox.tar"))
	must(b, os.WriteFile(filepath.Join(r.dir, "script"), []byte(script), 0o600))
	r.run(worker, "docker load -qi busybox.tar; docker volume create bulk")
	for i := range files {
		dir := worker.Path("docker", "volumes", "bulk", "_data", fmt.Sprint("d", i/100))
		must(b, os.MkdirAll(dir, 0o755))
		must(b, os.WriteFile(filepath.Join(dir, fmt.Sprint(i%100)), treetest.Bytes(uint64(i), size), 0o644))
	}
	unix.Sync()
	r.run(r.manager, `docker service create -q --name bulk -l com.docker.stack.namespace=bulk --no-resolve-image --constraint node.hostname==wrk1 `+
		`-p mode=host,published=8080,target=80 --mount src=bulk,dst=/data busybox sh -c "$(cat script)"`)
	r.formSkep("skep swarm init --listen-addr 0.0.0.0:2378 --data-path-port 4790")
	r.run(r.manager, "skep migrate prepare")
	b.ReportMetric(r.pauseOf("skep migrate move bulk").Seconds(), "pause-s")
}

// pauseOf returns the longest time without an answer from port 8080 of the first worker during a command.
func (r *rig) pauseOf(line string) (longest time.Duration) {
	r.tb.Helper()
	var answers atomic.Int64
	var last time.Time
	stop := repeat(r.tb, 20*time.Millisecond, func(ctx context.Context) {
		if _, err := r.get(ctx, r.machines[1], 8080, "/passwd"); err != nil {
			return
		}
		if answers.Add(1) > 1 {
			longest = max(longest, time.Since(last))
		}
		last = time.Now()
	})
	awaitAnswer := func() {
		before := answers.Load()
		if !nodetest.Eventually(func() bool { return answers.Load() > before }) {
			r.tb.Fatalf("the service does not answer\n%s", r.tasks())
		}
	}
	awaitAnswer()
	r.killedAt(line, func(string) bool { return false })
	awaitAnswer()
	stop()
	return longest
}
