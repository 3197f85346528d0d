package sitetest

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"skep/appliance/e2e/nodetest"
)

const (
	shop     = "shop.example.test"
	shopPage = "https://" + shop + "/"

	shopStack = `
services:
  web:
    image: app
    environment: {NAME: web, PORT: "PORT"}
    ports: ["8000:9"]
    deploy:
      replicas: 2
      update_config: {order: start-first, monitor: 1ms}
      labels: {skep.http.host: shop.example.test, skep.http.port: "PORT", skep.http.redirect: www.example.test}
  admin:
    image: app
    environment: {NAME: admin}
    deploy:
      placement: {constraints: [node.role==manager]}
      labels:
        skep.http.host: shop.example.test
        skep.http.port: 8080
        skep.http.path: /admin
        skep.http.strip: "true"
        skep.http.auth: users
secrets:
  users: {file: users}
`
	// badRelease begins an update in Docker's default order. A variable and the service follow.
	badRelease = "service update -d --no-resolve-image --update-order stop-first --update-failure-action rollback --rollback-monitor 1ms --env-add "
	// private is a service of another stack, on a node that is never drained.
	private = "service create -q -d --no-resolve-image --name private --constraint node.role==manager -e NAME=private " +
		"-l skep.http.host=private.lan -l skep.http.port=8080 -l skep.http.tls=internal " +
		"-l skep.http.rpc.host=rpc.lan -l skep.http.rpc.port=8080 -l skep.http.rpc.tls=internal -l skep.http.rpc.protocol=h2c app"
)

// deployShop deploys the stack, whose web service listens on a port.
func (r *rig) deployShop(port string) {
	r.tb.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte("sesame"), bcrypt.MinCost)
	must(r.tb, err)
	if _, err = os.Stat(r.outside.Path("users")); err != nil {
		r.file("users", "ann:"+string(hash)+"\r\n")
	}
	r.docker("stack deploy -d --resolve-image never -c " + r.file("shop.yml", strings.ReplaceAll(shopStack, `"PORT"`, `"`+port+`"`)) + " shop")
}

// serveShop deploys the shop and enables the proxy, and waits until all nodes serve it.
func (r *rig) serveShop() {
	r.tb.Helper()
	r.pebble.SetAddresses(r.tb, shop, r.addresses()...)
	r.pebble.SetAddresses(r.tb, "www.example.test", ipv6(r.manager))
	r.skep("http enable --email ops@example.test " + r.authority())
	r.deployShop("8080")
	for _, at := range r.addresses() {
		r.awaitPage(at, shopPage, "200 name=web")
	}
	r.await(`shop_web:8080 +2 `, func() string { return r.skep("http ls") })
}

func TestSites_AreServedOnEveryNode(t *testing.T) {
	r := newRig(t, 0)
	r.form("m1", "w1", "w2")
	r.docker(private)
	r.manager.AwaitNamed(t, "(?s)the proxy is not enabled.*private.*skep http enable")
	if pids := proxies(t, r.manager); len(pids) > 0 {
		t.Errorf("the processes %v run before the proxy is enabled", pids)
	}
	r.serveShop()
	r.roots.AppendCertsFromPEM([]byte(r.skep("http ca")))
	r.checkRequests()
	r.checkIsolation()
	r.checkReports()
	r.checkWrongDNS()
	for event, failures := range r.disturb() {
		if len(failures) > 0 {
			t.Errorf("%d requests failed in %s: %q", len(failures), event, failures[:min(5, len(failures))])
		}
	}
	r.manager.AwaitWell(t)
	r.checkConstraint()
}

