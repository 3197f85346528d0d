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

// IsOfTheRig reports whether a problem is caused by the tests' setup: their backup targets are directories on the one
// disk that all nodes share.
func IsOfTheRig(problem string) bool {
	return strings.Contains(problem, " and its backups are on the same disk ")
}

// AwaitWell waits until the node names no problem, except for those of the rig.
func (n *Node) AwaitWell(tb testing.TB) {
	tb.Helper()
	isWell := func(all []string) bool { return len(slices.DeleteFunc(slices.Clone(all), IsOfTheRig)) == 0 }
	if _, err := n.AwaitProblems(Timeout, isWell); err != nil {
		tb.Fatal(err)
	}
}
