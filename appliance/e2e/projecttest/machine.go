package projecttest

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// The nodes of these tests are namespaces on the machine that runs the test, and the projects are other people's
// Compose files. This file keeps a project from reaching outside: to a registry, or to the real file system.

// resolveNothing makes a machine its own name server, so that it never looks for an image's registry elsewhere.
func resolveNothing(tb testing.TB, n *nodetest.Node) {
	tb.Helper()
	if err := os.WriteFile(n.Path("resolv.conf"), fmt.Appendln(nil, "nameserver", n.Addr), 0o644); err != nil {
		tb.Fatal(err)
	}
	mountOn(tb, n, "--bind", n.Path("resolv.conf"), "/etc/resolv.conf")
}

// coverMissingPaths protects the test's own machine, whose file system all nodes share. A node creates the source of
// a bind mount if it is missing. So each top-level directory with such a source gets an overlay mount in the node's
// namespace, which takes those writes.
func coverMissingPaths(tb testing.TB, n *nodetest.Node, projects []*Project) {
	tb.Helper()
	tops := map[string]bool{}
	for _, p := range projects {
		for _, s := range p.Services {
			for _, m := range s.Volumes {
				if _, err := os.Stat(m.Source); m.Type != "bind" || p.local(m.Source) != "" || err == nil {
					continue
				}
				// Each machine has its own /run.
				if top, _, _ := strings.Cut(strings.Replace(m.Source, "/var/run/", "/run/", 1)[1:], "/"); top != "run" {
					tops["/"+top] = true
				}
			}
		}
	}
	for top := range tops {
		if _, err := os.Stat(top); err != nil || strings.HasPrefix(n.Dir, top+"/") {
			tb.Fatalf("a project mounts a missing path in %s, which a node would create on this machine: give it a relative path", top)
		}
		upper, work := n.Path("upper", top), n.Path("work", top)
		if err := cmp.Or(os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
			tb.Fatal(err)
		}
		mountOn(tb, n, "-t", "overlay", "-o", fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", top, upper, work), "overlay", top)
	}
}

func mountOn(tb testing.TB, n *nodetest.Node, args ...string) {
	tb.Helper()
	if err := n.Do(n.Command("mount", args...).Run); err != nil {
		tb.Fatalf("mount %q on %s: %v", args, n.Name, err)
	}
}
