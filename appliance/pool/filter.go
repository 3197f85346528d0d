package pool

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/mount"

	"skep/store/object"
)

// filter selects nodes. A soft one is skipped if it would leave none.
type filter struct {
	text  string
	soft  bool
	match func(host) bool
}

// expression is KEY==VALUE or KEY!=VALUE, with ~ before the value if it is soft. The value is
// a text with * for any text, or a /regular expression/.
type expression struct {
	key, operator, value string
	soft                 bool
	pattern              *regexp.Regexp
}

func parseExpression(text string) (e expression, err error) {
	m := regexp.MustCompile(`^\s*([\w./-]+)\s*(==|!=)\s*(~?)([^~=\s].*?)\s*$`).FindStringSubmatch(text)
	if m == nil {
		return e, invalid("want KEY==VALUE or KEY!=VALUE, with ~ before VALUE for a preference")
	}
	e = expression{key: m[1], operator: m[2], soft: m[3] != "", value: m[4]}
	expr := "(?i)^" + strings.ReplaceAll(regexp.QuoteMeta(e.value), `\*`, ".*") + "$"
	if len(e.value) > 2 && e.value[0] == '/' && strings.HasSuffix(e.value, "/") {
		expr = e.value[1 : len(e.value)-1]
	}
	e.pattern, err = regexp.Compile(expr)
	return e, err
}

// holds reports whether one of the values matches, or with != none.
func (e expression) holds(values ...string) bool {
	return slices.ContainsFunc(values, e.pattern.MatchString) == (e.operator == "==")
}

// labelsOf returns the labels of the machine, of the node file, and of docker node update.
// The later ones win.
func labelsOf(h host) map[string]string {
	all := map[string]string{}
	for _, labels := range []map[string]string{h.value.Labels, h.node.Description.Engine.Labels, h.node.Spec.Labels} {
		maps.Copy(all, labels)
	}
	return all
}

// valueOf returns the value of a label, or nothing.
func valueOf(labels map[string]string, key string) []string {
	if value, ok := labels[key]; ok {
		return []string{value}
	}
	return nil
}

func (s *spec) addConstraint(text string) error {
	e, err := parseExpression(text)
	match := func(h host) bool { return e.holds(valueOf(labelsOf(h), e.key)...) }
	switch {
	case err != nil:
	case e.key == "node":
		match = func(h host) bool { return e.holds(nameOf(h.node), h.node.ID) }
	case strings.HasPrefix(e.key, "node."), strings.HasPrefix(e.key, "engine."):
		var constraints []object.Constraint
		constraints, err = object.ParseConstraints([]string{e.key + e.operator + e.value})
		match = func(h host) bool { return object.Match(constraints, h.node) }
	}
	s.filters = append(s.filters, filter{"constraint:" + text, e.soft, match})
	return err
}

func (s *spec) addAffinity(text string) error {
	e, err := parseExpression(text)
	s.searchesContainers = s.searchesContainers || e.key != "image"
	s.filters = append(s.filters, filter{"affinity:" + text, e.soft, func(h host) bool { return e.holds(affinityValues(h, e.key)...) }})
	return err
}

// exclude leaves out a node that has refused the container.
func (s *spec) exclude(n *object.Node) {
	s.filters = append(s.filters, filter{text: "an earlier attempt", match: func(h host) bool { return h.node != n }})
}

// affinityValues returns the names of a node's images or containers, or the values that its
// containers have for a label.
func affinityValues(h host, key string) (values []string) {
	if key == "image" {
		for _, i := range h.value.Images {
			values = append(values, i.spellings()...)
		}
		return values
	}
	for _, c := range h.value.Containers {
		if key == "container" {
			values = append(values, c.Name, nameOf(h.node)+"/"+c.Name, c.Name+"@"+nameOf(h.node), c.ID, short(c.ID))
		} else {
			values = append(values, valueOf(c.Labels, key)...)
		}
	}
	return values
}

func short(id string) string { return id[:min(len(id), 12)] }

// spellings returns the ID and the names of an image, long and short, with and without tags.
func (i imageInfo) spellings() []string {
	hex := strings.TrimPrefix(i.ID, "sha256:")
	all := []string{i.ID, hex, short(hex)}
	for _, name := range i.Names {
		if named, err := reference.ParseNormalizedNamed(name); err == nil {
			all = append(all, name, named.String(), named.Name(), reference.FamiliarName(named))
		}
	}
	return all
}

// dependencies returns the filters for what the container needs on its own node.
func (s *spec) dependencies(hosts []host) (all []filter) {
	// If no node has the thing, the chosen node makes it or reports that it is missing.
	add := func(text string, soft bool, has func(host) bool) {
		if slices.ContainsFunc(hosts, has) {
			all = append(all, filter{text, soft, has})
		}
	}
	for _, name := range s.containers() {
		if other, err := findContainer(hosts, name); err == nil {
			add("the dependency on container "+name, false, func(h host) bool { return h.node == other.node })
		}
	}
	for _, name := range s.networks() {
		add("the dependency on network "+name, false, func(h host) bool { return slices.Contains(h.value.Networks, name) })
	}
	if hex := strings.TrimPrefix(s.Image, "sha256:"); len(hex) >= 12 {
		add("the dependency on image "+s.Image, false, func(h host) bool {
			return slices.ContainsFunc(h.value.Images, func(i imageInfo) bool { return strings.HasPrefix(i.ID, "sha256:"+hex) })
		})
	}
	for _, name := range s.volumes() {
		add("volume "+name, !s.needsVolumes, func(h host) bool { return slices.Contains(h.value.Volumes, name) })
	}
	if s.AttachStdin || s.AttachStdout || s.AttachStderr {
		add("attach", true, func(h host) bool { return !h.value.LocalExecOnly })
	}
	return all
}

// containers returns those that the container has to be on one node with.
func (s *spec) containers() (names []string) {
	c := s.HostConfig
	for _, ref := range slices.Concat(c.VolumesFrom, c.Links, []string{c.NetworkMode.ConnectedContainer(), c.PidMode.Container(), c.IpcMode.Container()}) {
		if name, _, _ := strings.Cut(strings.TrimPrefix(ref, "/"), ":"); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// inventoryQuery leaves out the containers of tasks that cannot matter for the choice of a node.
func (s *spec) inventoryQuery() url.Values {
	if s.searchesContainers {
		return nil
	}
	return url.Values{"task": append(s.containers(), s.name)}
}

func (s *spec) networks() []string {
	names := []string{string(s.HostConfig.NetworkMode)}
	if s.NetworkingConfig != nil {
		names = append(names, slices.Sorted(maps.Keys(s.NetworkingConfig.EndpointsConfig))...)
	}
	return names
}

func (s *spec) volumes() (names []string) {
	for _, b := range s.HostConfig.Binds {
		source, _, _ := strings.Cut(b, ":")
		names = append(names, source)
	}
	for _, m := range s.HostConfig.Mounts {
		if m.Type == mount.TypeVolume {
			names = append(names, m.Source)
		}
	}
	return names
}
