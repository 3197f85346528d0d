package walktest

import (
	"fmt"
	"slices"
	"strings"
)

func projectSteps() []step {
	place := oneOf(onLaptop, onLaptop, onLaptop, onNode)
	part := oneOf("code", "code", "config", "public", "logo", "env", "engine", "option", "backups", "listener", "order")
	fault := oneOf("crash:web", "crash:api", "deaf:web", "deaf:api", "errors:web", "errors:api",
		"migration:migrate", "migration:migrate", "constraint:web", "constraint:api", "constraint:db")
	return []step{
		// Changes of the checkout.
		{name: "edit", args: []argument{part}, weight: 16, applies: anyTime, do: edit},
		{name: "rename", args: []argument{oneOf("service", "config", "public", "volume")}, weight: 2, applies: hasWorked, do: rename},
		{name: "break", args: []argument{fault}, weight: 4, applies: hasWorked, do: breakProject},
		{name: "fix", weight: 10, applies: needsFix, do: fix},

		// Commands that change the stack.
		{name: "push", args: []argument{place}, weight: 7, applies: anyTime, do: push()},
		{name: "push-atomic", args: []argument{place}, weight: 2, applies: hasHistory, do: push("--atomic")},
		{name: "push-empty", weight: 8, applies: wasToldToAllow, do: pushEmpty},
		{name: "repeat", weight: 2, applies: wasNotEdited, do: repeat},
		{
			name: "interrupt", args: []argument{oneOf("client", "leader"), oneOf("early", "begun", "late"), oneOf("wait", "retry")},
			weight: 3, applies: wasEdited, do: interrupt,
		},
		{name: "rollback", weight: 12, applies: hasFailed, do: rollBack},
		{name: "rollback-by", args: []argument{oneOf("1", "2", "3")}, weight: 2, applies: hasEarlier, do: rollBackBy},
		{name: "protect", weight: 2, applies: lacksProtection, do: protect},

		// Commands that change nothing.
		{name: "diff", weight: 3, applies: isWhole, do: diff},
		{name: "history", weight: 1, applies: hasHistory, do: showHistory},
		{name: "run", weight: 2, applies: mayRun, do: runCommand},
		{name: "watch", applies: hasWorked, do: func(*walk, []string) error { return nil }}, // for its pause
	}
}

func hasWorked(w *walk, _ []string) bool { return len(w.project.worked) > 0 }

func hasHistory(w *walk, _ []string) bool { return hasWorked(w, nil) && w.project.hasReleases }

func hasFailed(w *walk, _ []string) bool { return hasHistory(w, nil) && !w.project.whole }

func isWhole(w *walk, _ []string) bool { return w.project.whole }

func mayRun(w *walk, _ []string) bool { return hasHistory(w, nil) && w.project.whole }

func wasEdited(w *walk, _ []string) bool {
	return hasWorked(w, nil) && w.project.edited != w.project.last.checkout
}

func wasNotEdited(w *walk, _ []string) bool { return hasWorked(w, nil) && !wasEdited(w, nil) }

func wasToldToAllow(w *walk, _ []string) bool {
	p := w.project
	return wasNotEdited(w, nil) && p.last.askedToAllow() && p.edited.fault == "" && !p.edited.StartFirst
}

func lacksProtection(w *walk, _ []string) bool {
	return w.project.whole && len(w.project.protection) < len(protectingOptions())
}

func edit(w *walk, args []string) error {
	c := &w.project.edited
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
func rename(w *walk, args []string) error {
	c := &w.project.edited
	name := map[string]*string{"service": &c.FeedService, "config": &c.ConfigFolder, "public": &c.PublicFolder, "volume": &c.DataVolume}[args[0]]
	*name = fmt.Sprint(strings.TrimRight(*name, "0123456789"), len(w.done))
	return nil
}

func breakProject(w *walk, args []string) error {
	c := &w.project.edited
	c.fault, c.faulty, _ = strings.Cut(args[0], ":")
	return nil
}

// needsFix lets the operator fix only what a deploy has met.
func needsFix(w *walk, _ []string) bool {
	p := w.project
	metFault := p.edited.fault != "" && p.last.fault == p.edited.fault
	metOrder := p.edited.StartFirst && p.last.StartFirst
	return metFault || metOrder || p.last.askedToAllow() && p.edited.names != p.good().names
}

// fix takes back what is broken or was refused, and keeps the other edits.
func fix(w *walk, _ []string) error {
	p := w.project
	p.edited.fault, p.edited.faulty = "", ""
	p.edited.StartFirst = false
	if p.last.askedToAllow() {
		p.edited.names = p.good().names
	}
	return nil
}

func protect(w *walk, _ []string) error {
	p := w.project
	p.repeatable = false
	volume := projectName + "_" + p.good().DataVolume
	if out, ok := w.run(w.desk, "volume", "update", volume, "-o", "backup=offsite", "-o", "copies=2"); !ok {
		return violated(keptProtection, "it cannot be turned on: %s", out)
	}
	if now, err := w.readProtection(); err != nil || !slices.Equal(now, protectingOptions()) {
		return violated(keptProtection, "after volume update the database has %v (error: %v)", now, err)
	}
	return nil
}
