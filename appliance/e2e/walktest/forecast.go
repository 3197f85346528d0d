package walktest

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// Before each power cut the operator asks what "skep status --if-lost" expects of it. The answer is kept if nothing
// else is going on, and dropped at the next command or fault. If it is still there when the operator looks, or when a
// step waits for the outcome, the swarm must do as it has said.

const asForeseen = "a power cut has the outcome that status --if-lost has foreseen"

type forecast struct {
	Node    string
	Quorum  bool
	Effects []struct{ Name, Outcome, Reason string }
	// writers are those that were at rest before the power cut, by stack.
	writers map[string]*writer
}

// forecastSteps are for scripts. The step foreseen is like look, but fails if there is nothing to compare.
func forecastSteps() []step {
	return []step{{name: "foreseen", applies: anyTime, do: func(w *walk, _ []string) error {
		if w.forecast == nil || len(w.forecast.writers) == 0 {
			return errors.New("there is no forecast to compare")
		}
		return w.checkForecast()
	}}}
}

// tryForecast ends a random walk with a power cut that nothing disturbs, since most others meet further faults.
func (w *walk) tryForecast(rng *rand.Rand) error {
	off, _ := stepNamed("off")
	if err := w.take(off.draw(rng, w.names)); err != nil {
		return err
	}
	return w.take(Line{Step: "look"})
}

// askForecast returns nil if there is no answer, or if the outcome may have other causes.
func (w *walk) askForecast(name string) *forecast {
	nodes, ok := w.findDesk()
	if !ok {
		return nil
	}
	f, err := get[forecast](w, w.desk, "/skep/nodes/"+name+"/if-lost")
	w.note("if %s is lost: quorum %t, %v (error: %v)", name, f.Quorum, f.Effects, err)
	unnoticed := func(m string) bool { return !w.machines[m].off || !listsDown(nodes, m) }
	if err != nil || len(w.episode.serving) == 0 || len(w.outdated()) > 0 || slices.ContainsFunc(w.episode.harmed, unnoticed) {
		return nil
	}
	f.writers = map[string]*writer{}
	w.listen()
	for _, stack := range w.stacks() {
		x := w.ledger.latest(volumeOf(stack))
		stays := func(n node) bool {
			return n.Description.Hostname == x.machine && n.ready() && n.Spec.Availability == "active"
		}
		if x != nil && w.episode.serving[x.volume] && slices.ContainsFunc(nodes, stays) && w.atRest(x) {
			f.writers[stack] = x
		}
	}
	return &f
}

func listsDown(nodes []node, name string) bool {
	return slices.ContainsFunc(nodes, func(n node) bool { return n.Description.Hostname == name && n.Status.State == "down" })
}

// checkForecast compares the forecast of the last power cut, if it still stands, with the quorum and the writers.
func (w *walk) checkForecast() error {
	f := w.forecast
	if f == nil {
		return nil
	}
	w.forecast = nil
	err := w.await(patience, func() error {
		if nodes, led := w.findDesk(); led != f.Quorum || led && !listsDown(nodes, f.Node) {
			return violated(asForeseen, "without %s, a quorum was foreseen: %t; there is a leader: %t", f.Node, f.Quorum, led)
		}
		return nil
	})
	for _, stack := range w.stacks() {
		if err == nil && f.writers[stack] != nil {
			err = w.checkOutcome(f, stack)
		}
	}
	return err
}

func (w *walk) checkOutcome(f *forecast, stack string) error {
	before, since := f.writers[stack], w.ledger.mark()
	want := "continues"
	for _, e := range f.Effects {
		if e.Name == serviceOf(stack) {
			want = e.Outcome
		}
	}
	// That nothing happens shows once a task, or a failover, would have had the time to start.
	limit := patience
	if want == "waits" {
		limit = 3 * time.Second
		if w.failsOver[before.volume] {
			limit = 45 * time.Second
		}
	}
	got := "waits"
	_ = w.await(limit, func() error { // got has the result
		switch {
		case !w.writesElsewhere(before.volume, f.Node, since):
			return errSkip
		case w.ledger.latest(before.volume).machine == before.machine:
			got = "continues"
		default:
			got = "recovers"
		}
		return nil
	})
	w.note("without %s, %s %s; foreseen: %s", f.Node, serviceOf(stack), got, want)
	if got != want && w.broken == nil {
		return violated(asForeseen, "without %s, %s %s, but the forecast was that it %s", f.Node, serviceOf(stack), got, want)
	}
	return w.broken
}
