package sitetest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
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

// walk is the state of a reader of the guide.
type walk struct {
	*rig
	*pagetest.Page
	// here turns the page's addresses into those of the rig.
	here     *strings.Replacer
	floating netip.Addr
	site     string
	ssh      *nodetest.SSH
	// stack is the reader's compose.yaml, and images are the archives that stand in for the registry.
	stack  string
	images []string

	mu      sync.Mutex
	notices string
}

// TestWalk_TypesTheGuide types the five pages in order, on the same rented machines.
func TestWalk_TypesTheGuide(t *testing.T) {
	onlyLong(t)
	t.Parallel()
	r := newEmptyRig(t)
	r.Rent(t, nodetest.Rental{})
	r.addOutside(pebbletest.Config{})
	r.Rent(t, nodetest.Rental{Ufw: true})
	w := &walk{rig: r, Page: pagetest.Open(t, "grow.md", r.outside, r.binary, r.Docker), floating: netip.MustParseAddr("10.0.0.50")}
	if n := len(w.Left()); n > 15 {
		t.Errorf("the shop takes %d commands", n)
	}
	w.prepare()
	w.read("install.md", func() { w.Find(w.next("status"), `(mgr1)`) })
	w.read("first-site.md", func() { w.firstSite(w.Page) })
	w.read("grow.md", w.deploy, w.grow, w.pullPlug)
	w.read("deploy.md", w.release, w.connectColleague)
	w.read("ci.md", w.deployFromCI)
	w.read("database.md", w.moveDatabase, w.maintain, w.replaceMachine, w.restoreSwarm, w.checkWithRestic)
	w.read("troubleshooting.md", w.lookAround)
}

// read takes the steps of a page, which must type all its commands.
func (w *walk) read(page string, steps ...func()) {
	w.Turn(page)
	for _, step := range steps {
		step()
	}
	if len(w.Left()) > 0 {
		w.tb.Errorf("these commands of %s were not typed: %q", page, w.Left())
	}
}

// prepare makes what the page asks its reader to have, and the files that it shows.
func (w *walk) prepare() {
	stack := w.File("compose.yaml")
	w.stack = stack
	w.site = w.Find(stack, `skep.http.host: ([\w.]+)`)
	w.CreateBucket("offsite.env")
	w.ssh = w.SSH()
	w.Save("roots.pem", string(w.pebble.Root(w.tb)))
	phone := w.Listen("8090")
	go func() { _ = http.Serve(phone, http.HandlerFunc(w.notice)) }()
	application := w.Find(stack, `image: (\S+):1\n`)
	w.images = []string{
		pagetest.PostgresArchive(w.tb, w.Find(stack, `image: (postgres\S+)`), ""),
		pagetest.PostgresArchive(w.tb, application+":1", pagetest.Counter),
		pagetest.PostgresArchive(w.tb, application+":2", strings.Replace(pagetest.Counter, "visit %s", "new visit %s", 1)),
	}
	w.manager = w.machine("mgr1")
	w.pebble.SetAddresses(w.tb, w.site, w.manager.Addr)
	w.here = strings.NewReplacer(
		"192.168.1.50", w.floating.String(),
		"https://ntfy.sh/", "--format ntfy http://"+phone.Addr().String()+"/",
		"curl ", fmt.Sprintf("curl -q --noproxy '*' --cacert roots.pem --resolve %s:443:%s ", w.site, w.manager.Addr),
	)
}

// machine starts a node that is in no swarm.
func (w *walk) machine(name string) *nodetest.Node {
	n := w.Add(w.tb, name, "")
	n.UsePrivateCard(w.tb)
	w.connect(n)
	n.Start(w.tb)
	n.ServeSSH(w.tb, w.ssh)
	w.ssh.Configure(w.tb, "Host "+name+"\nHostName "+n.Addr.String())
	for _, archive := range w.images {
		n.CLI(w.tb, w.Docker).Run("load", "-q", "-i", archive)
	}
	return n
}

func (w *walk) notice(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notices += fmt.Sprintln(r.Header.Get("Title"), string(body))
}

func (w *walk) awaitNotice(pattern string) {
	w.tb.Helper()
	told := func() string {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.notices
	}
	nodetest.Eventually(func() bool { return strings.Contains(told(), pattern) }) // a problem is posted after a minute
	w.await(pattern, told)
}

