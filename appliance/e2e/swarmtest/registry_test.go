package swarmtest

import (
	"io"
	"log"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
)

// TestRegistry pushes to and pulls from a registry, by tag and by digest, with
// and without credentials, by hand and by a service.
func TestRegistry(t *testing.T) {
	t.Parallel()
	for _, auth := range []bool{false, true} {
		name := "open"
		if auth {
			name = "with credentials"
		}
		t.Run(name, func(t *testing.T) { testRegistry(t, auth) })
	}
}

func testRegistry(t *testing.T, auth bool) {
	t.Helper()
	n := nodetest.New(t, nodeBinary(t), "registry", nodetest.File)
	n.Start(t)
	addr := serveRegistry(t, n, auth)
	docker := n.CLI(t, dockerCLI(t))
	docker.LoadBusybox()
	ref := addr + "/team/box:1"
	docker.Run("tag", "busybox", ref)
	if auth {
		if out, err := docker.Try("push", ref); err == nil || !strings.Contains(out, "unauthorized: authentication required") {
			t.Errorf("push without credentials: %v %s", err, out)
		}
		if out, err := docker.Try("login", "-u", "me", "-p", "wrong", addr); err == nil {
			t.Errorf("login with a wrong password: %s", out)
		}
		if out := docker.Run("login", "-u", "me", "-p", "sesame", addr); !strings.Contains(out, "Login Succeeded") {
			t.Errorf("login: %s", out)
		}
	}
	pushed := docker.Run("push", ref)
	m := regexp.MustCompile(`1: digest: (sha256:[0-9a-f]{64}) size: \d+`).FindStringSubmatch(pushed)
	if m == nil {
		t.Fatalf("push printed no digest: %s", pushed)
	}
	byDigest := addr + "/team/box@" + m[1]

	docker.Run("rmi", "busybox", ref)
	if out := docker.Run("pull", ref); !strings.Contains(out, "Downloaded newer image for "+ref) || !strings.Contains(out, "Pull complete") {
		t.Errorf("pull: %s", out)
	}
	if out := docker.Run("pull", ref); !strings.Contains(out, "Image is up to date for "+ref) {
		t.Errorf("second pull: %s", out)
	}
	docker.Run("rmi", ref)
	docker.Run("pull", byDigest)
	if out := docker.Run("run", "--rm", byDigest, "echo", "by digest"); out != "by digest\n" {
		t.Errorf("run by digest: %q", out)
	}
	docker.Run("rmi", "-f", byDigest)

	docker.Run("service", "create", "-d", "--with-registry-auth", "--name", "svc", ref, "sleep", "1000")
	eventually(t, "the service runs", func() bool { return strings.Contains(docker.Run("service", "ls"), "1/1") })
	if out := docker.Run("service", "inspect", "svc", "--format", "{{.Spec.TaskTemplate.ContainerSpec.Image}}"); strings.TrimSpace(out) != ref+"@"+m[1] {
		t.Errorf("the service runs %s, want it pinned to %s", out, m[1])
	}
	if auth {
		checkStaleTag(t, docker, addr, ref)
		checkStaleTasks(t, n, docker, addr, ref)
	}
	docker.Run("service", "rm", "svc")
	if out, err := docker.Try("pull", addr+"/team/none:1"); err == nil || !strings.Contains(out, "repository does not exist") {
		t.Errorf("pull of what is not there: %v %s", err, out)
	}
	n.Stop(t)
}

// checkStaleTag deploys a tag that the node has pulled and that the registry now refuses.
func checkStaleTag(t *testing.T, docker *nodetest.CLI, addr, ref string) {
	t.Helper()
	docker.Run("pull", ref)
	docker.Run("logout", addr)
	if out, err := docker.Try("service", "create", "-d", "--replicas", "0", ref); err != nil || !strings.Contains(out, "may have a newer one: pull access denied") {
		t.Errorf("a service without a login: %v %s", err, out)
	}
	if out, err := docker.Try("service", "update", "-d", "--image", ref, "svc"); err != nil || strings.Contains(out, "newer") {
		t.Errorf("a service with its own login: %v %s", err, out)
	}
	docker.Run("login", "-u", "me", "-p", "sesame", addr)
}

// checkStaleTasks runs a tag that the registry refuses, with and without a digest.
func checkStaleTasks(t *testing.T, n *nodetest.Node, docker *nodetest.CLI, addr, ref string) {
	t.Helper()
	docker.Run("logout", addr)
	docker.Run("service", "create", "-d", "--stop-grace-period", "0s", "--name", "pinned", ref, "sleep", "1000")
	docker.Run("service", "create", "-d", "--stop-grace-period", "0s", "--name", "loose", "--no-resolve-image", ref, "sleep", "1000")
	n.AwaitNamed(t, "service pinned: it may be running an older image")
	n.AwaitNamed(t, "service loose: a task may be running an older image")
	docker.Run("login", "-u", "me", "-p", "sesame", addr)
	docker.Run("service", "update", "-d", "--with-registry-auth", "--image", ref, "pinned")
	docker.Run("service", "update", "-d", "--with-registry-auth", "--force", "loose")
	n.AwaitWell(t)
	docker.Run("service", "rm", "pinned", "loose")
	// A tool without the login must not take the remembered digest for the registry's.
	if found, err := n.Engine(t).DistributionInspect(t.Context(), ref, client.DistributionInspectOptions{}); err == nil {
		t.Errorf("a lookup without the login got %s", found.Descriptor.Digest)
	}
}

// serveRegistry serves a registry on the node's loopback and returns its address.
func serveRegistry(tb testing.TB, n *nodetest.Node, auth bool) string {
	tb.Helper()
	var l net.Listener
	err := n.Do(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); auth && (user != "me" || password != "sesame") {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = w.Write([]byte(`{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}`))
			return
		}
		if r.URL.Path == "/v1/search" {
			_, _ = w.Write([]byte(`{"results":[{"name":"box","star_count":9,"is_official":true},{"name":"team/box","star_count":1}]}`))
			return
		}
		handler.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(l) }()
	tb.Cleanup(func() { server.Close() })
	return l.Addr().String()
}
