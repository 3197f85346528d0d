package projecttest

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// config is the part of the output of `docker compose config` that the tests check. It is the reference for what a
// project's containers must get, so the methods here derive the expectations from it, by Compose's rules.
type config struct {
	Services         map[string]*service
	Secrets, Configs map[string]struct{ File string }
}

type service struct {
	Image               string
	Build               *struct{ Context, Dockerfile, Target string }
	Entrypoint, Command []string
	Environment         map[string]*string
	User, Hostname      string
	WorkingDir          string `json:"working_dir"`
	ContainerName       string `json:"container_name"`
	Healthcheck         struct{ Test []string }
	Volumes             []mount
	Secrets, Configs    []struct{ Source, Target string }
	Tmpfs               []string
	Networks            map[string]struct{ Aliases []string }
	ExtraHosts          []string `json:"extra_hosts"`
	Links               []string
	Ports               []port
	DependsOn           map[string]struct{ Condition string } `json:"depends_on"`
	Scale               *int
	Deploy              struct{ Replicas *int }
}

type mount struct {
	Type, Source, Target string
	ReadOnly             bool `json:"read_only"`
}

type port struct {
	Target              int
	Published, Protocol string
	HostIP              string `json:"host_ip"`
}

// isJob reports whether another service waits for the end of this one.
func (c config) isJob(name string) bool {
	for _, s := range c.Services {
		if s.DependsOn[name].Condition == "service_completed_successfully" {
			return true
		}
	}
	return false
}

func (s *service) replicas() int { return *cmp.Or(s.Deploy.Replicas, s.Scale, new(1)) }

// args returns the arguments of the main process, given those of the stand-in image.
func (s *service) args() []string {
	switch {
	case s.Entrypoint != nil:
		return slices.Concat(s.Entrypoint, s.Command)
	case len(s.Command) > 0:
		return slices.Concat([]string{imageEntrypoint}, s.Command)
	}
	return []string{imageEntrypoint, imageCommand}
}

// programs returns the paths of the service's command and health check, at which its stand-in image needs a program.
func (s *service) programs() (paths []string) {
	names := s.args()[:min(1, len(s.args()))]
	if test := s.Healthcheck.Test; len(test) > 1 && test[0] == "CMD" {
		names = append(names, test[1])
	}
	for _, name := range names {
		switch {
		case path.IsAbs(name):
			paths = append(paths, name)
		case strings.Contains(name, "/"):
			paths = append(paths, path.Join("/", s.WorkingDir, name))
		case name != "":
			paths = append(paths, "/bin/"+name)
		}
	}
	return paths
}

// namesFor returns the names by which a service finds another. There are none without a common network.
func (c config) namesFor(from, to string) (names []string) {
	for network, joined := range c.Services[to].Networks {
		if _, common := c.Services[from].Networks[network]; common {
			names = append(append(names, to, cmp.Or(c.Services[to].ContainerName, to)), joined.Aliases...)
		}
	}
	for _, link := range c.Services[from].Links {
		if alias, ok := strings.CutPrefix(link, to+":"); ok {
			names = append(names, alias)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (s *service) extraHosts() (names []string) {
	for _, line := range s.ExtraHosts {
		name, _, _ := strings.Cut(line, "=")
		names = append(names, name)
	}
	return names
}

// payloads maps the path of each secret and config in a service's containers to its source file on the client, or to
// "" if it does not come from a file.
func (c config) payloads(s *service) map[string]string {
	all := map[string]string{}
	place := func(dir, target string) string {
		if path.IsAbs(target) {
			return target
		}
		return path.Join(dir, target)
	}
	for _, ref := range s.Secrets {
		all[place("/run/secrets", cmp.Or(ref.Target, ref.Source))] = c.Secrets[ref.Source].File
	}
	for _, ref := range s.Configs {
		all[place("/", cmp.Or(ref.Target, ref.Source))] = c.Configs[ref.Source].File
	}
	return all
}
