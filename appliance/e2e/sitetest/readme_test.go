package sitetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

func TestWalk_LeadsThroughTheReadme(t *testing.T) {
	onlyLong(t)
	t.Parallel()
	r := newRig(t, 0)
	page := pagetest.Open(t, "../README.md", r.outside, r.binary, r.Docker)
	page.Section("Or rent a server")
	ssh := page.SSH()
	server := func(name string) *nodetest.Node {
		n := r.Add(t, name, "")
		n.InstallDebian(t, ssh)
		must(t, os.WriteFile(n.Path("debian/etc/resolv.conf"), fmt.Appendf(nil, "nameserver %s\n", r.outside.Addr), 0o644))
		return n
	}
	r.manager = server("first")
	url := r.firstSite(page)

	// The folder and the image follow the tasks to a machine that joins.
	second := server("second")
	page.Laptop("skep node add ssh://root@" + second.Addr.String() + "; skep node update --availability drain first")
	r.await(`^(second Running.*\n){2}$`, func() string {
		return page.Laptop("skep service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' www_web")
	})
	r.awaitPage(second.Addr, url, "my first page")
}

// firstSite types the two commands of the README or the guide for the manager's machine, and returns the site's URL.
func (r *rig) firstSite(page *pagetest.Page) string {
	stack := page.File("compose.yaml")
	site := page.Find(stack, `skep.http.host: ([\w.]+)`)
	page.Save("compose.yaml", stack)
	page.Save("site/index.html", "my first page\n")
	r.pebble.SetAddresses(r.tb, site, r.manager.Addr)
	page.Laptop(strings.Replace(page.Take("node add"), "203.0.113.7", r.manager.Addr.String(), 1))
	// These take the place of Let's Encrypt and Docker Hub.
	page.Laptop("skep http enable " + r.authority() + "; skep load -q -i " + webServerArchive(r.tb, page.Find(stack, `image: (\S+)`)))
	page.Laptop(page.Take("stack deploy"))
	if left := page.Left(); len(left) > 0 {
		r.tb.Errorf("the first site takes more than two commands: %q", left)
	}
	r.awaitPage(r.manager.Addr, "https://"+site+"/", "my first page")
	return "https://" + site + "/"
}

// webServerArchive returns the path of an archive with an image that serves the folder that nginx serves.
func webServerArchive(tb testing.TB, image string) string {
	tb.Helper()
	img, err := mutate.Config(nodetest.Busybox(tb), v1.Config{Cmd: []string{"httpd", "-f", "-h", "/usr/share/nginx/html"}, StopSignal: "SIGKILL"})
	must(tb, err)
	tag, err := name.NewTag(image)
	must(tb, err)
	path := filepath.Join(tb.TempDir(), "web.tar")
	must(tb, tarball.WriteToFile(path, tag, img))
	return path
}
