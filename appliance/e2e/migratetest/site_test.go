// SPDX-License-Identifier: Apache-2.0

package migratetest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"skep/appliance/e2e/nodetest"
)

const (
	initSkep = "skep swarm init --listen-addr 0.0.0.0:2378 --data-path-port 4790"
	// defaultRoute leads to the machine outside, which has no route itself.
	defaultRoute = "busybox ip route add default via 10.77.0.11\n"

	// The server only reads its volume. The worker holds a connection to the machine outside.
	siteFile = `version: "3.9"
services:
  web:
    image: IMAGE
    init: true
    command: [httpd, -f, -h, /pages]
    healthcheck: {test: [CMD, "true"], interval: 1s}
    ports: ["8081:80", {target: 80, published: 8080, mode: host}]
    volumes: ["pages:/pages"]
    deploy: {placement: {constraints: [node.role==manager]}}
  worker:
    image: IMAGE
    init: true
    command: [sh, -c, "sleep 1d | nc OUTSIDE 9000; sleep 1d"]
    deploy: {mode: global}
volumes: {pages: {}}
`
)

// image has a name of the rig's own, so that nobody asks a public registry.
func (r *rig) image() string { return r.registry + "/app:1" }

// deploySite runs the stack site in Docker.
func (r *rig) deploySite() {
	r.tb.Helper()
	must(r.tb, r.outside.DoInNetwork(func() error {
		l, err := net.Listen("tcp", r.outside.Addr.String()+":9000") // the kernel accepts for it
		if err == nil {
			r.tb.Cleanup(func() { _ = l.Close() })
		}
		return err
	}))
	nodetest.BusyboxArchive(r.tb, filepath.Join(r.dir, "busybox.tar"))
	for _, n := range r.machines {
		r.run(n, "docker load -qi busybox.tar; docker tag busybox "+r.image())
	}
	text := strings.NewReplacer("IMAGE", r.image(), "OUTSIDE", r.outside.Addr.String()).Replace(siteFile)
	must(r.tb, os.WriteFile(filepath.Join(r.dir, "site.yml"), []byte(text), 0o600))
	r.run(r.manager, `echo hello >"$(docker volume inspect -f {{.Mountpoint}} $(docker volume create site_pages))/page"`)
	r.run(r.manager, "docker stack deploy --detach --resolve-image never -c site.yml site")
	r.awaitSite("docker")
}

// awaitSite waits until an engine runs all tasks of the site, and a client outside gets its page.
func (r *rig) awaitSite(engine string) {
	r.tb.Helper()
	r.eventually(r.manager, fmt.Sprintf(`[ "$(%s stack ps site | grep -c 'Running  *Running')" = %d ]`, engine, len(r.machines)+1))
	r.awaitHello(r.manager, 8080)
}

func (r *rig) awaitHello(n *nodetest.Node, port int) {
	r.tb.Helper()
	var page string
	var err error
	if !nodetest.Eventually(func() bool {
		page, err = r.get(r.tb.Context(), n, port, "/page")
		return page == "hello\n"
	}) {
		r.tb.Fatalf("port %d of %s: %q, %v\n%s", port, n.Name, page, err, r.tasks())
	}
}

// verifySite fails unless Skep serves the site to a client outside, and its containers reach each
// other by name, and the machine outside.
func (r *rig) verifySite() {
	r.tb.Helper()
	r.awaitSite("skep")
	for _, n := range r.machines {
		r.awaitHello(n, 8081)
		r.eventually(n, `skep exec $(skep ps -q -f name=^site_worker) sh -ec 'timeout 5 wget -qO- site_web/page; netstat -tn | grep ":9000 *ESTABLISHED"'`)
	}
}
