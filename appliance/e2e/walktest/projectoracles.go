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

// The promises for a project. An oracle that cannot look fails.
const (
	arrives        = "a good deploy succeeds, and after a success visitors get the new version with all edits"
	stillAnswers   = "after a failure a site still answers"
	comesBack      = "one rollback brings every service back"
	repeatsIdly    = "a deploy leaves alone what the files do not change"
	migratesOnce   = "a migration runs once"
	oneWriter      = "a database has one writer, and keeps its rows"
	keptProtection = "protection ends only with a word"
	tellsTheTruth  = "stack diff, history and run show what is deployed"
)

// answerTime is how long a site may fail to answer, as while its one task is replaced.
const answerTime = 30 * time.Second

// askOracles asks the oracles that follow each step. The worst outcome comes first.
func (p *project) askOracles() error {
	if p.listen(); !hasWorked(p, nil) {
		return nil
	}
	for _, check := range []func(*project) error{checkOneWriter, checkProtection, checkAnswers, checkOrder, checkMigrations, checkTouched} {
		if err := check(p); err != nil {
			return err
		}
	}
	return nil
}

// hear enters a line that a task has reported.
func (p *project) hear(report string) {
	what, version, _ := strings.Cut(report, " ")
	code, _ := strconv.Atoi(version) // two-writers has none
	switch what {
	case "two-writers":
		p.twoWriters = true
	case "migration":
		p.migrations.began(code)
	case "migrated":
		p.migrations.succeeded(code)
	}
}

func checkOneWriter(p *project) error {
	if p.twoWriters {
		return violated(oneWriter, "a second server has started on the database's files")
	}
	return nil
}

func checkMigrations(p *project) error { return p.migrations.err }

func checkProtection(p *project) error {
	now, err := p.readProtection()
	if err != nil {
		return violated(keptProtection, "cannot look: %v", err)
	}
	for _, option := range p.protection {
		if !slices.Contains(now, option) && !strings.Contains(p.said, option) {
			return violated(keptProtection, "the database has lost the option %s, and no command has said so", option)
		}
	}
	p.protection = now
	if p.whole { // otherwise a release may still be under way
		p.said = ""
	}
	return nil
}

// checkAnswers wants a page of each site, of whichever version.
func checkAnswers(p *project) error {
	for _, site := range projectSites() {
		err := p.await(answerTime, func() error {
			got, err := p.view(p.names[len(p.done)%len(p.names)], site, "/")
			if got["service"] != site || err != nil && p.good().FaultOf(site) != answersErrors {
				return violated(stillAnswers, "%s answers %v (error: %v)", site, got, err)
			}
			p.listen()
			if code, _ := strconv.Atoi(got["code"]); site == "web" && !p.migrations.done[code] {
				p.migrations.fail("web serves the code %d, whose migration has not succeeded", code)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func checkOrder(p *project) error {
	var lost error
	err := p.await(answerTime, func() (err error) {
		_, err, lost = p.order()
		return err
	})
	if err != nil {
		return violated(stillAnswers, "%v", err)
	}
	return lost
}

// order has the site store a row. lost is set if the database lacks rows that it has acknowledged.
func (p *project) order() (engine string, failed, lost error) {
	got, err := p.view(p.names[0], "web", "/cgi-bin/order")
	rows, _ := strconv.Atoi(got["rows"])
	walRows, _ := strconv.Atoi(got["wal"])
	if rows == 0 {
		return "", errors.Join(errors.New("web stores no order"), err), nil
	}
	if rows <= p.rows || walRows <= p.walRows {
		return "", nil, violated(oneWriter, "its volume and its image's VOLUME had %d and %d rows, and with one more have %d and %d", p.rows, p.walRows, rows, walRows)
	}
	p.rows = rows
	p.walRows = walRows
	return got["engine"], nil, nil
}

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
	for _, machine := range slices.Repeat(p.names, 3) {
		got, err := p.view(machine, site, "/")
		if !got.has(want) || (err != nil) != (c.FaultOf(site) == answersErrors) {
			return errors.Join(fmt.Errorf("%s on %s shows %v, and not %v", site, machine, got, want), err)
		}
	}
	return nil
}

// checkNamedEdits wants a word about each edit that may stay behind: one in a folder that a task has
// written to, or that a service has from a node.
func (p *project) checkNamedEdits(a attempt) error {
	last := p.last
	state, err := p.readStack()
	if err != nil {
		return violated(arrives, "cannot look: %v", err)
	}
	logo := "logo.txt"
	if state[a.FeedService].mountAt("/uploads").Type == "bind" {
		logo = "./uploads"
	}
	for _, e := range []struct {
		site, file, word string
		was, is          int
	}{
		{site: "feed", file: "logo", word: logo, was: last.logo, is: a.logo},
		{site: "web", file: "config", word: "./" + a.ConfigFolder, was: last.config, is: a.config},
		{site: "web", file: "public", word: "./" + a.PublicFolder, was: last.public, is: a.public},
	} {
		if e.was == e.is {
			continue
		}
		got, failed := p.view(p.names[0], e.site, "/")
		if got[e.file] != strconv.Itoa(e.is) && !strings.Contains(a.out, e.word) {
			return violated(arrives, "%s shows %v (error: %v), and the deploy has not named %s, which was edited", e.site, got, failed, e.word)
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
