package config

import (
	"math"
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

// maxResources limits a node's generic resources, so that they fit into its description.
const maxResources = 256

// GenericResource is one named resource of a kind, or a number of equal ones.
type GenericResource struct {
	Kind string `yaml:"kind"`
	// Either Name or Count is set.
	Name  string `yaml:"name,omitempty"`
	Count int    `yaml:"count,omitempty"`
	// Devices are given to each task that has the resource. [ParseDevice] reads them.
	Devices []string `yaml:"devices,omitempty"`
}

// Device is a device node of the machine, or a directory of them, as a container gets it.
type Device struct {
	Host, Container string
	Access          string // letters of rwm
}

// ParseDevice reads PATH[:PATH][:rwm], as docker run --device does.
func ParseDevice(s string) (d Device, ok bool) {
	parts := strings.Split(s, ":")
	d = Device{Host: parts[0], Access: "rwm"}
	if last := len(parts) - 1; last > 0 && parts[last] != "" && strings.Trim(parts[last], "rwm") == "" {
		d.Access, parts = parts[last], parts[:last]
	}
	d.Container = parts[len(parts)-1]
	return d, len(parts) <= 2 && absolute(d.Host) && absolute(d.Container)
}

func (d *decoder) genericResources(n *yaml.Node, key string) (all []GenericResource) {
	if len(n.Content) > maxResources {
		d.add(n, key, "has %d items; want at most %d", len(n.Content), maxResources)
		return nil
	}
	const want = "up to 64 letters, digits and _ . : / -"
	word := regexp.MustCompile(`^[\w.:/-]{1,64}$`).MatchString
	d.items(n, key, func(n *yaml.Node, key string) {
		var r GenericResource
		before := len(d.problems)
		d.mapping(
			n, key,
			d.str("kind", want, &r.Kind, word),
			d.str("name", want, &r.Name, word),
			d.integer("count", 1, math.MaxInt32, func(v int) { r.Count = v }),
			d.strs("devices", "/dev/NAME, then optionally :/PATH in the container and :rwm", &r.Devices, func(s string) bool {
				_, ok := ParseDevice(s)
				return ok
			}),
		)
		if len(d.problems) == before {
			d.checkResource(n, key, r, all)
			all = append(all, r)
		}
	})
	return all
}

// checkResource reports a resource that is incomplete, or contradicts an earlier one.
func (d *decoder) checkResource(n *yaml.Node, key string, r GenericResource, earlier []GenericResource) {
	if r.Kind == "" || (r.Name == "") == (r.Count == 0) {
		d.add(n, key, "want kind, and either name or count")
		return
	}
	for _, e := range earlier {
		switch {
		case !strings.EqualFold(e.Kind, r.Kind):
			continue
		case e.Kind != r.Kind: // they would be one variable in the container
			d.add(n, key, "kind %q is also written %q; want one spelling", r.Kind, e.Kind)
		case e.Name == r.Name || e.Count+r.Count > 0:
			d.add(n, key, "kind %q is listed twice; want one item with count, or items with different names", r.Kind)
		default:
			continue
		}
		return
	}
}