func (r *rig) checkRequests() {
	forged := "X-Forwarded-For: 192.0.2.66"
	for _, n := range r.members() {
		r.expect(fmt.Sprintf("HTTP/1.1 200 name=web .* for=%s proto=https", r.outside.Addr), r.get(n.Addr, shopPage, forged))
		r.expect(fmt.Sprintf("HTTP/2.0 200 name=web .* for=%s proto=https", ipv6(r.outside)), ask(r.client(ipv6(n), true), http.MethodGet, shopPage))
		r.awaitPage(n.Addr, "https://private.lan/", "200 name=private")
		r.awaitPage(n.Addr, "https://www.example.test/a?b", "30[18] "+shopPage+`a\?b`)
		r.awaitPage(ipv6(n), "http://relayed:8000/", `200 name=web local=\S+:9 `)
	}
	at := r.node("w1").Addr
	r.expect("30[18] "+shopPage+"cart", r.get(at, "http://"+shop+"/cart"))
	r.expect(" 404 ", r.get(at, "http://unknown.test/"))
	r.expect("tls: ", r.get(at, "https://unknown.test/"))
	r.expect(" 401 ", r.get(at, shopPage+"admin/users"))
	r.expect("200 name=web", r.get(at, shopPage+"administrator"))
	login := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann:sesame"))
	r.await("200 name=admin .* path=/users ", func() string { return r.get(at, shopPage+"admin/users", login) })
	if orders := r.pebble.Orders(); orders != 2 {
		r.tb.Errorf("%d orders for two names", orders)
	}
}

// checkIsolation lets a routed task try the address at which the proxy reaches that of another stack.
func (r *rig) checkIsolation() {
	at := r.manager.Addr
	theirs := regexp.MustCompile(`local=(\S+):8080`).FindStringSubmatch(r.get(at, "https://private.lan/"))[1]
	r.expect("connected", r.get(at, "https://private.lan/dial?to="+theirs+":9"))
	for _, port := range []string{"8080", "9"} {
		r.expect("unreachable", r.get(at, shopPage+"dial?to="+net.JoinHostPort(theirs, port)))
	}
	pids := proxies(r.tb, r.manager)
	if len(pids) != 1 {
		r.tb.Fatalf("the proxy has the processes %v", pids)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pids[0]))
	must(r.tb, err)
	r.expect(`(?s)Uid:\t[1-9].*CapEff:\t0+\n.*NoNewPrivs:\t1`, string(status))
}

func (r *rig) checkReports() {
	// A visitor who came between the certificate and the first task got an error, which must be counted.
	failed := regexp.MustCompile(` GET shop.example.test/ 5\d\d `).FindAllString(r.skep("http logs --wide shop_web"), -1)
	r.expect(`https://shop.example.test +shop_web:8080 +2 +[1-9]\d* +`+strconv.Itoa(len(failed))+` +open +auto, valid until`, r.skep("http ls"))
	r.expect(`https://shop.example.test/admin +shop_admin:8080 +1 .* password `, r.skep("http ls"))
	r.expect(fmt.Sprintf(`Z w1 %s GET shop.example.test/admin/users 401 \d+ \S+ms shop_admin cause=".*password."\n`, r.outside.Addr), r.skep("http logs --wide shop_admin"))
	metrics := ask(r.manager.API(), http.MethodGet, "http://skep/metrics")
	r.expect(`skep_http_requests_total\{service="private",code="2xx"\} [1-9]`, metrics)
	r.expect(`skep_http_certificate_expiry_timestamp_seconds\{host="shop.example.test"\} [1-9]`, metrics)
	r.expect("relayed", ask(r.manager.API(), http.MethodGet, "http://skep/services/shop_web"))
	out, _ := r.manager.CLI(r.tb, r.Docker).Try("secret", "rm", "shop_users")
	r.expect("in use by the following service: shop_admin", out)
}

// checkWrongDNS adds a host whose record leads to another machine. No task is replaced for it.
func (r *rig) checkWrongDNS() {
	const tasks = "service ps -q --no-trunc private"
	before := r.docker(tasks)
	r.pebble.SetAddresses(r.tb, "late.example.test", r.outside.Addr)
	r.docker("service update -d --no-resolve-image --label-add skep.http.late.host=late.example.test --label-add skep.http.late.port=8080 private")
	r.manager.AwaitNamed(r.tb, "late.example.test has no certificate: .*"+r.outside.Addr.String())
	r.docker("service update -d --no-resolve-image --label-rm skep.http.late.host --label-rm skep.http.late.port private")
	if after := r.docker(tasks); after != before || r.pebble.Orders() != 2 {
		r.tb.Errorf("the tasks %q became %q, and there were %d orders", before, after, r.pebble.Orders())
	}
}

