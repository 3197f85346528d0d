package apply_test

import (
	"crypto/x509"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/admin/config"
	"skep/appliance/nodefile/apply"
	"skep/net/link/linktest"
	"skep/pki"
	"skep/store/needs"
)

// Only settings below net are the tests' own.
func TestMain(m *testing.M) { linktest.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSetSysctls_GivesBackWhatIsNoLongerWanted(t *testing.T) {
	needs.Modules(t)
	const ttl, ports = "net.ipv4.ip_default_ttl", "net.ipv4.ip_local_port_range"
	values := func() string {
		a, _ := os.ReadFile(apply.SysctlPath(ttl))
		b, _ := os.ReadFile(apply.SysctlPath(ports))
		return strings.Join(strings.Fields(string(a)+string(b)), " ")
	}
	file, before := filepath.Join(t.TempDir(), "sysctls"), values()
	for _, c := range []struct {
		wanted        map[string]string
		want, refusal string
	}{
		{wanted: map[string]string{ttl: "10", ports: "2000 3000"}, want: "10 2000 3000"},
		{wanted: map[string]string{ttl: "11", ports: "many"}, want: "11 2000 3000", refusal: `set ` + ports + ` to "many"`},
		{wanted: map[string]string{ports: "2000 4000", "net.ipv4.unheard_of": "1"}, want: "64 2000 4000", refusal: "unheard_of"},
		{want: before},
	} {
		err := apply.SetSysctls(c.wanted, file)
		if values() != c.want || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%v: got %s, %v", c.wanted, values(), err)
		}
	}
}

func TestSetImageSysctls_KeepsHalfClosedConnections(t *testing.T) {
	needs.Modules(t)
	const name = "net.netfilter.nf_conntrack_tcp_timeout_close_wait"
	if _, err := os.Stat(apply.SysctlPath(name)); err != nil {
		needs.Extra(t, "the kernel's connection tracking is missing: %v", err)
	}
	file := filepath.Join(t.TempDir(), "sysctls")
	for _, c := range []struct {
		wanted map[string]string
		want   string
	}{
		{wanted: map[string]string{name: "30"}, want: "30"},
		{want: "3600"},
		{wanted: map[string]string{name: "60"}, want: "60"},
		{wanted: map[string]string{name: "60"}, want: "60"},
		{want: "3600"},
	} {
		check(t, apply.SetImageSysctls(c.wanted, file))
		got, err := os.ReadFile(apply.SysctlPath(name))
		if strings.TrimSpace(string(got)) != c.want {
			t.Errorf("%v: got %q, %v; want %s", c.wanted, got, err, c.want)
		}
	}
}

func TestSysctlPath_ASlashStandsForADot(t *testing.T) {
	if got := apply.SysctlPath("net.ipv4.conf.eth0/5.rp_filter"); got != "/proc/sys/net/ipv4/conf/eth0.5/rp_filter" {
		t.Error(got)
	}
}

func TestSetProxy_BeatsTheEnvironment(t *testing.T) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"} {
		t.Setenv(name, "registry.test")
	}
	check(t, apply.SetProxy(config.Proxy{URL: "http://proxy.test:3128", Except: []string{"near.test", "10.0.0.0/8"}}))
	for host, byProxy := range map[string]bool{"registry.test": true, "a.near.test": false, "10.1.2.3": false} {
		proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: host}})
		if err != nil || (proxy != nil && proxy.Host == "proxy.test:3128") != byProxy {
			t.Errorf("%s: %v, %v", host, proxy, err)
		}
	}
}

func TestTrust_AddsTheAuthoritiesThatCanBeRead(t *testing.T) {
	t.Setenv("SSL_CERT_DIR", "")
	dir := t.TempDir()
	root, err := pki.NewRoot(time.Now())
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "ca.pem"), root.PEM(), 0o600))
	cfg, err := config.Parse([]byte("authorities: ["+dir+"/missing.pem, "+dir+"/ca.pem]"), "")
	check(t, err)
	if err = apply.Trust(cfg.Authorities, filepath.Join(dir, "run")); err == nil || !strings.Contains(err.Error(), "authorities[0]") {
		t.Errorf("got %v; want the missing file", err)
	}
	dirs := filepath.SplitList(os.Getenv("SSL_CERT_DIR"))
	text, err := os.ReadFile(filepath.Join(dirs[len(dirs)-1], "node-file.pem"))
	check(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	if _, err = root.Cert.Verify(x509.VerifyOptions{Roots: roots}); err != nil || dirs[0] != "/etc/ssl/certs" {
		t.Errorf("the directories are %v: %v", dirs, err)
	}
}
