package scripttest

import (
	"fmt"

	"github.com/rogpeppe/go-internal/testscript"
)

func cmdTap(ts *testscript.TestScript, _ bool, args []string) {
	s := onStage(ts)
	for _, name := range args {
		t, err := s.swarm.OpenTap(name)
		ts.Check(err)
		ts.Defer(func() { _ = t.Close() })
		s.taps[name] = t
	}
}

func cmdTapped(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 2 || onStage(ts).taps[args[0]] == nil {
		ts.Fatalf("usage: tapped NAME TEXT, after tap NAME")
	}
	t := onStage(ts).taps[args[0]]
	ts.Check(t.Read())
	frames, encrypted, legible := t.Count(args[1])
	fmt.Fprintf(ts.Stdout(), "%d frames, %d encrypted, %d with %s\n", frames, encrypted, legible, args[1])
	if neg == (legible > 0) || neg && encrypted == 0 {
		ts.Fatalf("of %d frames %d were encrypted, and %d had %s", frames, encrypted, legible, args[1])
	}
}
