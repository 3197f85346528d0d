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

// checkArrived waits until every machine shows a checkout, and the stack has just its services.
func (p *project) checkArrived(promise string, c checkout, limit time.Duration) error {
	var lost error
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
		if engine, err, lost = p.order(); err == nil && lost == nil && engine != strconv.Itoa(c.engine) {
			return fmt.Errorf("the database has the engine %s, and not %d", engine, c.engine)
		}
		return err
	})
	if err != nil {
		return violated(promise, "%v", err)
	}
	return lost
}

// shows visits a site on every machine, often enough to meet each of its tasks.
func (p *project) shows(site string, c checkout, s stackService) error {
	want := c.page(site)
	for _, folder := range []string{"config", "public"} {
		version, bound, err := p.onNode(s, "/"+folder, folder)
		if err != nil {
			return err
		}
		if bound {
			want[folder] = version
		}
	}
	if p.adopted && s.mountAt("/public").Source == projectName+"_dir.public" {
		delete(want, "public") // the previous release has not recorded whether tasks have written there
	}
	for _, machine := range slices.Repeat(p.names, 3) {
		got, err := p.view(machine, site, "/")
		if !got.has(want) || (err != nil) != (c.FaultOf(site) == answersErrors) {
			return errors.Join(fmt.Errorf("%s on %s shows %v, and not %v", site, machine, got, want), err)
		}
	}
	return nil
}

// checkNamedEdits wants a word about each edit that may stay behind: one in a folder that a task may have
// written to, or that a service has from a node.
func (p *project) checkNamedEdits(a attempt) error {
	last := p.last
	state, err := p.readStack()
	if err != nil {
		return violated(arrives, "cannot look: %v", err)
	}
	for _, e := range []struct {
		site, service, folder, target, file string
		edited                              bool
		version                             int
	}{
		{site: "feed", service: a.FeedService, folder: "uploads", target: "/uploads", file: "logo", edited: last.logo != a.logo, version: a.logo},
		{site: "web", service: "web", folder: a.ConfigFolder, target: "/config", file: "config", edited: last.config != a.config, version: a.config},
		{site: "web", service: "web", folder: a.PublicFolder, target: "/public", file: "public", edited: last.public != a.public, version: a.public},
	} {
		if !e.edited {
			continue
		}
		word := e.file + ".txt"
		if state[e.service].mountAt(e.target).Type == "bind" {
			word = "./" + e.folder
		}
		got, failed := p.view(p.names[0], e.site, "/")
		if got[e.file] != strconv.Itoa(e.version) && !strings.Contains(a.out, word) {
			return violated(arrives, "%s shows %v (error: %v), and the deploy has not named %s, which was edited", e.site, got, failed, word)
		}
	}
	return nil
}

// checkUntouched compares the services that a successful deploy had no reason to change.
func (p *project) checkUntouched(a attempt, before stackState) error {
	if !p.repeatable || a.place != p.last.place {
		return nil
	}
	after, err := p.readStack()
	if err != nil {
		return violated(repeatsIdly, "cannot look: %v", err)
	}
	for name, was := range before {
		unchanged := a.checkout == p.good().checkout || name == "db" && a.ofDatabase() == p.good().ofDatabase()
		switch is := after[name]; {
		case !unchanged:
		case p.isAsAdopted() && (name == "migrate" || slices.Equal(was.tasks, is.tasks)):
			// This version may translate the same file to another spec. Only tasks that serve must stay.
		case !slices.Equal(was.tasks, is.tasks):
			p.touched = violated(repeatsIdly, "%s had the tasks %v, and has %v", name, was.tasks, is.tasks)
		case !bytes.Equal(was.Spec, is.Spec):
			p.touched = violated(repeatsIdly, "%s had the spec\n%s\nand has\n%s", name, was.Spec, is.Spec)
		case !bytes.Equal(was.PreviousSpec, is.PreviousSpec):
			p.touched = violated(repeatsIdly, "%s has another previous spec", name)
		}
	}
	return nil
}

func checkTouched(p *project) error { return p.touched }
