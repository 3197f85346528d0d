package volumetest

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/e2e/nodetest"
	"skep/exec/room"
	"skep/pki/backup"
)

var yearDeploys = flag.Int("year", 6, "how many deploys TestYear makes")

// yearStacks are deployed at the same time, each with its own build.
var yearStacks = []string{"app", "blog", "staging"}

const (
	daysPerRelease = 4  // 300 deploys take 400 days
	rebootEvery    = 13 // releases
	// bundleSize is stored packed and unpacked, so 300 builds are more than three disks can hold.
	bundleSize = 12 << 20

	yearProject = `services:
  web:
    build: .
    image: 127.0.0.1:1/STACK
    stop_signal: SIGKILL
    deploy: {replicas: 2, labels: {skep.rebalance: "true"}, update_config: {parallelism: 0, monitor: 1ms}}
  chatty:
    image: 127.0.0.1:1/base
    command: [sh, -c, 'yes "$$(printf %0999d 0)" | head -n 3000; while sleep 1; do date; done']
    stop_signal: SIGKILL
    environment: {RELEASE: NUMBER}
    deploy: {update_config: {monitor: 1ms}}
  report:
    image: 127.0.0.1:1/base
    command: [echo, reported]
    deploy: {mode: replicated-job, labels: {skep.cron: "0 3 * * *"}}
`
)

// year is three machines with disks of 2 GB, a database and three stacks, that nobody looks after.
type year struct {
	server
	project string
	ahead   time.Duration
	night   time.Time
	// contexts is the Docker configuration of the only admin, whose certificate is valid for a year.
	contexts string
	renewed  bool

	mu      sync.Mutex
	notices []problems.Problem
}

func TestYear_NeedsNobodyUntilTheDataOutgrowsADisk(t *testing.T) {
	y := &year{server: newServer(newRig(t), postgreSQL(t), 2<<30), project: t.TempDir(), contexts: t.TempDir()}
	y.setUp()
	stopWrites := y.writeWithoutFailure()
	releases := max(2, *yearDeploys/len(yearStacks))
	reboots := 0
	for release := 1; release <= releases; release++ {
		// The kernel stamps files with the real time, so to a node whose clock is ahead even a busy file looks idle. A
		// backup would expect it not to change.
		stopWrites()
		for range daysPerRelease {
			y.nextNight()
		}
		y.awaitNightWork()
		stopWrites = y.writeWithoutFailure()
		y.deploy(release)
		y.visit()
		if release%rebootEvery == 0 || release == releases {
			stopWrites()
			// The machines take strict turns. The notifier goes by the monotonic clock, on which reboots are minutes apart,
			// so a leader that saw three would rightly report a service that keeps losing tasks.
			y.reboot(y.Nodes()[1+reboots%3])
			reboots++
			stopWrites = y.writeWithoutFailure()
		}
	}
	y.skep().Run("stack", "rollback", "app")
	if got := y.skep().Run("exec", "app_web", "cat", "/version"); got != fmt.Sprint(releases-1) {
		t.Errorf("the rollback has returned to version %s", got)
	}
	if log := y.skep().Run("service", "logs", "app_report"); !strings.Contains(log, "reported") {
		t.Errorf("the job has printed %q", log)
	}
	y.awaitNightWork()
	y.skep().Run("volume", "restore", "data", "--as", "check", "--yes")
	y.skep().Run("volume", "rm", "check")
	y.manager.AwaitWell(t)
	for _, p := range slices.DeleteFunc(y.sent(), asksForRenewal) {
		t.Errorf("a notice that needs nobody: %s: %s %q", p.Kind, p.What, p.Details)
	}
	if df := y.home("data").CLI(t, y.binary).Run("system", "df", "--format", "{{.Type}} {{.Reclaimable}}"); !strings.Contains(df, "Volumes 0B") {
		t.Errorf("no prune frees a volume, but reclaimable are:\n%s", df)
	}
	y.outgrowDisk()
	stopWrites()
	y.records.check(t, loss{}, func() string { return y.ask(y.engine.client, y.engine.list) })
	y.ask(y.engine.checker, "")
}

