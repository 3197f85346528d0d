package scripttest

import (
	"regexp"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/appliance/e2e/nodetest"
)

// cmdReleased makes machines whose nodes are of a released commit.
func cmdReleased(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: released COMMIT NAME...")
	}
	binary := nodetest.Released(failing(ts), args[0])
	for _, name := range args[1:] {
		n := onStage(ts).swarm.Add(failing(ts), name, "")
		n.SetBinary(binary)
		n.Start(failing(ts))
	}
}

// cmdDowngrade stops a node and starts it again, of the program of a released commit.
func cmdDowngrade(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: downgrade COMMIT NAME")
	}
	binary, n := nodetest.Released(failing(ts), args[0]), onStage(ts).swarm.Node(failing(ts), args[1])
	n.Stop(failing(ts))
	n.SetBinary(binary)
	n.Start(failing(ts))
}

// cmdRefuses stops a node and runs the program of a released commit on its data. That must end by
// itself with a reason.
func cmdRefuses(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 3 {
		ts.Fatalf("usage: refuses COMMIT NAME REGEXP")
	}
	binary, n := nodetest.Released(failing(ts), args[0]), onStage(ts).swarm.Node(failing(ts), args[1])
	reason, err := regexp.Compile(args[2])
	ts.Check(err)
	n.Stop(failing(ts))
	err = n.RunUntilExit(failing(ts), binary)
	if err == nil || !reason.MatchString(n.Log()) {
		ts.Fatalf("%s ended with %v:\n%s", args[0], err, n.Log())
	}
}
