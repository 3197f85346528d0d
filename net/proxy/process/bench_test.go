package process

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
	"skep/store/needs"
)

var loadTime = flag.Duration("load", 5*time.Second, "how long wrk runs, in whole seconds")

const benchBackend = "127.0.0.1:8080"

// BenchmarkProxy measures the proxy of SKEP_BINARY, Traefik and nginx, one after the other on port 443 of
// the tests' namespace. Each writes its access log. The backend is another nginx.
func BenchmarkProxy(b *testing.B) {
	needs.Root(b)
	if os.Getenv("SKEP_BINARY") == "" {
		needs.Extra(b, "needs SKEP_BINARY, Traefik and nginx: run make bench")
	}
	pages := b.TempDir()
	file(b, pages, "page", pt.Must(os.ReadFile("../../../docs/commands.md"))[:32_000])
	nginx(b, 1, "server { listen "+benchBackend+"; default_type text/html; location / { return 200 ok; } location /page { root "+pages+"; } }")
	for _, peer := range []struct {
		name  string
		start func(*testing.B, proxy.Config) (pid int)
	}{{"skep", startSkep}, {"traefik", startTraefik}, {"nginx", startNginx}} {
		b.Run(peer.name, func(b *testing.B) {
			for _, routes := range []int{1000, 1} {
				pid := peer.start(b, benchConfig(routes))
				pt.Await(b, "it answers", func() bool { return pt.Get(pt.Client(b, false), "https://localhost/") == "ok" })
				time.Sleep(2 * time.Second) // the memory is that of a proxy at rest
				all, anonymous := resident(pid)
				if routes == 1 {
					b.ReportMetric(anonymous, "idle-MiB")
					b.ReportMetric(all, "rss-MiB")
					wrk(b, pid, "kept", "/")
					wrk(b, pid, "gzip", "/page", "-H", "Accept-Encoding: gzip")
					wrk(b, pid, "new", "/", "-H", "Connection: close")
				} else {
					b.ReportMetric(anonymous, "routes-MiB")
				}
				_ = syscall.Kill(-pid, syscall.SIGKILL)
				pt.Await(b, "it has ended", gone(pid))
			}
		})
	}
}