func (y *year) setUp() {
	y.records.pace = 200 * time.Millisecond
	y.skep().LoadBusybox()
	y.skep().Run("tag", "busybox", "127.0.0.1:1/base")
	y.skep().Pipe(strings.NewReader("RESTIC_REPOSITORY="+y.tb.TempDir()+"\nRESTIC_PASSWORD=only-for-a-test\n"), "secret", "create", "offsite", "-")
	y.skep().Run("volume", "update", "data", "-o", "backup=offsite", "-o", "every=23h", "-o", "max_loss=72h")
	y.skep().Run("swarm", "backup", "enable", "--schedule", "0 3 * * *", "offsite")
	var l net.Listener
	must(y.tb, y.outside.DoInNetwork(func() (err error) {
		l, err = new(net.ListenConfig).Listen(y.tb.Context(), "tcp", y.outside.Addr.String()+":0")
		return err
	}))
	inbox := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notice struct{ Problems []problems.Problem }
		if err := json.NewDecoder(r.Body).Decode(&notice); err != nil {
			y.tb.Error(err)
		}
		y.mu.Lock()
		defer y.mu.Unlock()
		for _, p := range notice.Problems {
			y.tb.Logf("notice: %s", p.What)
		}
		y.notices = append(y.notices, notice.Problems...)
	})}
	go func() { _ = inbox.Serve(l) }()
	y.tb.Cleanup(func() { _ = inbox.Close() })
	y.skep().Run("notify", "add", "http://"+l.Addr().String())
	file := filepath.Join(y.contexts, "ann.dockercontext")
	y.skep().Run("credentials", "add", "ann", "--role", "admin", "--output", file)
	y.onLaptop("context", "import", "ann", file)
}

func asksForRenewal(p problems.Problem) bool { return p.Kind == problems.UserExpiring }

// visit lets the admin look at the swarm. They renew their certificate only if a notice has asked for that.
func (y *year) visit() {
	y.onLaptop("--context", "ann", "node", "ls")
	if !y.renewed && slices.ContainsFunc(y.sent(), asksForRenewal) {
		y.onLaptop("--context", "ann", "credentials", "renew")
		y.renewed = true
		if day := y.ahead.Hours() / 24; day < 330 {
			y.tb.Errorf("the admin was asked to renew on day %.0f", day)
		}
	}
}

// onLaptop runs a command of the admin on another machine, whose clock is that of the nodes.
func (y *year) onLaptop(args ...string) {
	y.outside.SetClock(y.tb, y.ahead)
	var out strings.Builder
	cmd := exec.CommandContext(y.tb.Context(), y.outside.Program(y.tb), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"DOCKER_CONFIG=" + y.contexts}, &out, &out
	if err := y.outside.DoInNetwork(cmd.Run); err != nil {
		y.tb.Errorf("the admin's %q: %v\n%s", args, err, &out)
	}
}

func (y *year) sent() []problems.Problem {
	y.mu.Lock()
	defer y.mu.Unlock()
	return slices.Clone(y.notices)
}

// nextNight waits for the work of this night, and sets the clocks to 3:00 of the next. All that has a schedule is due
// then: a clock that jumped past it would be reported as an outage.
func (y *year) nextNight() {
	y.awaitNightWork()
	y.night = time.Now().Add(y.ahead - 3*time.Hour).Truncate(24 * time.Hour).Add(27 * time.Hour)
	y.ahead = time.Until(y.night) + time.Second
	nodetest.SetClocks(y.tb, y.ahead, y.Nodes()[1:]...)
	// Timers do not follow the clock, so a change wakes the leader's loops in their place.
	y.skep().Run("node", "update", "--label-add", "day="+y.night.Format(time.DateOnly), "mgr1")
}

