package walktest

import (
	"slices"
	"strings"
)

const historyIsKept = "after any faults, usage has figures for every node, and the timeline can be read"

// historySteps end a random walk, after its faults and key rotations.
func historySteps() []step {
	return []step{{name: "history", applies: recordsUsage, do: readHistory}}
}

// recordsUsage is false in the simulated world, and while a node runs an earlier version.
func recordsUsage(w *walk, _ []string) bool {
	if _, ok := w.findDesk(); !ok || len(w.outdated()) > 0 {
		return false
	}
	_, err := get[struct{}](w, w.desk, "/skep/history/usage")
	return err == nil
}

func readHistory(w *walk, _ []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	return w.await(returnTime, func() error {
		nodes, ok := w.findDesk()
		if !ok {
			return violated(historyIsKept, "no manager responds")
		}
		usage, _ := w.run(w.desk, "usage", "--since", "12h")
		_, table, _ := strings.Cut(usage, "\nNODE ")
		isMissing := func(n node) bool { return n.ready() && !strings.Contains(table, "\n"+n.Description.Hostname+" ") }
		if slices.ContainsFunc(nodes, isMissing) {
			return violated(historyIsKept, "on %s:\n%s", w.desk, usage)
		}
		if events, _ := w.run(w.desk, "timeline"); !strings.Contains(events, " election ") {
			return violated(historyIsKept, "the timeline on %s has no election:\n%s", w.desk, events)
		}
		return nil
	})
}
