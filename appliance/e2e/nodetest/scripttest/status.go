package scripttest

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/appliance/e2e/nodetest"
)

// statusCommands are the words that [CheckFaults] wants.
//
//	named NAME REGEXP            wait until skep status at that node names such a problem; print it
//	well [-but REGEXP] [NAME…]   wait until it names no problem, or only such ones, at these
//	                             nodes or at all that run
//	unnamed REASON               in the place of named: why status cannot name the fault
//	unrepaired REASON            in the place of well: why the script does not repair it
func statusCommands() map[string]command {
	remark := func(*testscript.TestScript, bool, []string) {}
	return map[string]command{"named": cmdNamed, "well": cmdWell, "unnamed": remark, "unrepaired": remark}
}

func cmdNamed(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: named NAME REGEXP")
	}
	fmt.Fprint(ts.Stdout(), nodesCalled(ts, args[:1])[0].AwaitNamed(failing(ts), args[1]))
}

// nodesCalled returns the nodes with these names, or without names all that run.
func nodesCalled(ts *testscript.TestScript, names []string) (nodes []*nodetest.Node) {
	s := onStage(ts).swarm
	if s == nil {
		return []*nodetest.Node{node(ts)}
	}
	if len(names) == 0 {
		return slices.DeleteFunc(s.Nodes(), func(n *nodetest.Node) bool { return !n.Running() })
	}
	for _, name := range names {
		nodes = append(nodes, s.Node(failing(ts), name))
	}
	return nodes
}

func cmdWell(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("usage: well [-but REGEXP] [NAME...]")
	}
	stands := nodetest.IsOfTheRig
	if len(args) > 1 && args[0] == "-but" {
		but, err := regexp.Compile(args[1])
		ts.Check(err)
		stands = func(problem string) bool { return but.MatchString(problem) || nodetest.IsOfTheRig(problem) }
		args = args[2:]
	}
	for _, n := range nodesCalled(ts, args) {
		_, err := n.AwaitProblems(nodetest.Timeout, func(all []string) bool { return len(slices.DeleteFunc(slices.Clone(all), stands)) == 0 })
		ts.Check(err)
	}
}
