package sitetest

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// checkOptions follows labels and settings to a worker's proxy, and that proxy's troubles back to a manager.
func (r *rig) checkOptions() {
	w1 := r.node("w1")
	r.skep("http enable --access-log 10MB --health-path /healthz")
	r.awaitPage(w1.Addr, "http://balancer/healthz", "200 ok")
	const update = "service update -d --no-resolve-image private "
	r.docker(update + "--label-add skep.http.request-header.X-Forwarded-Proto=labelled --label-add skep.http.forward-auth=https://nowhere.lan/")
	r.manager.AwaitNamed(r.tb, "skep.http.forward-auth: no route of this swarm serves nowhere.lan/")
	r.awaitPage(w1.Addr, "https://private.lan/", " 503 ")

	r.docker(update + "--label-add skep.http.forward-auth=https://rpc.lan/auth --label-add skep.http.protocol=https")
	r.awaitPage(w1.Addr, "https://private.lan/", " 502 ")
	for range 10 {
		r.get(w1.Addr, "https://private.lan/broken")
	}
	r.manager.AwaitNamed(r.tb, `(?s)node w1: service private: most requests for private.lan fail: the TLS handshake.*skep http logs --wide --status 5xx private`)
	r.docker(update + "--label-rm skep.http.protocol")
	r.awaitPage(w1.Addr, "https://private.lan/", "200 name=private .* proto=labelled")
	r.expect(`https://private.lan .* forward-auth .* [\d.]+ms, [\d.]+ms`, r.skep("http ls --wide"))

	// These push the failures out of the proxy's memory.
	c := r.client(w1.Addr, false)
	for i := range 2000 {
		ask(c, http.MethodGet, fmt.Sprint("http://unknown.test/", i))
	}
	failures := r.skep("http logs --wide --since 1h --status 5xx private")
	r.expect(`private.lan/broken 502 \d+ \S+ms private task=\w{12} cause="the TLS handshake with the task failed"`, failures)
	r.expect("^10 0$", fmt.Sprint(strings.Count(failures, "/broken"), strings.Count(failures, " 200 ")))
	r.expect(`^\s*$`, r.skep("http logs --slow 1h"))
	r.manager.AwaitWell(r.tb)
}

func TestSites_FollowTheirOptions(t *testing.T) {
	onlyLong(t)
	r := newRig(t, 0)
	r.form("m1", "w1")
	r.skep("http enable " + r.authority())
	r.docker(private)
	r.await("internal, valid", func() string { return r.skep("http ls") })
	r.roots.AppendCertsFromPEM([]byte(r.skep("http ca")))
	r.awaitPage(r.node("w1").Addr, "https://private.lan/", "200 name=private")
	r.checkOptions()
	r.checkDelivery()
}

func TestSites_ReportACDNThatUsesPlainHTTP(t *testing.T) {
	onlyLong(t)
	r := newRig(t, 0)
	r.form("m1")
	r.skep("http enable " + r.authority())
	r.docker(private)
	visit := func() string { return r.get(r.manager.Addr, "http://private.lan/", "X-Forwarded-Proto: https") }
	for range 20 {
		r.await(" 301", visit)
	}
	r.manager.AwaitNamed(t, "(?s)redirect loop.*private.lan.*--trusted-proxies")
	cdn := regexp.MustCompile(`private.lan through (\S+)`).FindStringSubmatch(r.skep("status"))[1]
	r.skep("http enable --trusted-proxies " + cdn)
	r.await("200 name=private", visit)
}

// checkDelivery updates a site behind its maintenance page, and then limits and compresses it.
func (r *rig) checkDelivery() {
	at := r.node("w1").Addr
	const update = "service update -d --no-resolve-image private "
	r.docker(update + "--label-add skep.http.maintenance=true")
	r.awaitPage(at, "https://private.lan/", "(?s) 503 .*down for maintenance")
	r.expect("private.lan .* maintenance", r.skep("http ls --wide"))
	r.docker(update + "--env-add NAME=next --update-failure-action rollback")
	r.await("^completed", func() string {
		r.get(at, "https://private.lan/")
		return r.updateState("private")
	})
	r.manager.AwaitWell(r.tb)

	r.docker(update + "--label-rm skep.http.maintenance --label-add skep.http.compress=true")
	long := "https://private.lan/" + strings.Repeat("a", 2000)
	r.awaitPage(at, long, "200 name=next")
	if got := r.get(at, long, "Accept-Encoding: gzip"); !strings.Contains(got, " 200 \x1f\x8b") || len(got) > 500 {
		r.tb.Errorf("a long page is not compressed: %q", got)
	}
	r.docker(update + "--label-add skep.http.rate-limit=3/h")
	r.awaitPage(at, "https://private.lan/", " 429 ")
	r.manager.AwaitWell(r.tb)
}
