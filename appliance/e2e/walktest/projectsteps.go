package walktest

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the table of steps for the random test that edits and deploys a Compose project. The test draws a
// step by its weight, and takes it if its function applies says that it makes sense now. The steps that react to a
// failure have high weights, so that they soon follow one.
//
// p.edited is the version of the project's files that the next deploy takes, p.last is the last deploy, and p.good()
// is the last one that worked. p.whole is set while the stack runs exactly that one. To push is to deploy.

// projectStep is a [step] in the walk of a project.
type projectStep struct {
	name    string
	args    []argument
	weight  int
	applies func(p *project, args []string) bool
	do      func(p *project, args []string) error
}

func projectSteps() (all []step) {
	for _, s := range projectTable() {
		all = append(all, step{
			name: s.name, args: s.args, weight: s.weight,
			applies: func(w *walk, args []string) bool { return s.applies(w.project, args) },
			do:      func(w *walk, args []string) error { return s.do(w.project, args) },
		})
	}
	return all
}

func projectTable() []projectStep {
	place := oneOf(onLaptop, onLaptop, onLaptop, onNode)
	part := oneOf("code", "code", "config", "public", "logo", "env", "engine", "option", "backups", "listener", "order")
	fault := oneOf("crash:web", "crash:api", "deaf:web", "deaf:api", "errors:web", "errors:api",
		"hang:web", "migration:migrate", "constraint:web", "constraint:api", "constraint:db")
	return []projectStep{
		// Changes of the checkout.
		{name: "edit", args: []argument{part}, weight: 16, applies: always, do: edit},
		{name: "rename", args: []argument{oneOf("service", "config", "public", "volume")}, weight: 2, applies: hasWorked, do: rename},
		{name: "break", args: []argument{fault}, weight: 4, applies: mayBreak, do: breakProject},
		{name: "fix", weight: 24, applies: needsFix, do: fix},

		// Commands that change the stack.
		{name: "push", args: []argument{place}, weight: 7, applies: always, do: push()},
		{name: "push-partly", args: []argument{place}, weight: 2, applies: hasHistory, do: push(notAtomic)},
		{name: "push-empty", weight: 24, applies: wasToldToAllow, do: pushEmpty},
		{name: "repeat", weight: 2, applies: wasNotEdited, do: repeat},
		{
			name: "interrupt", args: []argument{oneOf("client", "leader"), oneOf("early", "begun", "late"), oneOf("wait", "retry")},
			weight: 3, applies: wasEdited, do: interrupt,
		},
		{name: "rollback", weight: 24, applies: hasFailed, do: rollBack},
		{name: "rollback-by", args: []argument{oneOf("1", "2", "3")}, weight: 2, applies: hasEarlier, do: rollBackBy},
		{name: "protect", weight: 2, applies: lacksProtection, do: protect},

		// A walk that has this step starts with only its first machine.
		{name: "join", applies: always, do: joinOthers},

		// The steps of docs/upgrade.md.
		{name: "upgrade", applies: hasOutdated, do: upgradeAll},
		{name: "raise", weight: 2, applies: mayRaise, do: raiseLevel},

		// Commands that change nothing.
		{name: "diff", weight: 3, applies: isWhole, do: diff},
		{name: "history", weight: 1, applies: hasNumber, do: showHistory},
		{name: "run", weight: 2, applies: mayRun, do: runCommand},
		{name: "watch", applies: hasWorked, do: func(*project, []string) error { return nil }}, // for its pause
	}
}

func always(*project, []string) bool { return true }

func hasWorked(p *project, _ []string) bool { return len(p.worked) > 0 }

func hasHistory(p *project, _ []string) bool { return hasWorked(p, nil) && p.hasReleases }

func hasNumber(p *project, _ []string) bool { return hasWorked(p, nil) && p.good().number > 0 }

// mayBreak reports whether a fault may be put into the project. It spares api in a stack that the previous release of
// Skep has created: only a new service is updated start-first, so its one task would be gone.
func mayBreak(p *project, args []string) bool {
	return hasWorked(p, nil) && p.edited.fault == "" && (!p.adopted || !strings.HasSuffix(args[0], ":api"))
}

