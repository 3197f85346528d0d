package projecttest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"skep/appliance/e2e/projecttest/standin"
)

// Observe deploys a project, changes it, and deploys it again. It returns what the containers found each time, as
// lines of the form "PROJECT: first|again SERVICE KIND TEXT". It judges nothing: the caller runs it on Skep and on
// Docker Compose, and compares the lines.
//
// In each round every container writes a mark, its service and the round, into its mounts. The marks that it then
// reads show which data is shared between services, and which survives a deployment.
func Observe(tb testing.TB, runner Runner, p *Project) (lines []string) {
	tb.Helper()
	r := newRun(p, runner)
	for _, round := range []string{"first", "again"} {
		visit := func(ctx context.Context, name, id string, request standin.Request) {
			a, err := r.ask(ctx, id, request)
			if err != nil {
				tb.Errorf("%s: %s: %v", p.Name, name, err)
			}
			for _, fact := range facts(a, request) {
				lines = append(lines, fmt.Sprintf("%s: %s %s %s", p.Name, round, name, fact))
			}
		}
		r.visitJob = func(ctx context.Context, name, id string) {
			visit(ctx, name, id, standin.Request{Write: r.marksFor(name, round), Read: r.paths(name)})
		}
		if err := r.deploy(tb.Context()); err != nil {
			tb.Errorf("%s: %v", p.Name, err)
			return lines
		}
		// All containers write before any of them reads, so that their order does not matter.
		for name, ids := range r.running {
			for _, id := range ids {
				visit(tb.Context(), name, id, standin.Request{Write: r.marksFor(name, round)})
			}
		}
		for name, ids := range r.running {
			for _, id := range ids {
				visit(tb.Context(), name, id, standin.Request{Read: r.paths(name), Resolve: r.allNames()})
			}
		}
		if round == "first" {
			if err := p.change(tb.Context()); err != nil {
				tb.Errorf("%s: %v", p.Name, err)
			}
		}
	}
	return lines
}

// paths returns the paths to observe in a service's containers: its secrets, configs and mounts, and any that the
// project lists in the service's variable WATCH.
func (r *run) paths(name string) []string {
	s := r.Services[name]
	paths := slices.Collect(maps.Keys(r.payloads(s)))
	for _, m := range s.Volumes {
		if r.isData(m) || m.Type == "tmpfs" {
			paths = append(paths, m.Target)
		}
	}
	for _, line := range s.Tmpfs {
		target, _, _ := strings.Cut(line, ":")
		paths = append(paths, target)
	}
	if watched := s.Environment["WATCH"]; watched != nil {
		paths = append(paths, strings.Fields(*watched)...)
	}
	return paths
}

func (r *run) marksFor(name, round string) map[string]string {
	marks := map[string]string{}
	for _, path := range r.paths(name) {
		marks[path] = name + "-" + round
	}
	return marks
}

// allNames returns each name that one container might know another by.
func (r *run) allNames() (names []string) {
	for name, s := range r.Services {
		names = append(names, name, r.Name+"-"+name+"-1", r.Name+"_"+name, s.ContainerName, s.Hostname)
		names = append(names, s.extraHosts()...)
		for network := range s.Networks {
			names = append(names, name+"."+r.Name+"_"+network)
		}
		for other := range r.Services {
			names = append(names, r.namesFor(other, name)...)
		}
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return name == "" })
}

// facts turns a container's answer into lines of the form "KIND TEXT".
func facts(a standin.Answer, request standin.Request) []string {
	all := []string{
		fmt.Sprintf("args %q", a.Args), "dir " + a.Dir, "hostname " + a.Hostname,
		fmt.Sprintf("user %d:%d", a.UID, a.GID), fmt.Sprint("groups ", slices.Sorted(slices.Values(a.Groups))),
	}
	for _, pair := range a.Env {
		all = append(all, fmt.Sprintf("env %q", pair))
	}
	for name, value := range a.Limits {
		all = append(all, "limit "+name+" "+value)
	}
	for path := range request.Write {
		if reason := a.Refused[path]; reason != 0 {
			all = append(all, fmt.Sprintf("write %s: %v", path, reason))
		}
	}
	for path, tree := range a.Trees {
		for rel, entry := range tree.Entries {
			all = append(all, fmt.Sprintf("file %s %s %s", path, rel, entry))
		}
		for _, mark := range tree.Marks {
			all = append(all, "data "+path+" "+mark)
		}
	}
	for _, name := range a.Resolved {
		all = append(all, "name "+name)
	}
	return all
}