func (y *year) awaitNightWork() {
	if y.night.IsZero() {
		return
	}
	y.await("data", "has the backup and the copy of the night", func(v api.Volume) bool {
		return v.Backup.Due.After(y.night) && v.Newest() != nil && y.night.Sub(v.Newest().Taken) < 23*time.Hour
	})
	// The target has the backup before the swarm has recorded it. A jump between the two would make it a day overdue.
	if !nodetest.Eventually(func() bool {
		var targets []backup.TargetStatus
		return y.get("/skep/backups", &targets) && slices.ContainsFunc(targets, func(t backup.TargetStatus) bool {
			return t.Last != nil && !t.Last.Taken.Before(y.night)
		})
	}) {
		y.tb.Fatal("the swarm has no backup of the night")
	}
}

// commit writes the next version of a stack's project, and returns its Compose file.
func (y *year) commit(stack string, release int) string {
	dir := filepath.Join(y.project, stack)
	must(y.tb, os.MkdirAll(dir, 0o755))
	bundle := make([]byte, bundleSize)
	_, _ = rand.Read(bundle)
	for name, text := range map[string]string{
		"bundle": string(bundle), "version": fmt.Sprint(release), "compose.yaml": strings.NewReplacer("NUMBER", fmt.Sprint(release), "STACK", stack).Replace(yearProject),
		"Dockerfile": "FROM 127.0.0.1:1/base\nCOPY bundle version /\nCMD [\"sleep\", \"1d\"]\n",
	} {
		must(y.tb, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return filepath.Join(dir, "compose.yaml")
}

func (y *year) deploy(release int) {
	var deploys sync.WaitGroup
	for _, stack := range yearStacks {
		skep, file := y.skep(), y.commit(stack, release)
		deploys.Go(func() {
			if out, err := skep.Try("stack", "deploy", "--build", "-c", file, stack); err != nil {
				y.tb.Errorf("release %d of %s: %v\n%s", release, stack, err, out)
			}
		})
	}
	deploys.Wait()
	var free []int64
	for _, n := range y.Nodes()[1:] {
		space, err := room.Measure(n.Path("data"))
		if err != nil || space.Free < space.Reserve() {
			y.tb.Errorf("%s has %d MiB left: %v\n%s", n.Name, space.Free>>20, err, n.CLI(y.tb, y.binary).Run("system", "df"))
		}
		free = append(free, space.Free>>20)
	}
	y.tb.Logf("day %.0f: release %d; free MiB: %v", y.ahead.Hours()/24, release, free)
}

func (y *year) reboot(n *nodetest.Node) {
	n.ShutDown(y.tb, "reboot")
	n.Start(y.tb)
	y.awaitAnswer()
	y.manager.AwaitWell(y.tb)
	y.records.check(y.tb, loss{}, func() string { return y.ask(y.engine.client, y.engine.list) })
}

// outgrowDisk adds a file a day that Skep may not delete. That does need a person.
func (y *year) outgrowDisk() {
	n := y.node("mgr1")
	for day := range 5 {
		must(y.tb, os.WriteFile(n.Path("data", fmt.Sprint("export-", day)), make([]byte, 120<<20), 0o600))
		before, _ := os.ReadFile(n.Path("data", "growth"))
		y.nextNight()
		if !nodetest.Eventually(func() bool {
			now, _ := os.ReadFile(n.Path("data", "growth"))
			space, _ := room.Measure(n.Path("data"))
			return !slices.Equal(now, before) && space.Free >= space.Margin()
		}) {
			y.tb.Fatal("the node has not looked at its disk")
		}
	}
	y.manager.AwaitNamed(y.tb, "will be full within")
	isTold := func() bool {
		return slices.ContainsFunc(y.sent(), func(p problems.Problem) bool { return p.Kind == problems.DiskFilling })
	}
	if !nodetest.Eventually(isTold) { // a problem must last for a minute
		y.tb.Error("no notice tells of the disk")
	}
}
