package boottest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/appliance/manager/certificates/pebbletest"
)

// siteReader follows docs/grow.md from a laptop, with machines of the image.
type siteReader struct {
	*pagetest.Page
	t *testing.T
	// network has the switch. The laptop is also the name server, the authority, the bucket and the phone.
	network  *nodetest.Swarm
	laptop   *nodetest.Node
	operator operator
	machines map[string]*bootedMachine
	// asked names the machine that gets the commands, and program is the command line.
	asked, program string
	// here turns the page's addresses into those of the test.
	here *strings.Replacer
	curl string
	// repoint moves the site's name from the first machine to the floating address.
	repoint func()

	mu      sync.Mutex
	notices string
}

var siteMachines = map[string]string{"mgr1": "10.77.0.21", "mgr2": "10.77.0.22", "mgr3": "10.77.0.23"}

// TestImage_LeadsToAFirstSite types the page on three machines of the newest release's image. Before
// the plug is pulled, all are updated to this version. No other test runs meanwhile: they need all processors.
func TestImage_LeadsToAFirstSite(t *testing.T) {
	needsVM(t)
	r := newSiteReader(t)
	r.setUp()
	r.deploy()
	r.grow()
	r.update()
	r.pullPlug()
	if len(r.Left()) > 0 {
		t.Errorf("these commands of the page were not typed: %q", r.Left())
	}
}

func newSiteReader(t *testing.T) *siteReader {
	t.Helper()
	r := &siteReader{t: t, operator: newOperator(t, port(t)), machines: map[string]*bootedMachine{}, asked: "mgr1"}
	r.program = nodetest.Released(t, nodetest.PreviousRelease)
	r.operator.lines += tool(t, r.operator.dir, r.operator.binary, "os", "key", "key")
	r.network = nodetest.NewSwarm(t, r.operator.binary, r.operator.binary)
	r.laptop = r.network.Add(t, "laptop", "")
	r.Page = pagetest.Open(t, "grow.md", r.laptop, r.operator.binary, r.operator.binary)

	floating, stack := netip.MustParseAddr("10.77.0.50"), r.File("compose.yaml")
	site := r.Find(stack, `skep.http.host: ([\w.]+)`)
	pebble := pebbletest.Start(t, pebbletest.Config{Address: r.laptop.Addr, Within: r.laptop.DoInNetwork})
	pebble.SetAddresses(t, site, netip.MustParseAddr(siteMachines["mgr1"]))
	r.CreateBucket("offsite.env")
	r.saveStack("backup: offsite")
	r.Save("roots.pem", string(pebble.Root(t)))
	r.Save("pebble.pem", string(pebble.ServerRoot))
	phone := r.Listen("8090")
	go func() {
		_ = (&http.Server{Handler: http.HandlerFunc(r.notice), ReadHeaderTimeout: time.Minute}).Serve(phone)
	}()
	curl := fmt.Sprintf("curl -qsS --noproxy '*' --cacert roots.pem --resolve %s:443:%s ", site, siteMachines["mgr1"])
	r.curl = curl + "https://" + site + "/"
	r.repoint = func() {
		pebble.SetAddresses(t, site, floating)
		r.curl = strings.Replace(r.curl, siteMachines["mgr1"], floating.String(), 1)
	}
	r.here = strings.NewReplacer(
		"192.168.1.50", floating.String(),
		"https://ntfy.sh/", "--format ntfy http://"+phone.Addr().String()+"/",
		"http enable", "http enable --directory "+pebble.Directory+" --directory-ca pebble.pem",
		"curl ", curl,
	)
	for name, address := range siteMachines {
		r.switchOn(name, address)
	}
	return r
}

// saveStack writes the page's Compose file with options for its volume, because the released image has no default options.
func (r *siteReader) saveStack(options string) {
	r.Save("compose.yaml", strings.Replace(r.File("compose.yaml"), "pg: {}", "pg: {driver: skep, driver_opts: {"+options+"}}", 1))
}

// switchOn writes a machine's disk with its node file, and starts it.
func (r *siteReader) switchOn(name, address string) {
	t, dir := r.t, r.t.TempDir()
	file := r.operator.save(fmt.Sprintf(`hostname: %s
network:
  interfaces:
    - {match: {name: eth0}, addresses: [%s/24], gateway: [%s], dns: [%[3]s]}
`, name, address, r.laptop.Addr))
	tool(t, dir, r.program, "image", "write", releasedImage(t), "disk.img", "--size", "4G", "--config", file)
	tool(t, "", r.operator.binary, "--config", r.operator.dir, "credentials", "image", "--host", address)
	tool(t, "", "cp", "-r", r.operator.dir, filepath.Join(dir, "docker"))
	mac := "52:54:00:00:00:" + strings.TrimPrefix(address, "10.77.0.")
	r.machines[name] = startPlugged(t, r.network.PlugEmulated(t, name), mac, dir, name,
		"-m", "1024", "-drive", "if=virtio,format=raw,cache=unsafe,file="+dir+"/disk.img")
}

// on returns a line of the laptop's shell, whose context leads to one machine.
func (r *siteReader) on(name, line string) func(context.Context) (string, error) {
	config := filepath.Join(filepath.Dir(r.machines[name].log), "docker")
	line = fmt.Sprintf("skep() { %s --context image \"$@\"; }\n%s", r.program, line)
	return func(ctx context.Context) (string, error) { return r.Try(ctx, line, "DOCKER_CONFIG="+config) }
}

// next types the page's next command, which must contain a text.
func (r *siteReader) next(part, pattern string) {
	r.t.Helper()
	r.once(pattern, r.here.Replace(r.Take(part)))
}

