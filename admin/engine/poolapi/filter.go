package poolapi

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/mount"

	"skep/admin/engine/httpapi"
	"skep/store/object"
)

// Filter selects nodes. A soft one is skipped if it would leave none.
type Filter struct {
	Text  string
	Soft  bool
	Match func(Host) bool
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
		return e, httpapi.Invalid("expected KEY==VALUE or KEY!=VALUE; put ~ before VALUE to make it a preference")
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
func labelsOf(h Host) map[string]string {
	all := map[string]string{}
	for _, labels := range []map[string]string{h.Value.Labels, h.Node.Description.Engine.Labels, h.Node.Labels()} {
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

func (s *Spec) addConstraint(text string) error {
	e, err := parseExpression(text)
	match := func(h Host) bool { return e.holds(valueOf(labelsOf(h), e.key)...) }
	switch {
	case err != nil:
	case e.key == "node":
		match = func(h Host) bool { return e.holds(nameOf(h.Node), h.Node.ID) }
	case strings.HasPrefix(e.key, "node."), strings.HasPrefix(e.key, "engine."):
		var constraints []object.Constraint
		constraints, err = object.ParseConstraints([]string{e.key + e.operator + e.value})
		match = func(h Host) bool { return object.Match(constraints, h.Node) }
	}
	s.Filters = append(s.Filters, Filter{"constraint:" + text, e.soft, match})
	return err
}

func (s *Spec) addAffinity(text string) error {
	e, err := parseExpression(text)
	s.searchesContainers = s.searchesContainers || e.key != "image"
	s.Filters = append(s.Filters, Filter{"affinity:" + text, e.soft, func(h Host) bool { return e.holds(affinityValues(h, e.key)...) }})
	return err
}

// Exclude leaves out a node that has refused the container.
func (s *Spec) Exclude(n *object.Node) {
	s.Filters = append(s.Filters, Filter{Text: "the rule to skip nodes that refused the container", Match: func(h Host) bool { return h.Node != n }})
}

// affinityValues returns the names of a node's images or containers, or the values that its
// containers have for a label.
func affinityValues(h Host, key string) (values []string) {
	if key == "image" {
		for _, i := range h.Value.Images {
			values = append(values, i.spellings()...)
		}
		return values
	}
	for _, c := range h.Value.Containers {
		if key == "container" {
			values = append(values, c.Name, nameOf(h.Node)+"/"+c.Name, c.Name+"@"+nameOf(h.Node), c.ID, short(c.ID))
		} else {
			values = append(values, valueOf(c.Labels, key)...)
		}
	}
	return values
}

func short(id string) string { return id[:min(len(id), 12)] }

// spellings returns the ID and the names of an image, long and short, with and without tags.
func (i ImageInfo) spellings() []string {
	hex := strings.TrimPrefix(i.ID, "sha256:")
	all := []string{i.ID, hex, short(hex)}
	for _, name := range i.Names {
		if named, err := reference.ParseNormalizedNamed(name); err == nil {
			all = append(all, name, named.String(), named.Name(), reference.FamiliarName(named))
		}
	}
	return all
}

// Dependencies returns the filters for what the container needs on its own node.
func (s *Spec) Dependencies(hosts []Host) (all []Filter) {
	// If no node has the thing, the chosen node makes it or reports that it is missing.
	add := func(text string, soft bool, has func(Host) bool) {
		if slices.ContainsFunc(hosts, has) {
			all = append(all, Filter{text, soft, has})
		}
	}
	for _, name := range s.containers() {
		if other, err := findContainer(hosts, name); err == nil {
			add("the dependency on container "+name, false, func(h Host) bool { return h.Node == other.Node })
		}
	}
	for _, name := range s.networks() {
		add("the dependency on network "+name, false, func(h Host) bool { return slices.Contains(h.Value.Networks, name) })
	}
	if hex := strings.TrimPrefix(s.Image, "sha256:"); len(hex) >= 12 {
		add("the dependency on image "+s.Image, false, func(h Host) bool {
			return slices.ContainsFunc(h.Value.Images, func(i ImageInfo) bool { return strings.HasPrefix(i.ID, "sha256:"+hex) })
		})
	}
	for _, name := range s.volumes() {
		add("volume "+name, !s.needsVolumes, func(h Host) bool { return slices.Contains(h.Value.Volumes, name) })
	}
	if s.AttachStdin || s.AttachStdout || s.AttachStderr {
		add("attach", true, func(h Host) bool { return !h.Value.LocalExecOnly })
	}
	return all
}

// containers returns those that the container has to be on one node with.
func (s *Spec) containers() (names []string) {
	c := s.HostConfig
	for _, ref := range slices.Concat(c.VolumesFrom, c.Links, []string{c.NetworkMode.ConnectedContainer(), c.PidMode.Container(), c.IpcMode.Container()}) {
		if name, _, _ := strings.Cut(strings.TrimPrefix(ref, "/"), ":"); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// inventoryQuery leaves out the containers of tasks that cannot matter for the choice of a node.
func (s *Spec) inventoryQuery() url.Values {
	if s.searchesContainers {
		return nil
	}
	return url.Values{"task": append(s.containers(), s.Name)}
}

func (s *Spec) networks() []string {
	names := []string{string(s.HostConfig.NetworkMode)}
	if s.NetworkingConfig != nil {
		names = append(names, slices.Sorted(maps.Keys(s.NetworkingConfig.EndpointsConfig))...)
	}
	return names
}

func (s *Spec) volumes() (names []string) {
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
