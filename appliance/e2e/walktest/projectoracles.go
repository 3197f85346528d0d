package walktest

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These oracles check Skep's promises after each step of the random test that deploys a Compose project. The project
// is a shop with the sites web, api and feed, a database, and a migration. The oracles visit the sites as a customer
// would, and compare the pages with what the test has seen before, which is kept in [project].

// The promises for a project. An oracle also fails if it cannot read the state that it checks.
const (
	arrives        = "a good deploy succeeds, and after a success visitors get the new version with all edits"
	stillAnswers   = "after a failure a site still answers"
	comesBack      = "one rollback brings every service back"
	repeatsIdly    = "a deploy leaves alone what the files do not change"
	migratesOnce   = "a migration runs once"
	oneWriter      = "a database has one writer, and keeps its rows"
	keptData       = "no service starts without its data, unless the operator has allowed it"
	keptProtection = "protection ends only with a word"
	tellsTheTruth  = "stack diff, history and run show what is deployed"
)

// answerTime is how long a site may fail to answer, as while its one task is replaced.
const answerTime = 30 * time.Second

// askOracles runs the oracles that follow each step, once a deploy has succeeded. The most serious violations are
// checked first.
func (p *project) askOracles() error {
	if p.listen(); !hasWorked(p, nil) {
		return nil
	}
	for _, check := range []func(*project) error{checkOneWriter, checkProtection, checkAnswers, checkUpload, checkOrder, checkMigrations, checkTouched} {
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

// checkProtection checks that the database's volume has lost neither its backups nor its copies, unless the output of
// a command has named that option.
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

// checkAnswers checks that each site serves a page, of whichever version, and that web serves no version whose
// migration has not succeeded.
func checkAnswers(p *project) error {
	for _, site := range projectSites() {
		err := p.await(answerTime, func() error {
			got, err := p.view(p.names[len(p.done)%len(p.names)], site, "/")
			if got["service"] != site || err != nil {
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

// checkUpload checks that feed still has the file that it wrote to its folder.
func checkUpload(p *project) error {
	var upload string
	err := p.await(answerTime, func() error {
		got, err := p.view(p.names[0], "feed", "/")
		upload = got["upload"]
		return err
	})
	if err != nil || upload == "" || p.upload != "" && upload != p.upload {
		return violated(keptData, "feed had the upload %q, and has %q (error: %v)", p.upload, upload, err)
	}
	p.upload = upload
	if p.whole {
		p.uploads[p.good().FeedService] = upload
	}
	return nil
}

// checkOrder checks that the shop can store an order, and that the database has kept the earlier ones.
func checkOrder(p *project) error {
	var rowsLost error
	err := p.await(answerTime, func() (err error) {
		_, err, rowsLost = p.order()
		return err
	})
	if err != nil {
		return violated(stillAnswers, "%v", err)
	}
	return rowsLost
}

// order has the site web store a row, and returns the version of the database's engine. requestErr is set if no row
// was stored, which may be temporary. rowsLost is set if the database lacks rows that it has acknowledged.
func (p *project) order() (engine string, requestErr, rowsLost error) {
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
