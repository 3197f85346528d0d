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

// page is what a site of the project shows, as NAME=VALUE.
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

// view returns a page of a site. It may also have one with an error, if that is a status.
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

// onNode returns the version of a file in a folder that a service mounts from the node's checkout.
// Such a folder is the operator's: no deploy from elsewhere and no rollback changes it.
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

// readProtection returns those that the database's volume has.
func (p *project) readProtection() (options []string, err error) {
	state, err := p.readStack()
	if err != nil {
		return nil, err
	}
	v, err := get[struct{ Options map[string]string }](p.walk, p.names[0], "/volumes/"+state["db"].mountAt("/var/lib/db").Source)
	return slices.DeleteFunc(protectingOptions(), func(name string) bool { return v.Options[name] == "" || v.Options[name] == "1" }), err
}
