package walktest

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file reads the state of the Compose project that the random test deploys: the pages of its sites, as a visitor
// gets them, and its services and volumes, from the API. The oracles compare these with what was deployed.

// page is the content of a site's page, which consists of words NAME=VALUE. Most values are the version of one part
// of the project.
type page map[string]string

func parsePage(text string) page {
	p := page{}
	for word := range strings.FieldsSeq(text) {
		if name, value, ok := strings.Cut(word, "="); ok {
			p[name] = value
		}
	}
	return p
}

func (p page) has(part page) bool {
	for name, value := range part {
		if p[name] != value {
			return false
		}
	}
	return true
}

// projectSites are the services that answer visitors: two by a route, and one at a published port.
func projectSites() []string { return []string{"web", "api", "feed"} }

// view requests a page of a site from a machine. If the site answers with an error status, view may return both the
// page and an error.
func (p *project) view(machine, site, path string) (page, error) {
	port := 80
	if site == "feed" {
		port = 9001
	}
	text, err := p.Visit(machine, port, site+".test", path)
	return parsePage(text), err
}

// stackService is a service of the project, with the tasks that are meant to run.
type stackService struct {
	ID                 string
	Spec, PreviousSpec json.RawMessage
	tasks              []string
	mounts             []mount
}

type mount struct{ Type, Source, Target string }

// stackState has the project's services, by their names in the file.
type stackState map[string]stackService

func (p *project) readStack() (stackState, error) {
	services, err := get[[]stackService](p.walk, p.names[0], "/services")
	if err != nil {
		return nil, err
	}
	filter := url.QueryEscape(`{"desired-state":["running"]}`)
	tasks, err := get[[]struct{ ID, ServiceID string }](p.walk, p.names[0], "/tasks?filters="+filter)
	if err != nil {
		return nil, err
	}
	state := stackState{}
	for _, s := range services {
		var spec struct {
			Name         string
			TaskTemplate struct{ ContainerSpec struct{ Mounts []mount } }
		}
		if err = json.Unmarshal(s.Spec, &spec); err != nil {
			return nil, err
		}
		s.mounts = spec.TaskTemplate.ContainerSpec.Mounts
		for _, t := range tasks {
			if t.ServiceID == s.ID {
				s.tasks = append(s.tasks, t.ID)
			}
		}
		slices.Sort(s.tasks)
		state[strings.TrimPrefix(spec.Name, projectName+"_")] = s
	}
	return state, nil
}

// specs returns a text that changes with the spec of any service.
func (s stackState) specs() string {
	all := map[string]string{}
	for name, service := range s {
		all[name] = string(service.Spec)
	}
	return fmt.Sprint(all)
}

func (s stackService) mountAt(target string) mount {
	for _, m := range s.mounts {
		if m.Target == target {
			return m
		}
	}
	return mount{}
}

// onNode reports whether a service mounts target from the project's folder on the node, as after a deploy that was
// typed there. If so, it returns the version in the file name.txt of that folder. No deploy from elsewhere and no
// rollback changes such a folder.
func (p *project) onNode(s stackService, target, name string) (version string, bound bool, err error) {
	m := s.mountAt(target)
	folder, bound := strings.CutPrefix(m.Source, p.pathAt(onNode))
	if m.Type != "bind" || !bound {
		return "", false, nil
	}
	text, err := os.ReadFile(filepath.Join(p.filesAt(onNode), folder, name+".txt"))
	return strings.TrimSpace(string(text)), true, err
}

// protectingOptions are the options of a volume that protect its data.
func protectingOptions() []string { return []string{"backup", "copies"} }

// readProtection returns the protecting options that are in effect for the database's volume. "copies=1" is no
// protection.
func (p *project) readProtection() (options []string, err error) {
	state, err := p.readStack()
	if err != nil {
		return nil, err
	}
	v, err := get[struct{ Options map[string]string }](p.walk, p.names[0], "/volumes/"+state["db"].mountAt("/var/lib/db").Source)
	return slices.DeleteFunc(protectingOptions(), func(name string) bool { return v.Options[name] == "" || v.Options[name] == "1" }), err
}
