package walktest

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

// These checks of the random test are about sites: services with an HTTP route and a published port, each of which
// serves a page with its own name (sites.go). A visit can go wrong in two ways. It can fail, which faults may excuse.
// Or it can return another site's page, which is a violation at once: an address was reused while some node still
// sent to it.

// The promises for sites.
const (
	ownAnswers   = "no visitor gets the answer of another service"
	safeReleases = "with two replicas a bad image fails no request, or none after its rollback"
	privatePorts = "a private port answers no visitor, and its route still does"
	namedSites   = "status names a site that has failed for a minute"
)

// checkOwnAnswers checks that no machine answers with the page of another site. It visits every machine that is on
// and connected, whatever state its node is in.
func checkOwnAnswers(w *walk, site string) error {
	if w.ledger.wentBack() {
		return nil // a machine has started from an older disk, and no leader can know which addresses that has
	}
	for _, name := range w.names {
		if m := w.machines[name]; m.off || m.cut {
			continue
		}
		if _, violation := w.visit(name, site); violation != nil {
			return violation
		}
	}
	return nil
}

// checkNamed checks that each ready node serves a site within a minute, or that status names the site or the node.
func checkNamed(w *walk, site string) error {
	var violation error
	err := w.await(time.Minute, func() (verdict error) {
		nodes, ok := w.findDesk()
		if !ok || !hasSite(w, []string{site}) {
			return nil
		}
		for _, name := range w.names {
			if !w.reachable(name) || !listsReady(nodes, name) {
				continue
			}
			var visitErr error
			if visitErr, violation = w.visit(name, site); violation != nil {
				return nil //nolint:nilerr // no waiting undoes it, and it is returned below
			}
			if visitErr != nil && len(w.naming(site, name)) == 0 {
				verdict = violated(namedSites, "%v", visitErr)
			}
		}
		return verdict
	})
	return cmp.Or(violation, err)
}

// siteAtRest reports whether nothing but an update could make a site fail: the episode has had no
// fault and no command about the swarm, and two tasks of a good release serve.
func siteAtRest(w *walk, args []string) bool {
	if !w.episode.calm || !hasSite(w, args) {
		return false
	}
	type task struct {
		Status struct{ State string }
		Spec   struct{ ContainerSpec struct{ Env []string } }
	}
	filter := url.QueryEscape(fmt.Sprintf(`{"service":[%q],"desired-state":["running","ready"]}`, args[0]))
	tasks, _ := get[[]task](w, w.desk, "/tasks?filters="+filter)
	unfit := slices.ContainsFunc(tasks, func(t task) bool {
		env := t.Spec.ContainerSpec.Env
		return t.Status.State != "running" || !slices.Contains(env, "RELEASE=good") && !slices.Contains(env, "RELEASE=slow")
	})
	s, _ := w.site(args[0])
	ended := s.updateState() == "" || strings.HasSuffix(s.updateState(), "completed")
	return len(tasks) == 2 && !unfit && ended && w.visitAll(args[0]) == nil
}

func (w *walk) visitAll(site string) (failed error) {
	for _, name := range w.names {
		failure, violation := w.visit(name, site)
		failed = cmp.Or(violation, failed, failure)
	}
	return failed
}

// watchRelease updates a site to a good, slow or broken version, and visits it until the update has ended. A broken
// version must be rolled back, and no visit may fail, except while a version that answers with errors is being
// judged. A "deaf" version listens only on loopback, so its update waits; the operator rolls it back once status says
// so.
func watchRelease(w *walk, args []string) error {
	site, release := args[0], args[1]
	_ = releaseSite(w, args)
	want := "rollback_completed"
	if release == "good" || release == "slow" {
		want = "completed"
	}
	var visitErr error
	began := false
	err := w.await(patience, func() error {
		// A release that answers with errors shows itself to nobody but visitors.
		if visitErr = w.visitAll(site); visitErr != nil && release != "failing" {
			return nil
		}
		s, _ := w.site(site)
		began = began || s.updateState() == "updating" || s.updateState() == "rollback_started"
		if release == "deaf" && s.updateState() == "updating" && slices.ContainsFunc(w.naming(site), saysLoopback) {
			w.run(w.desk, "service", "rollback", "--detach", site)
		}
		if began && s.updateState() == want {
			visitErr = w.visitAll(site)
			return nil
		}
		return violated(safeReleases, "the update of %s to a %s release is %q, and not %s", site, release, s.updateState(), want)
	})
	if _, isViolation := errors.AsType[*OracleError](visitErr); err == nil && visitErr != nil && !isViolation {
		return violated(safeReleases, "in the update to a %s release: %v", release, visitErr)
	}
	return cmp.Or(err, visitErr)
}

func saysLoopback(p problem) bool { return strings.Contains(p.String(), "127.0.0.1:8080 only") }

func mayClosePort(w *walk, args []string) bool { return len(w.outdated()) == 0 && siteAtRest(w, args) }

// publishPrivate closes the published port of a site to visitors, and opens it again for the other oracles.
func publishPrivate(w *walk, args []string) error {
	site := args[0]
	w.run(w.desk, "service", "update", "--detach", "--no-resolve-image", "--publish-private", fmt.Sprint(portOf(site)), site)
	err := w.await(patience, func() error {
		for _, name := range w.names {
			if _, err := w.visitors.Visit(name, portOf(site), site+".test", "/"); err == nil {
				return violated(privatePorts, "%s still answers at %s:%d", site, name, portOf(site))
			}
			if _, err := w.visitors.Visit(name, 80, site+".test", "/"); err != nil {
				return violated(privatePorts, "the route of %s on %s: %v", site, name, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	w.run(w.desk, "service", "update", "--detach", "--no-resolve-image", "--label-rm", "skep.publish-address", site)
	return w.await(patience, func() error { return w.visitAll(site) })
}