func benchConfig(n int) proxy.Config {
	var routes []proxy.Route
	for i := 1; i < n; i++ {
		routes = append(routes, pt.Route(fmt.Sprintf("site%d.test", i), "/", netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", 10000+i))))
	}
	measured := pt.Route("localhost", "/", netip.MustParseAddrPort(benchBackend))
	measured.Compress = true
	return pt.Config(append(routes, measured)...)
}

func startSkep(b *testing.B, c proxy.Config) (pid int) {
	b.Helper()
	s := New(Config{RunDir: b.TempDir(), Logger: slog.New(slog.DiscardHandler), Confine: func(started int) error {
		pid = started
		return nil
	}})
	s.program, c.Namespace = os.Getenv("SKEP_BINARY"), "/proc/self/ns/net"
	c.LogSize = 100 << 20
	b.Cleanup(func() { _ = s.Destroy() })
	if err := s.Set(b.Context(), c); err != nil {
		b.Fatal(err)
	}
	s.sockets.keep(nil) // the ports are free when the proxy has ended
	var collecting sync.WaitGroup
	log := NewRequestLog(b.TempDir())
	collecting.Go(func() { _ = s.Collect(b.Context(), log) })
	b.Cleanup(collecting.Wait)
	return pid
}

func startTraefik(b *testing.B, c proxy.Config) int {
	b.Helper()
	dir := b.TempDir()
	var routers, services, certificates strings.Builder
	for i, r := range c.Routes {
		chain, key := pairFiles(b, dir, c, r)
		fmt.Fprintf(&routers, "    r%d: {rule: \"Host(`%s`)\", service: s%[1]d, tls: {}, middlewares: [gzip]}\n", i, r.Hosts[0])
		fmt.Fprintf(&services, "    s%d: {loadBalancer: {servers: [{url: \"http://%s\"}]}}\n", i, r.Backends[0])
		fmt.Fprintf(&certificates, "    - {certFile: %q, keyFile: %q}\n", chain, key)
	}
	routes := file(b, dir, "routes.yml", fmt.Appendf(nil, "http:\n  middlewares: {gzip: {compress: {}}}\n  routers:\n%s  services:\n%stls:\n  certificates:\n%s", &routers, &services, &certificates))
	static := "global: {checkNewVersion: false, sendAnonymousUsage: false}\nentryPoints: {web: {address: \":443\"}}\nproviders: {file: {filename: %q}}\n"
	static += "accessLog: {filePath: %q, bufferingSize: 100}\n"
	return daemon(b, "traefik", "--configFile", file(b, dir, "traefik.yml", fmt.Appendf(nil, static, routes, filepath.Join(dir, "access.log"))))
}

func startNginx(b *testing.B, c proxy.Config) int {
	b.Helper()
	dir := b.TempDir()
	text := `ssl_protocols TLSv1.2 TLSv1.3; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
		proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Forwarded-Proto $scheme; server_names_hash_max_size 8192; gzip on;`
	var servers strings.Builder
	for i, r := range c.Routes {
		chain, key := pairFiles(b, dir, c, r)
		fmt.Fprintf(&servers, "upstream s%d { server %s; keepalive 128; keepalive_requests 1000000; }\n", i, r.Backends[0])
		fmt.Fprintf(&servers, "server { listen 443 ssl; access_log access.log combined buffer=64k; server_name %s; ssl_certificate %s; ssl_certificate_key %s; location / { proxy_pass http://s%d; } }\n", r.Hosts[0], chain, key, i)
	}
	return nginx(b, runtime.NumCPU(), text+servers.String())
}

func nginx(b *testing.B, workers int, http string) int {
	b.Helper()
	dir := b.TempDir()
	text := fmt.Sprintf(`daemon off; user root; pid pid; worker_processes %d; events { worker_connections 1000; }
		http { access_log off; keepalive_requests 1000000; client_body_temp_path t; proxy_temp_path t;
		fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t; %s }`, workers, http)
	return daemon(b, "nginx", "-p", dir, "-e", "stderr", "-c", file(b, dir, "nginx.conf", []byte(text)))
}

func pairFiles(b *testing.B, dir string, c proxy.Config, r proxy.Route) (chain, key string) {
	b.Helper()
	pair := c.Certificates[r.Certificate(r.Hosts[0])]
	return file(b, dir, r.Hosts[0]+".crt", pair.Chain), file(b, dir, r.Hosts[0]+".key", pair.Key)
}

func file(b *testing.B, dir, name string, content []byte) string {
	b.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// daemon starts a program as the leader of a process group.
func daemon(b *testing.B, name string, args ...string) int {
	b.Helper()
	var output bytes.Buffer
	cmd := exec.Command(needs.Program(b, name), args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &output, &output, &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{} // no setting of the Go runtime
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	b.Cleanup(func() {
		if len(ended) == 0 {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
		if err := <-ended; b.Failed() {
			b.Logf("%s: %v\n%s", name, err, &output)
		}
	})
	return cmd.Process.Pid
}

// resident returns the resident set size of a process in MiB, and the part of it that is not of files. Both
// include the private pages of its children.
func resident(pid int) (all, anonymous float64) {
	kib := func(process, field string) float64 {
		text := pt.Must(os.ReadFile("/proc/" + process + "/smaps_rollup"))
		return pt.Must(strconv.ParseFloat(string(regexp.MustCompile(field + `:\s+(\d+)`).FindSubmatch(text)[1]), 64))
	}
	var sum float64
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	for child := range strings.FieldsSeq(string(children)) {
		sum += kib(child, "Private_Dirty")
	}
	return (sum + kib(strconv.Itoa(pid), "Rss")) / 1024, (sum + kib(strconv.Itoa(pid), "Anonymous")) / 1024
}

// processorTime returns the microseconds that a process has run, without its children.
func processorTime(pid int) float64 {
	f := strings.Fields(string(pt.Must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))))
	return (pt.Must(strconv.ParseFloat(f[13], 64)) + pt.Must(strconv.ParseFloat(f[14], 64))) * 1e4
}

// wrk reports the requests a second, and the processor time for each, which a busy machine distorts less.
func wrk(b *testing.B, pid int, name, path string, args ...string) {
	b.Helper()
	before := processorTime(pid)
	args = append(args, "-t", "1", "-c", "64", "-d", fmt.Sprint(int(loadTime.Seconds())), "https://localhost"+path)
	out, err := exec.Command(needs.Program(b, "wrk"), args...).CombinedOutput()
	rate := regexp.MustCompile(`Requests/sec:\s+([\d.]+)`).FindSubmatch(out)
	if err != nil || rate == nil || bytes.Contains(out, []byte("Non-2xx")) {
		b.Fatalf("wrk: %v\n%s", err, out)
	}
	perSecond := pt.Must(strconv.ParseFloat(string(rate[1]), 64))
	b.ReportMetric(perSecond, name+"/s")
	if used := processorTime(pid) - before; used > 0 {
		b.ReportMetric(used/perSecond/loadTime.Seconds(), name+"-cpu-µs")
	}
}
