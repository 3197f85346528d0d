package projecttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/projecttest/standin"
)

// This file checks that a deployed Compose project got what its files ask for. Every container runs the stand-in
// program, which reports its arguments, variables, user and files, and writes on request (package standin). To find
// lost data, each visit of a container writes a unique mark into each of its volumes and folders, and expects all
// earlier marks there.

// checked is a project whose containers are compared with what its files ask for.
type checked struct {
	*run
	swarm *Swarm
	// written has the marks in each volume or folder: see [store].
	written map[string][]string
	marks   int
	// problems are those of the present step. notes are no failures, but a reader must judge them.
	problems []string
	notes    map[string]bool
}

func newChecked(p *Project, s *Swarm) *checked {
	c := &checked{run: newRun(p, s), swarm: s, written: map[string][]string{}, notes: map[string]bool{}}
	c.visitJob = func(ctx context.Context, service, id string) { c.visit(ctx, service, id) }
	return c
}

func (c *checked) fail(service, format string, args ...any) {
	c.problems = append(c.problems, service+": "+fmt.Sprintf(format, args...))
}

// check visits all running containers, and then checks their networks and ports. It returns the problems that were
// found since the last call.
func (c *checked) check(tb testing.TB) error {
	tb.Helper()
	answers := map[string][]standin.Answer{}
	for _, name := range c.names() {
		for _, id := range c.running[name] {
			answers[name] = append(answers[name], c.visit(tb.Context(), name, id))
		}
	}
	for _, name := range c.names() {
		for _, id := range c.running[name] {
			c.eventually(func() { c.checkNeighbours(tb.Context(), name, id, answers) })
		}
		if len(answers[name]) > 0 {
			c.eventually(func() { c.checkPorts(name, answers[name]) })
		}
	}
	defer func() { c.problems = nil }()
	if len(c.problems) > 0 {
		return errors.New(strings.Join(c.problems, "\n"))
	}
	return nil
}

// eventually repeats a check until it finds nothing: nodes learn of a task a moment after it runs.
func (c *checked) eventually(check func()) {
	before := len(c.problems)
	nodetest.Eventually(func() bool {
		c.problems = c.problems[:before]
		check()
		return len(c.problems) == before || before > 0 // do not wait if the step has failed already
	})
}

// store names the data behind a mount. An anonymous volume belongs to its service.
func store(service string, m mount) string { return cmp.Or(m.Source, service+":"+m.Target) }

// visit checks the process, the mounts, the secrets and the configs of the container id of the service name, and
// writes a new mark.
func (c *checked) visit(ctx context.Context, name, id string) standin.Answer {
	s := c.Services[name]
	c.marks++
	mark := fmt.Sprint(name, "-", c.marks)
	request := standin.Request{Write: map[string]string{}, Read: slices.Collect(maps.Keys(c.payloads(s)))}
	for _, m := range s.Volumes {
		if c.isData(m) {
			request.Write[m.Target], request.Read = mark, append(request.Read, m.Target)
		} else if m.Source != "/etc/localtime" && m.Source != "/etc/timezone" { // these are left out where no node has them
			request.Find = append(request.Find, m.Target)
		}
	}
	a, err := c.ask(ctx, id, request)
	if err != nil {
		c.fail(name, "%v", err)
		return a
	}
	c.checkProcess(name, a)
	if len(a.Missing) > 0 {
		c.fail(name, "nothing is mounted at %q", a.Missing)
	}
	for _, m := range s.Volumes {
		if c.isData(m) {
			c.checkFiles(name, m, a.Trees[m.Target])
			c.checkData(name, m, a, mark)
		}
	}
	for target, file := range c.payloads(s) {
		// Compare only the last field, the hash of the content: Swarm sets its own modes and owners.
		got, want := strings.Fields(a.Trees[target].Entries["."]), strings.Fields(standin.ReadTree(c.local(file)).Entries["."])
		if len(got) == 0 || c.local(file) != "" && len(want) > 0 && got[len(got)-1] != want[len(want)-1] {
			c.fail(name, "%s is %q, and %s is %q", target, got, file, want)
		}
	}
	return a
}

func (c *checked) checkProcess(name string, a standin.Answer) {
	s := c.Services[name]
	// For a mounted script, the kernel puts its interpreter and its whole path first.
	want := s.args()
	isScript := len(a.Args) > len(want) && path.Base(a.Args[len(a.Args)-len(want)]) == path.Base(want[0])
	if isScript && !slices.Equal(a.Args[len(a.Args)-len(want)+1:], want[1:]) || !isScript && !slices.Equal(a.Args, want) {
		c.fail(name, "the arguments are %q, not %q", a.Args, want)
	}
	env := map[string]string{}
	for _, pair := range a.Env {
		key, value, _ := strings.Cut(pair, "=")
		if env[key] = value; s.Environment[key] == nil && !slices.Contains([]string{"PATH", "HOME", "HOSTNAME", "TERM", standin.Ports}, key) && s.Build == nil {
			c.fail(name, "it has the variable %s", pair)
		}
	}
	for key, value := range s.Environment {
		if got, set := env[key]; value != nil && (!set || got != *value) {
			c.fail(name, "the variable %s is %q (set: %v), not %q", key, got, set, *value)
		}
	}
	user, group, _ := strings.Cut(s.User, ":")
	if user != "" && a.UID != idOf(user) || group != "" && a.GID != idOf(group) {
		c.fail(name, "the user is %d:%d, not %s", a.UID, a.GID, s.User)
	}
	if s.WorkingDir != "" && a.Dir != path.Clean(s.WorkingDir) {
		c.fail(name, "the working directory is %s, not %s", a.Dir, s.WorkingDir)
	}
	if s.Hostname != "" && a.Hostname != s.Hostname {
		c.fail(name, "the hostname is %s, not %s", a.Hostname, s.Hostname)
	}
}