// next types the page's next command, which must contain a text.
func (w *walk) next(part string) string {
	w.tb.Helper()
	return w.Shell(w.manager, w.here.Replace(w.Take(part)))
}

// deploy brings the site up on one server, of which status has nothing to say.
func (w *walk) deploy() {
	w.Save("compose.yaml", w.stack)
	w.onLaptop("notify add")
	w.onLaptop("secret create offsite")
	w.onLaptop("volume defaults")
	w.onLaptop("secret create db_password")
	w.onLaptop("stack deploy")
	w.awaitPage(w.manager.Addr, "https://"+w.site+"/", `visit \d`)
	w.Find(w.onLaptop("http ls"), `(shop_web:8080 +2 .* auto, valid until)`)
	w.Find(w.onLaptop("curl"), `(visit \d)`)
	w.manager.AwaitWell(w.tb)
	w.skep("volume backup shop_pg") // as the schedule does at night
	if os.Getenv("SKEP_WEED") == "none" {
		w.manager.AwaitNamed(w.tb, "volume shop_pg and its backups are on the same disk") // a directory stands in for the bucket
		return
	}
	w.Find(w.Shell(w.manager, "skep status --check && skep status --if-lost"), `(volume shop_pg: the changes since its last backup)`)
}

func (w *walk) grow() {
	w.machine("mgr2")
	w.machine("mgr3")
	w.onLaptop("node add")
	w.onLaptop("address add")
	w.pebble.SetAddresses(w.tb, w.site, w.floating)
	w.pebble.SetAddresses(w.tb, "www.example.com", w.floating) // the README's site
	w.keepsVisits(func() {
		w.onLaptop("volume defaults")
		w.Find(w.onLaptop("service rebalance"), `(moved 1 task)`)
	})
	w.manager.AwaitWell(w.tb)
}

func (w *walk) visit() int {
	w.tb.Helper()
	n, err := strconv.Atoi(w.Find(w.awaitPage(w.floating, "https://"+w.site+"/", `visit \d`), `visit (\d+)`))
	must(w.tb, err)
	return n
}

// awaitCopy returns the database's home once its standby has all that was written before the call.
func (w *walk) awaitCopy() *nodetest.Node {
	w.tb.Helper()
	w.skep("volume update shop_pg -o every=2s -o max_loss=2m") // so that the wait is short
	copied := time.Now()
	var all []api.Volume
	w.await("true", func() string {
		_, body, _ := strings.Cut(ask(w.manager.API(), http.MethodGet, "http://skep/skep/volumes"), " 200 ")
		return fmt.Sprint(json.Unmarshal([]byte(body), &all) == nil && all[0].Newest() != nil && all[0].Newest().Taken.After(copied) &&
			all[0].State == "ready to fail over")
	})
	return w.node(all[0].Home)
}

// keepsVisits checks that the site answers after a step, with the rows that it had before.
func (w *walk) keepsVisits(step func()) {
	w.tb.Helper()
	before := w.visit()
	step()
	if after := w.visit(); after <= before {
		w.tb.Errorf("visit %d follows visit %d", after, before)
	}
}

// loseHome switches off the worst machine: that of the database.
func (w *walk) loseHome() (home *nodetest.Node) {
	w.keepsVisits(func() {
		home = w.awaitCopy()
		home.PowerOff(w.tb)
		w.survivor(home)
		w.awaitPage(w.floating, "http://"+w.site+"/", " 30[18] ")
		w.manager.AwaitNamed(w.tb, "volume shop_pg has failed over from "+home.Name)
	})
	return home
}

func (w *walk) pullPlug() {
	w.awaitCopy()
	w.Find(w.onLaptop("status --if-lost"), `(?s)(recovers by itself.*volume shop_pg fails over.*shop_web: keeps 1 task)`)
	home := w.loseHome()
	w.awaitNotice("volume shop_pg has failed over from " + home.Name)
	w.switchOn(home)
}

func (w *walk) switchOn(n *nodetest.Node) {
	n.PowerOn(w.tb)
	w.connect(n)
	n.Start(w.tb)
	n.ServeSSH(w.tb, w.ssh)
	w.await(n.Name+` +Ready +\w+ +(Reachable|Leader)`, func() string { return w.skep("node ls") })
}