func (r *siteReader) once(pattern, line string) {
	r.t.Helper()
	r.t.Log("$", line)
	r.machines[r.asked].once(pattern, r.on(r.asked, line))
}

func (r *siteReader) until(pattern, line string) string {
	r.t.Helper()
	return r.machines[r.asked].until(pattern, r.on(r.asked, line))
}

func (r *siteReader) notice(_ http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notices += fmt.Sprintln(request.Header.Get("Title"), string(body))
}

func (r *siteReader) phone(context.Context) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.notices, nil
}

// visit returns how many visits the database has counted, with this one.
func (r *siteReader) visit() int {
	r.t.Helper()
	n, err := strconv.Atoi(r.Find(r.until(`visit \d`, r.curl), `visit (\d+)`))
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}

func (r *siteReader) setUp() {
	for name, m := range r.machines {
		m.until("inactive", r.on(name, "skep info --format {{.Swarm.LocalNodeState}}"))
	}
	r.once("is now a manager", "skep swarm init")
	r.once("", r.here.Replace("skep http enable --email ops@example.com"))
	r.next("notify add", "")
}

func (r *siteReader) grow() {
	// The released command line has no node add, so this one adds the released nodes.
	add := strings.NewReplacer("skep ", r.operator.binary+" --context image ", "ssh://root@mgr2", siteMachines["mgr2"], "ssh://root@mgr3", siteMachines["mgr3"])
	r.once("3 managers", add.Replace(r.Take("node add"))+" --timeout 5m")
	r.next("address add", "")
	r.repoint()
	r.Take("volume defaults")
	r.saveStack("copies: 2, every: 1m, backup: offsite") // the released image gets failover after its update
	r.once("", "skep stack deploy --detach=false shop")
	r.next("service rebalance", "")
	r.machines[r.asked].well(r.on(r.asked, "skep status"))
}

func (r *siteReader) deploy() {
	stack := r.File("compose.yaml")
	patient := strings.Replace(pagetest.Counter, "PGCONNECT_TIMEOUT=2", "PGCONNECT_TIMEOUT=60", 1)
	database := pagetest.PostgresArchive(r.t, r.Find(stack, `image: (postgres\S+)`), "")
	// There is no registry. The application's image spreads with its tasks, but that of the database
	// must be on the machine that takes over.
	for name, m := range r.machines {
		m.once("Loaded", r.on(name, "skep load -q -i "+database))
	}
	r.once("Loaded", "skep load -q -i "+pagetest.PostgresArchive(r.t, r.Find(stack, `image: (\S+)`), patient))
	r.next("secret create offsite", "")
	r.Take("volume defaults")
	r.next("secret create db_password", "")
	r.once("", r.here.Replace(r.Take("stack deploy"))+" --detach=false") // the released command line does not wait by default
	r.visit()
	r.next("http ls", `shop_web:8080 +2 .* auto, valid until`)
	r.next("curl", `visit \d`)
	r.once("", "skep volume backup shop_pg") // as the schedule does at night
	r.machines[r.asked].well(r.on(r.asked, "skep status"))
}

// update takes the steps of docs/upgrade.md. The site, each visit that it has confirmed meanwhile, and the backup of the
// release must outlast them.
func (r *siteReader) update() {
	update := r.operator.nextUpdate()
	counts := []int{r.visit()}
	visits := startVisitor(r.t, r.on(r.asked, r.curl))
	r.once("(?s)(: runs next.*){3}", "skep os update --all "+update)
	r.program = r.operator.binary
	r.once("", "skep swarm level --raise")
	counts = append(counts, visits.stop()...)
	counts = append(counts, r.visit())
	for i := 1; i < len(counts); i++ {
		if counts[i] <= counts[i-1] {
			r.t.Fatalf("the update has lost rows: visit %d follows visit %d", counts[i], counts[i-1])
		}
	}
	r.once("", "skep volume verify shop_pg")
	r.once("", "skep volume backup shop_pg")
	r.machines[r.asked].well(r.on(r.asked, "skep status"))
}

// pullPlug takes the worst machine: that of the database.
func (r *siteReader) pullPlug() {
	before := r.visit()
	r.awaitCopy()
	home := r.Find(r.until("ready to fail over", "skep volume ls"), `shop_pg +(mgr\d)`)
	r.next("status --if-lost", "If mgr1 is lost")
	r.machines[home].cutPower()
	delete(r.machines, home)
	for name := range r.machines {
		r.asked = name
	}
	r.machines[r.asked].until("volume shop_pg has failed over from "+home, r.phone)
	if after := r.visit(); after <= before {
		r.t.Errorf("visit %d follows visit %d", after, before)
	}
}

// awaitCopy waits for a copy that was begun after this moment. By the page's schedule it would take a minute.
func (r *siteReader) awaitCopy() {
	now := time.Now()
	r.once("", "skep volume update shop_pg -o every=30s -o failover=auto -o max_loss=10m")
	r.machines[r.asked].until("^true$", func(ctx context.Context) (string, error) {
		const get = `cd "$DOCKER_CONFIG"/contexts/tls/*/docker; curl -qsS --noproxy '*' --cacert ca.pem --cert cert.pem --key key.pem `
		out, err := r.on(r.asked, get+"https://"+siteMachines[r.asked]+":2376/skep/volumes")(ctx)
		var all []api.Volume
		if err != nil || json.Unmarshal([]byte(out), &all) != nil || len(all) == 0 {
			return out, err
		}
		newest := all[0].Newest()
		return fmt.Sprint(newest != nil && newest.Taken.After(now)), nil
	})
}
