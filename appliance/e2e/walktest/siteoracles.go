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

// The promises for sites.
const (
	ownAnswers   = "no visitor gets the answer of another service"
	safeReleases = "with two replicas a bad image fails no request, or none after its rollback"
	namedSites   = "status names a site that has failed for a minute"
)

// checkOwnAnswers visits every machine that has power, whatever state its node is in.
func checkOwnAnswers(w *walk, site string) error {
	if w.episode.wentBack {
		return nil // no leader can know which addresses a disk from the past remembers, or has forgotten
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

// checkNamed visits the machines that the swarm takes for well, until they answer or status says why not.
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
			var failed error
			if failed, violation = w.visit(name, site); violation != nil {
				return nil //nolint:nilerr // no waiting undoes it, and it is returned below
			}
			if failed != nil && len(w.naming(site, name)) == 0 {
				verdict = violated(namedSites, "%v", failed)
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

// watchRelease visits a site from the beginning of an update to its end. The operator rolls back
// one that status reports as waiting, unless the release is known to be slow.
func watchRelease(w *walk, args []string) error {
	site, release := args[0], args[1]
	_ = releaseSite(w, args)
	want := "rollback_completed"
	if release == "good" || release == "slow" {
		want = "completed"
	}
	var failed error
	began := false
	err := w.await(patience, func() error {
		// A release that answers with errors shows itself to nobody but visitors.
		if failed = w.visitAll(site); failed != nil && release != "failing" {
			return nil
		}
		s, _ := w.site(site)
		began = began || s.updateState() == "updating" || s.updateState() == "rollback_started"
		if release == "deaf" && s.updateState() == "updating" && slices.ContainsFunc(w.naming(site), saysLoopback) {
			w.run(w.desk, "service", "rollback", "--detach", site)
		}
		if began && s.updateState() == want {
			failed = w.visitAll(site)
			return nil
		}
		return violated(safeReleases, "the update of %s to a %s release is %q, and not %s", site, release, s.updateState(), want)
	})
	if _, isViolation := errors.AsType[*OracleError](failed); err == nil && failed != nil && !isViolation {
		return violated(safeReleases, "in the update to a %s release: %v", release, failed)
	}
	return cmp.Or(err, failed)
}

func saysLoopback(p problem) bool { return strings.Contains(p.String(), "127.0.0.1:8080 only") }