// checkFiles compares a mount with the client's files.
func (c *checked) checkFiles(name string, m mount, got standin.Tree) {
	if m.Type != "bind" {
		return
	}
	want := standin.ReadTree(c.local(m.Source)).Entries
	if len(want) == 0 {
		want["."] = "drwxr-xr-x 0:0" // as dockerd creates it
	}
	for rel, entry := range want {
		at := path.Join(m.Target, rel)
		// Another mount hides this path.
		covered := slices.ContainsFunc(c.Services[name].Volumes, func(o mount) bool {
			return len(o.Target) > len(m.Target) && strings.HasPrefix(at+"/", o.Target+"/")
		})
		// A file that the user may not read is right if its mode and its owner are.
		unreadableButRight := strings.HasPrefix(entry, strings.TrimSuffix(got.Entries[rel], standin.Unreadable)) && strings.HasSuffix(got.Entries[rel], standin.Unreadable)
		if got.Entries[rel] != entry && !unreadableButRight && !covered && !slices.Contains(strings.Split(rel, "/"), ".git") {
			c.fail(name, "%s is %q, not %q", at, got.Entries[rel], entry)
		}
	}
}

// checkData checks that the write of mark to a mount was allowed or refused as the file says, and that the mount has
// all marks that any container has written to its volume or folder.
func (c *checked) checkData(name string, m mount, a standin.Answer, mark string) {
	key := store(name, m)
	switch refused := a.Refused[m.Target]; {
	case refused == 0 && m.ReadOnly:
		c.fail(name, "%s can be written despite :ro", m.Target)
	case refused == 0:
		c.written[key] = append(c.written[key], mark)
	case m.ReadOnly: // refused, as it should be
	case refused == syscall.EROFS && strings.Contains(c.allOutput, " at "+m.Target+" is uploaded with the stack"):
		c.notes[fmt.Sprintf("%s: %s is read-only although the file has no :ro", name, m.Target)] = true
	case refused == syscall.EACCES && m.Type == "bind":
		c.notes[fmt.Sprintf("%s: the mode of %s keeps its user from writing, as under Compose", name, m.Target)] = true
	default:
		c.fail(name, "%s cannot be written: %v", m.Target, refused)
	}
	missing := slices.DeleteFunc(slices.Clone(c.written[key]), func(each string) bool { return slices.Contains(a.Trees[m.Target].Marks, each) })
	if len(missing) > 0 {
		c.fail(name, "%s (%s) lacks the data of %s", m.Target, cmp.Or(m.Source, "anonymous"), strings.Join(missing, ", "))
	}
}

func isAmong(id string, answers []standin.Answer) bool {
	return slices.ContainsFunc(answers, func(a standin.Answer) bool { return a.ID == id })
}

// checkNeighbours connects from a container to each name that Compose would give it.
func (c *checked) checkNeighbours(ctx context.Context, name, id string, answers map[string][]standin.Answer) {
	services := map[string]string{}
	for other := range answers {
		for _, host := range c.namesFor(name, other) {
			services[net.JoinHostPort(host, strconv.Itoa(answers[other][0].Port))] = other
		}
	}
	hosts := c.Services[name].extraHosts()
	a, err := c.ask(ctx, id, standin.Request{Dial: slices.Collect(maps.Keys(services)), Resolve: hosts})
	if err != nil {
		c.fail(name, "%v", err)
		return
	}
	for address, other := range services {
		if !isAmong(a.Dialed[address], answers[other]) {
			c.fail(name, "%s is not service %s: %s", address, other, a.Dialed[address])
		}
	}
	if len(a.Resolved) != len(hosts) {
		c.fail(name, "of the hosts %q only %q resolve", hosts, a.Resolved)
	}
}

// checkPorts connects to each published TCP port, from the other machine unless it is on loopback.
func (c *checked) checkPorts(name string, answers []standin.Answer) {
	for _, p := range c.Services[name].Ports {
		if _, err := strconv.Atoi(p.Published); err != nil || p.Protocol != "tcp" {
			continue
		}
		var got []string
		for i, n := range c.swarm.nodes {
			from, address := c.swarm.nodes[1-i], n.Addr
			if bound, _ := netip.ParseAddr(p.HostIP); bound.IsLoopback() {
				from, address = n, bound
			}
			_ = from.DoInNetwork(func() error {
				got = append(got, standin.Dial(net.JoinHostPort(address.String(), p.Published)))
				return nil
			})
		}
		if !slices.ContainsFunc(got, func(id string) bool { return isAmong(id, answers) }) {
			c.fail(name, "no node answers at port %s: %q", p.Published, got)
		}
	}
}
