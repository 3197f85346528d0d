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
	r := newRig(t, 0)
	page := pagetest.Open(t, "../README.md", r.outside, r.binary, r.Docker)
	stack := page.File("compose.yaml")
	site := page.Find(stack, `skep.http.host: ([\w.]+)`)
	image := webServerArchive(t, page.Find(stack, `image: (\S+)`))
	page.Save("compose.yaml", stack)
	page.Save("site/index.html", "my first page\n")
	page.Save("roots.pem", string(r.pebble.Root(t)))
	machine := func(name string) *nodetest.Node {
		n := r.Add(t, name, "")
		r.connect(n)
		n.Start(t)
		n.CLI(t, r.Docker).Run("load", "-q", "-i", image)
		return n
	}
	r.manager = machine("first")
	r.pebble.SetAddresses(t, site, r.manager.Addr)

	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	here := strings.NewReplacer(
		"http enable", "http enable "+r.authority(),
		"curl ", fmt.Sprintf("curl -q --noproxy '*' --cacert roots.pem --resolve %s:443:%s ", site, r.manager.Addr),
	)
	var printed string
	for line := range strings.Lines(page.Find(string(readme), "(?s)\n# apt install [^\n]*\n(.*?)```")) { // make test-image installs
		if strings.HasPrefix(line, "# curl") {
			r.awaitPage(r.manager.Addr, "https://"+site+"/", " 200 ") // the certificate takes a moment
		}
		printed = page.Shell(r.manager, here.Replace(strings.TrimSpace(strings.TrimPrefix(line, "# "))))
	}
	r.expect("my first page", printed)

	// The folder follows the tasks to a machine that joins. The rig's machines share their files,
	// so it has to go, or a bind mount would find it there.
	page.Shell(r.manager, "rm -r site")
	second := machine("second")
	page.Shell(second, page.Find(r.skep("swarm join-token worker"), `(skep swarm join .*)`))
	r.skep("node update --availability drain first")
	r.await(`^(second Running.*\n){2}$`, func() string {
		return page.Shell(r.manager, "skep service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' www_web")
	})
	r.awaitPage(second.Addr, "https://"+site+"/", "my first page")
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
