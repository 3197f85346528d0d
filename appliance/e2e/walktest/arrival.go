package walktest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These checks follow a deploy or a rollback of the test's Compose project. A checkout is one version of the
// project's files, in which each part has a version number that the project's web pages show. A checkout has arrived
// when the pages on all machines show its numbers. A check that fails returns the promise of Skep that was violated.

// checkArrived waits until every machine serves the checkout c, and the stack has exactly its five services. It also
// has the database store a row, and fails if earlier rows are missing.
func (p *project) checkArrived(promise string, c checkout, limit time.Duration) error {
	var rowsLost error
	err := p.await(limit, func() error {
		state, err := p.readStack()
		if err != nil {
			return err
		}
		if _, ok := state[c.FeedService]; !ok || len(state) != 5 {
			return fmt.Errorf("the stack has %d services, and should have five with %s", len(state), c.FeedService)
		}
		for _, site := range projectSites() {
			if err = p.shows(site, c, state[site]); err != nil {
				return err
			}
		}
		var engine string
		if engine, err, rowsLost = p.order(); err == nil && rowsLost == nil && engine != strconv.Itoa(c.engine) {
			return fmt.Errorf("the database has the engine %s, and not %d", engine, c.engine)
		}
		return err
	})
	if err != nil {
		return violated(promise, "%v", err)
	}
	return rowsLost
}

// shows visits a site on every machine, often enough to meet each of its tasks.
func (p *project) shows(site string, c checkout, s stackService) error {
	want := c.page(site)
	// A folder that is mounted from the node's own checkout shows the files that are there, whatever was deployed.
	for file, target := range map[string]string{"config": "/config", "public": "/public", "logo": "/uploads"} {
		version, bound, err := p.onNode(s, target, file)
		if err != nil {
			return err
		}
		if bound {
			want[file] = version
		}
	}
	if len(p.outdated()) > 0 || p.upgrading {
		delete(want, "logo") // at the previous release's format level, an upload stops all edits
	}
	for _, machine := range slices.Repeat(p.names, 3) {
		got, err := p.view(machine, site, "/")
		if !got.has(want) || err != nil {
			return errors.Join(fmt.Errorf("%s on %s shows %v, and not %v", site, machine, got, want), err)
		}
	}
	return nil
}

// checkNamedEdits checks that a deploy has warned of each edit that did not arrive. An edit may stay behind until an
// upgrade is complete, or if the service mounts that folder from a node.
func (p *project) checkNamedEdits(a attempt) error {
	last := p.last
	state, err := p.readStack()
	if err != nil {
		return violated(arrives, "cannot look: %v", err)
	}
	for i, e := range a.folders() {
		if isEdited := e.version != last.folders()[i].version; !isEdited {
			continue
		}
		wantInOutput := e.file + ".txt"
		if state[e.service].mountAt(e.target).Type == "bind" {
			wantInOutput = "./" + e.name
		}
		got, viewErr := p.view(p.names[0], e.site, "/")
		if got[e.file] != strconv.Itoa(e.version) && !strings.Contains(a.out, wantInOutput) {
			return violated(arrives, "%s shows %v (error: %v), and the deploy has not named %s, which was edited", e.site, got, viewErr, wantInOutput)
		}
	}
	return nil
}

// checkComplete checks from outside that a successful atomic deploy has deployed every file of its checkout, whatever
// its mounts are. The previous release did not promise that.
func (p *project) checkComplete(a attempt) error {
	if !a.isAtomic() || len(p.outdated()) > 0 || p.upgrading {
		return nil
	}
	for _, site := range projectSites() {
		if got, err := p.view(p.names[len(p.names)-1], site, "/"); !got.has(a.page(site)) {
			return violated(arrives, "the deploy has succeeded, and %s shows %v, not %v (error: %v)", site, got, a.page(site), err)
		}
	}
	return nil
}

// checkUntouched checks that a successful deploy has left alone the services whose files did not change. It stores a
// violation in p.touched, which checkTouched reports after the more serious oracles have run.
func (p *project) checkUntouched(a attempt, before stackState) error {
	if !p.repeatable || a.place != p.last.place {
		return nil
	}
	after, err := p.readStack()
	if err != nil {
		return violated(repeatsIdly, "cannot look: %v", err)
	}
	for name, old := range before {
		unchanged := a.checkout == p.good().checkout || name == "db" && a.ofDatabase() == p.good().ofDatabase()
		switch current := after[name]; {
		case !unchanged:
		case p.isAsAdopted() && (name == "migrate" || slices.Equal(old.tasks, current.tasks)):
			// This version may translate the same file to another spec. Only tasks that serve must stay.
		case !slices.Equal(old.tasks, current.tasks):
			p.touched = violated(repeatsIdly, "%s had the tasks %v, and has %v", name, old.tasks, current.tasks)
		case !bytes.Equal(old.Spec, current.Spec):
			p.touched = violated(repeatsIdly, "%s had the spec\n%s\nand has\n%s", name, old.Spec, current.Spec)
		case !bytes.Equal(old.PreviousSpec, current.PreviousSpec):
			p.touched = violated(repeatsIdly, "%s has another previous spec", name)
		}
	}
	return nil
}

func checkTouched(p *project) error { return p.touched }
