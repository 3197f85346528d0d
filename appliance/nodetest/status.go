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
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// statusPause is the time between two looks at a node's status.
const statusPause = 250 * time.Millisecond

// Problems returns what `skep status` names at a node of a [Swarm]: each problem with its details
// and its hint, as lines.
func (n *Node) Problems() (all []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, n.swarm.binary, "status")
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
	want, err := regexp.Compile(args[1])
	ts.Check(err)
	all, err := onStage(ts).swarm.Node(failing(ts), args[0]).AwaitProblems(Timeout, func(all []string) bool {
		return slices.ContainsFunc(all, want.MatchString)
	})
	ts.Check(err)
	fmt.Fprint(ts.Stdout(), all[slices.IndexFunc(all, want.MatchString)])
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
	s := onStage(ts).swarm
	var nodes []*Node
	for _, name := range args {
		nodes = append(nodes, s.Node(failing(ts), name))
	}
	if len(args) == 0 {
		nodes = slices.DeleteFunc(s.Nodes(), func(n *Node) bool { return !n.Running() })
	}
	for _, n := range nodes {
		_, err := n.AwaitProblems(Timeout, func(all []string) bool { return len(slices.DeleteFunc(slices.Clone(all), stands)) == 0 })
		ts.Check(err)
	}
}