// disturb returns the requests that failed, by what happened meanwhile. Streams to a task that stays
// must go on.
func (r *rig) disturb() map[string][]string {
	w1, failures := r.node("w1"), map[string][]string{}
	socket := r.openSocket(w1.Addr, "private.lan")
	stream, end := r.openStream(w1.Addr, "rpc.lan")
	l := r.startLoad(shopPage)
	defer l.stop()
	during := func(event string, do func()) {
		do()
		var answers int
		answers, failures[event] = l.take(r)
		r.tb.Logf("%s: %d requests", event, answers)
		r.echoes("after "+event, socket, stream)
	}
	during("update", func() {
		r.deployShop("8081")
		r.awaitUpdate("shop_web", "completed")
	})
	during("crashing", func() {
		r.docker(badRelease + "CRASH=1 shop_web")
		r.awaitRollback()
	})
	during("deaf", func() {
		r.docker(badRelease + "HOST=127.0.0.1 shop_web")
		r.await("listens on 127.0.0.1:8081 only", func() string { return r.docker("service ps --no-trunc shop_web") })
		r.docker("service rollback -d shop_web")
		r.awaitRollback()
	})
	during("drain", func() {
		drained := strings.Fields(r.docker("service ps -f desired-state=running --format {{.Node}} shop_web"))
		n := r.node(slices.Max(drained))
		r.docker("node update --availability drain " + n.Name)
		r.await("^$", func() string { return n.CLI(r.tb, r.Docker).Run("ps", "-q") })
		r.docker("node update --availability active " + n.Name)
	})
	during("kill", func() { r.restart(func(n *nodetest.Node) { n.Kill(r.tb) }, w1, r.manager) })
	during("upgrade", func() { r.upgrade(w1) })
	r.expect("^0$", end())
	return failures
}

// restart ends the process of each node in turn, and starts it again. Its proxy must stay the same.
func (r *rig) restart(end func(*nodetest.Node), nodes ...*nodetest.Node) {
	for _, n := range nodes {
		before := proxies(r.tb, n)
		end(n)
		r.expect("200 name=web", r.get(n.Addr, shopPage))
		n.Start(r.tb)
		r.manager.AwaitWell(r.tb)
		if after := proxies(r.tb, n); !slices.Equal(before, after) {
			r.tb.Errorf("the proxy of %s was %v, and is %v", n.Name, before, after)
		}
	}
}

// upgrade gives a node another program, and waits for a proxy that runs it.
func (r *rig) upgrade(n *nodetest.Node) {
	program, err := os.ReadFile(r.binary)
	must(r.tb, err)
	next := n.Path("skep-next")
	must(r.tb, os.WriteFile(next, append(program, 0), 0o755))
	before := proxies(r.tb, n)
	n.Stop(r.tb)
	n.SetBinary(next)
	n.Start(r.tb)
	r.await("true", func() string {
		return fmt.Sprint(slices.ContainsFunc(proxies(r.tb, n), func(pid int) bool { return !slices.Contains(before, pid) }))
	})
}

// checkConstraint takes the proxy from the workers, and then from all nodes.
func (r *rig) checkConstraint() {
	refused := func(at netip.Addr, url string) { r.awaitPage(at, url, "connection refused") }
	r.expect("80 and 443 on m1.\n", r.skep("http enable --constraint node.role==manager"))
	refused(r.node("w2").Addr, shopPage)
	r.expect("200 name=web", r.get(ipv6(r.node("w2")), "http://relayed:8000/"))
	r.expect("200 name=web", r.get(r.manager.Addr, shopPage))
	r.skep("http disable")
	for _, n := range []*nodetest.Node{r.manager, r.node("w2")} {
		refused(n.Addr, shopPage)
		refused(ipv6(n), "http://relayed:8000/")
		r.await(`^\[\]$`, func() string { return fmt.Sprint(proxies(r.tb, n)) })
	}
}

func (r *rig) awaitRollback() {
	r.tb.Helper()
	r.awaitUpdate("shop_web", "rollback_completed")
}