func hasOutdated(p *project, _ []string) bool { return len(p.outdated()) > 0 }

func mayRaise(p *project, _ []string) bool { return p.upgrading && p.whole }

func hasFailed(p *project, _ []string) bool { return hasHistory(p, nil) && !p.whole }

func isWhole(p *project, _ []string) bool { return p.whole }

func mayRun(p *project, _ []string) bool { return hasHistory(p, nil) && p.whole }

func wasEdited(p *project, _ []string) bool {
	return hasWorked(p, nil) && p.edited != p.last.checkout
}

func wasNotEdited(p *project, _ []string) bool { return hasWorked(p, nil) && !wasEdited(p, nil) }

// wasToldToAllow reports whether the last deploy was refused only for the lack of --allow-empty.
func wasToldToAllow(p *project, _ []string) bool {
	return wasNotEdited(p, nil) && p.last.askedToAllow() && p.edited.fault == "" && !p.edited.StartFirst
}

func lacksProtection(p *project, _ []string) bool {
	return p.whole && len(p.protection) < len(protectingOptions())
}

// edit changes one part of the project: it counts its version up, or toggles it.
func edit(p *project, args []string) error {
	c := &p.edited
	counters := map[string]*int{"code": &c.code, "config": &c.config, "public": &c.public, "logo": &c.logo, "env": &c.greeting, "engine": &c.engine, "option": &c.Option}
	switches := map[string]*bool{"backups": &c.Backups, "listener": &c.MetricsOff, "order": &c.StartFirst}
	if counter := counters[args[0]]; counter != nil {
		*counter++
	} else {
		*switches[args[0]] = !*switches[args[0]]
	}
	return nil
}

// rename takes a name that the project has never had.
func rename(p *project, args []string) error {
	c := &p.edited
	name := map[string]*string{"service": &c.FeedService, "config": &c.ConfigFolder, "public": &c.PublicFolder, "volume": &c.DataVolume}[args[0]]
	*name = fmt.Sprint(strings.TrimRight(*name, "0123456789"), len(p.done))
	return nil
}

func breakProject(p *project, args []string) error {
	c := &p.edited
	c.fault, c.faulty, _ = strings.Cut(args[0], ":")
	return nil
}

// needsFix reports whether the files have a fault or a refused change that a deploy has already run into. A fix
// before that would leave it untested.
func needsFix(p *project, _ []string) bool {
	metFault := p.edited.fault != "" && p.last.fault == p.edited.fault
	metOrder := p.edited.StartFirst && p.last.StartFirst
	return metFault || metOrder || p.last.askedToAllow() && p.edited.names != p.good().names
}

// fix takes back what is broken or was refused, and keeps the other edits.
func fix(p *project, _ []string) error {
	p.edited.fault, p.edited.faulty = "", ""
	p.edited.StartFirst = false
	if p.last.askedToAllow() {
		p.edited.names = p.good().names
	}
	return nil
}

func joinOthers(p *project, _ []string) error {
	p.names = p.Script.Machines
	return p.reunite()
}

func upgradeAll(p *project, _ []string) error {
	for _, name := range p.outdated() {
		p.upgrade(name)
	}
	p.migrations.expectNone()
	return p.awaitReady()
}

func raiseLevel(p *project, _ []string) error {
	p.hasReleases = true
	return p.finishUpgrade()
}

// protect turns backups and copies on for the database's volume, outside the Compose file. Later deploys must not
// turn them off silently.
func protect(p *project, _ []string) error {
	p.repeatable = false
	volume := projectName + "_" + p.good().DataVolume
	if out, ok := p.run(p.desk, "volume", "update", volume, "-o", "backup=offsite", "-o", "copies=2"); !ok {
		return violated(keptProtection, "it cannot be turned on: %s", out)
	}
	if now, err := p.readProtection(); err != nil || !slices.Equal(now, protectingOptions()) {
		return violated(keptProtection, "after volume update the database has %v (error: %v)", now, err)
	}
	return nil
}
