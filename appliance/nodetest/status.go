package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// statusPause is the time between two looks at a node's status.
const statusPause = 250 * time.Millisecond

// Problems returns what `skep status` names at a node: each problem with its details
// and its hint, as lines.
func (n *Node) Problems() (all []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	binary := n.binary
	if n.swarm != nil {
		binary = n.swarm.binary // the node's own may be a released one
	}
	cmd := exec.CommandContext(ctx, binary, "status")
	cmd.Env = append(os.Environ(), "DOCKER_HOST="+n.Host(), "DOCKER_CONFIG="+n.Path("client"))
	out, err := cmd.CombinedOutput()
	_, list, found := strings.Cut(string(out), "\nPROBLEMS\n")
	if err != nil || !found {
		return nil, errors.Join(fmt.Errorf("skep status on %s: %s", n.Name, out), err)
	}
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, "    ") {
			all[len(all)-1] += line
		} else if line != "  none\n" {
			all = append(all, line)
		}
	}
	return all, nil
}

// AwaitProblems returns the node's problems once ok accepts them, or else an error with the last ones.
func (n *Node) AwaitProblems(patience time.Duration, ok func(problems []string) bool) ([]string, error) {
	for end := time.Now().Add(patience); ; time.Sleep(statusPause) {
		all, err := n.Problems()
		if err == nil && ok(all) {
			return all, nil
		}
		if time.Now().After(end) {
			return nil, errors.Join(fmt.Errorf("the status of %s names:\n%s", n.Name, strings.Join(all, "")), err)
		}
	}
}

// AwaitNamed returns the first problem that matches a regular expression, once the node names one.
func (n *Node) AwaitNamed(tb testing.TB, pattern string) string {
	tb.Helper()
	want, err := regexp.Compile(pattern)
	if err != nil {
		tb.Fatal(err)
	}
	all, err := n.AwaitProblems(Timeout, func(all []string) bool { return slices.ContainsFunc(all, want.MatchString) })
	if err != nil {
		tb.Fatal(err)
	}
	return all[slices.IndexFunc(all, want.MatchString)]
}

// AwaitWell waits until the node names no problem.
func (n *Node) AwaitWell(tb testing.TB) {
	tb.Helper()
	if _, err := n.AwaitProblems(Timeout, func(all []string) bool { return len(all) == 0 }); err != nil {
		tb.Fatal(err)
	}
}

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
func nodesCalled(ts *testscript.TestScript, names []string) (nodes []*Node) {
	s := onStage(ts).swarm
	if s == nil {
		return []*Node{node(ts)}
	}
	if len(names) == 0 {
		return slices.DeleteFunc(s.Nodes(), func(n *Node) bool { return !n.Running() })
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
	stands := func(string) bool { return false }
	if len(args) > 1 && args[0] == "-but" {
		but, err := regexp.Compile(args[1])
		ts.Check(err)
		stands, args = but.MatchString, args[2:]
	}
	for _, n := range nodesCalled(ts, args) {
		_, err := n.AwaitProblems(Timeout, func(all []string) bool { return len(slices.DeleteFunc(slices.Clone(all), stands)) == 0 })
		ts.Check(err)
	}
}
