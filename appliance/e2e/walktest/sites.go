package walktest

import (
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
)

// Besides volumes, the random test has sites: web services with two replicas, an HTTP route and a published port,
// each of which serves a page with its own name. These steps create, update and remove them while machines fail, and
// siteoracles.go checks what visitors get. A release is a version of a site, which may be broken in one of the ways
// that site.sh knows. w.desk is the manager at which commands are typed.

//go:embed site.sh
var siteScript []byte

// Visitors is a [World] whose machines can be visited from outside. Only such a world has sites.
type Visitors interface {
	// Visit returns the page that a machine answers with at a port, or why there is no good one.
	Visit(machine string, port int, host, path string) (page string, err error)
}

// siteNames are the services with routes. Each also publishes a port.
func siteNames() []string { return []string{"www", "payroll"} }

func portOf(site string) int { return 8001 + slices.Index(siteNames(), site) }

func siteSteps() []step {
	site := oneOf(siteNames()...)
	release := []argument{site, oneOf("good", "slow", "crashing", "deaf", "failing")}
	return []step{
		{name: "site", args: []argument{site}, weight: 4, applies: lacksSite, do: createSite},
		{name: "site-rm", args: []argument{site}, weight: 1, applies: hasSite, do: removeSite},
		{name: "release", args: release, weight: 3, applies: hasSite, do: releaseSite},
		{name: "publish-private", args: []argument{site}, weight: 1, applies: mayClosePort, do: publishPrivate},
		{name: "watch-release", args: release, weight: 3, applies: siteAtRest, do: watchRelease},
	}
}

type siteService struct {
	UpdateStatus *struct{ State string }
}

func (s siteService) updateState() string {
	if s.UpdateStatus == nil {
		return ""
	}
	return s.UpdateStatus.State
}

func (w *walk) site(name string) (siteService, error) {
	return get[siteService](w, w.desk, "/services/"+name)
}

func hasSite(w *walk, args []string) bool {
	if w.visitors == nil || !atDesk(w, nil) {
		return false
	}
	_, err := w.site(args[0])
	return err == nil
}

func lacksSite(w *walk, args []string) bool {
	return w.visitors != nil && atDesk(w, nil) && !hasSite(w, args)
}

func createSite(w *walk, args []string) error {
	if err := os.WriteFile(w.path("site.sh"), siteScript, 0o644); err != nil {
		return err
	}
	if !slices.Contains(w.sites, args[0]) {
		w.sites = append(w.sites, args[0])
	}
	if proxy, err := get[struct{ Enabled bool }](w, w.desk, "/skep/http"); err == nil && !proxy.Enabled {
		w.narrowMesh()
		w.run(w.desk, "http", "enable", "--directory", "https://127.0.0.1:1/nothing-is-ordered")
	}
	w.run(w.desk, "service", "create", "--detach", "--no-resolve-image", "--init", "--name", args[0], "--replicas", "2",
		"--env", "SITE="+args[0], "--env", "RELEASE=good", "--mount", "type=bind,readonly,target=/walk,source="+w.Dir,
		"--restart-delay", "200ms", "--update-failure-action", "rollback", "--update-monitor", "8s", "--rollback-monitor", "1s",
		"--publish", fmt.Sprint(portOf(args[0]), ":8080"),
		"--label", "skep.http.host="+args[0]+".test", "--label", "skep.http.port=8080", "--label", "skep.http.tls=off",
		"busybox", "sh", "/walk/site.sh")
	return nil
}

// narrowMesh replaces the ingress network by one with so few addresses that they are soon reused. A node that still
// sends to an old address then reaches another site, which the test notices.
func (w *walk) narrowMesh() {
	req, err := http.NewRequestWithContext(w.ctx, http.MethodDelete, "http://skep/networks/ingress", nil)
	if err != nil {
		return
	}
	if resp, deleteErr := w.world.API(w.desk).Do(req); deleteErr == nil { // the command would ask at a terminal
		_ = resp.Body.Close()
	}
	_ = w.await(returnTime, func() error { // the old one takes a moment to go
		out, ok := w.run(w.desk, "network", "create", "--driver", "overlay", "--ingress", "--subnet", "10.200.0.0/28", "ingress")
		if !ok {
			return errors.New(out)
		}
		return nil
	})
}

func removeSite(w *walk, args []string) error {
	w.run(w.desk, "service", "rm", args[0])
	return nil
}

func releaseSite(w *walk, args []string) error {
	w.run(w.desk, "service", "update", "--detach", "--no-resolve-image", "--force", "--env-add", "RELEASE="+args[1], args[0])
	return nil
}

// visit requests a site from a machine, by its route and at its published port. visitErr says why one of them gave no
// page. violation is set if one gave the page of another site.
func (w *walk) visit(machine, site string) (visitErr, violation error) {
	for _, port := range []int{80, portOf(site)} {
		page, err := w.visitors.Visit(machine, port, site+".test", "/")
		if err != nil {
			visitErr = fmt.Errorf("%s on %s:%d: %w", site, machine, port, err)
		} else if strings.TrimSpace(page) != "page of "+site {
			return nil, violated(ownAnswers, "a visitor of %s at %s:%d has got %q", site, machine, port, page)
		}
	}
	return visitErr, nil
}
