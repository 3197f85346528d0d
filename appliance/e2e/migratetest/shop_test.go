package migratetest

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/exec/treesync/treetest"
)

const (
	password = "only-for-tests"

	// The clients use ports in host mode, because Docker's routing mesh needs IPVS, which not every kernel has.
	stackFile = `version: "3.9"
services:
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    ports: ["5432:5432", {target: 5432, published: 5433, mode: host}]
    volumes: ["pg:/var/lib/postgresql/data"]
    stop_grace_period: 1m
    deploy: {placement: {constraints: [node.labels.disk==ssd]}}
  agent:
    image: REGISTRY/agent:1
    command: [sh, -c, "echo started >>/run/log/starts; trap exit TERM; httpd -f -h /run & wait"]
    secrets: [binary, large, template]
    configs: [{source: settings, target: /run/settings}]
    ports: [{target: 80, published: 8080, mode: host}]
    volumes: ["log:/run/log"]
    deploy: {mode: global}
  probe:
    image: REGISTRY/agent:1
    command: [sh, -c, "trap exit TERM; sleep 1d & wait"]
    networks: [host]
  report:
    image: REGISTRY/agent:1
    command: ["true"]
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
volumes: {pg: {}, log: {}}
networks:
  host: {external: true}
configs:
  settings: {file: settings}
secrets:
  password: {file: password}
  binary: {file: binary}
  large: {name: large, external: true}
  template: {file: template, template_driver: golang}
`
)

// shop is the stack, and a client that writes to its database.
type shop struct {
	*rig
	files map[string]string
	// other is the machine that the database moves to, if it leaves its own.
	other atomic.Pointer[nodetest.Node]

	mu           sync.Mutex
	acknowledged []string
}

// deployShop runs the stack in Docker.
func (r *rig) deployShop() *shop {
	r.tb.Helper()
	s := &shop{rig: r, files: map[string]string{
		"shop.yml": strings.ReplaceAll(stackFile, "REGISTRY", r.registry), "password": password, "settings": "a = 1\n",
		"binary": "\x00\r\n\xff end\x00", "large": string(treetest.Bytes(1, 400_000)), "template": "of {{.Service.ID}}",
	}}
	for file, text := range s.files {
		must(r.tb, os.WriteFile(filepath.Join(r.dir, file), []byte(text), 0o600))
	}
	r.serveRegistry()
	r.run(r.machines[1], "docker load -qi "+pagetest.PostgresArchive(r.tb, "postgres:17", ""))
	r.run(r.manager, "docker node update --label-add disk=ssd wrk1; docker secret create large large")
	// Autolock changes the log's key, so the secret above ends up in a snapshot, and the others in the log.
	r.run(r.manager, "skep migrate plan; docker swarm update --autolock >/dev/null")
	r.run(r.manager, "docker login -u shop --password-stdin "+r.registry+" <password; docker stack deploy --with-registry-auth --detach -c shop.yml shop")
	r.eventually(r.manager, "docker service ps shop_report | grep -q Complete")
	s.query("CREATE TABLE IF NOT EXISTS ledger (n int)")
	return s
}

// serveRegistry serves the image agent:1 to those who log in.
func (r *rig) serveRegistry() {
	r.tb.Helper()
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	open := httptest.NewServer(images)
	defer open.Close()
	tag, err := name.NewTag(open.Listener.Addr().String() + "/agent:1")
	must(r.tb, err)
	must(r.tb, remote.Write(tag, nodetest.Busybox(r.tb)))
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, given, _ := req.BasicAuth(); given != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="shop"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, req)
	})}
	var l net.Listener
	must(r.tb, r.outside.DoInNetwork(func() (failed error) {
		l, failed = net.Listen("tcp", r.registry)
		return failed
	}))
	go func() { _ = server.Serve(l) }()
	r.tb.Cleanup(func() { _ = server.Close() })
}

func (s *shop) psql(ctx context.Context, n *nodetest.Node, port int, sql string) (string, error) {
	var out strings.Builder
	cmd := exec.CommandContext(ctx, pagetest.PostgresDir(s.tb)+"/bin/psql", "-XAtq", "-c", sql,
		fmt.Sprintf("host=%s port=%d user=postgres sslmode=disable connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000", n.Addr, port))
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PGPASSWORD=" + password}, &out, &out
	err := s.outside.DoInNetwork(cmd.Run)
	return out.String(), err
}

func (s *shop) query(sql string) (out string) {
	s.tb.Helper()
	if !nodetest.Eventually(func() bool {
		var err error
		if out, err = s.psql(s.tb.Context(), s.servers()[1], 5433, sql); err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err == nil
	}) {
		s.tb.Fatalf("%s: %s\n%s", sql, out, s.tasks())
	}
	return out
}

// write inserts rows until the test ends.
func (s *shop) write() {
	n := 0
	repeat(s.tb, 100*time.Millisecond, func(ctx context.Context) {
		n++
		if _, err := s.psql(ctx, s.database(n), 5433, fmt.Sprintf("INSERT INTO ledger VALUES (%d)", n)); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.acknowledged = append(s.acknowledged, fmt.Sprint(n))
		}
	})
}

// database returns the machine for a write. If there are two sides, writes try them in turns.
func (s *shop) database(write int) *nodetest.Node {
	if other := s.other.Load(); other != nil && write%2 == 0 {
		return other
	}
	return s.machines[1]
}

func (s *shop) rows() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.acknowledged)
}

// verify fails unless the database takes writes and has every acknowledged row, and every agent has
// its files and has been started so many times.
func (s *shop) verify(starts int) {
	s.tb.Helper()
	before := len(s.rows())
	if !nodetest.Eventually(func() bool { return len(s.rows()) > before+2 }) {
		s.tb.Fatalf("the database takes no writes\n%s", s.tasks())
	}
	want := s.rows()
	got := strings.Fields(s.query("SELECT n FROM ledger"))
	if lost := slices.DeleteFunc(slices.Clone(want), func(n string) bool { return slices.Contains(got, n) }); len(lost) > 0 {
		s.tb.Fatalf("acknowledged rows are lost: %v", lost)
	}
	s.tb.Logf("all %d acknowledged rows are there", len(want))
	id := s.run(s.servers()[0], "for c in docker skep; do $c service inspect -f {{.ID}} shop_agent 2>/dev/null || :; done")
	for _, n := range s.servers() {
		for path, text := range map[string]string{
			"/secrets/binary": s.files["binary"], "/secrets/large": s.files["large"], "/secrets/template": "of " + id, "/settings": s.files["settings"],
		} {
			s.awaitPage(n, path, func(page string) bool { return page == text })
		}
		s.awaitPage(n, "/log/starts", func(page string) bool { return strings.Count(page, "started") >= starts })
	}
}

func (s *shop) awaitPage(n *nodetest.Node, path string, ok func(string) bool) {
	s.tb.Helper()
	var page string
	var err error
	if !nodetest.Eventually(func() bool {
		page, err = s.get(s.tb.Context(), n, 8080, path)
		return err == nil && ok(page)
	}) {
		s.tb.Fatalf("%s on %s: %.100q, %v\n%s", path, n.Name, page, err, s.tasks())
	}
}
