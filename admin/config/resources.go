package config

import (
	"math"
	"regexp"
	"strings"
	"sync"

	"gopkg.in/yaml.v3"
)

// maxResources limits a node's generic resources, so that they fit into its description.
const maxResources = 256

// GenericResource is one named resource of a kind, or a number of equal ones.
type GenericResource struct {
	Kind string
	// Either Name or Count is set.
	Name  string
	Count int
	// Devices are given to each task that has the resource. [ParseDevice] reads them.
	Devices []string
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

func (d *decoder) genericResources(all *[]GenericResource) value {
	var wellFormed []GenericResource
	v := list(d, all, GenericResource{}, func(r *GenericResource) value {
		return d.ifValid(d.genericResource(r), func(n *yaml.Node, key string) {
			d.checkResource(n, key, *r, wellFormed)
			wellFormed = append(wellFormed, *r)
		})
	})
	readItems := v.read
	v.read = func(n *yaml.Node, key string) {
		if len(n.Content) > maxResources {
			d.add(n, key, "has %d items; want at most %d", len(n.Content), maxResources)
			return
		}
		readItems(n, key)
	}
	return v
}

var validResourceWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\w.:/-]{1,64}$`) })

func (d *decoder) genericResource(r *GenericResource) value {
	const want = "up to 64 letters, digits and _ . : / -"
	isWord := func(s string) bool { return validResourceWord().MatchString(s) }
	isDevice := func(s string) bool {
		_, ok := ParseDevice(s)
		return ok
	}
	return d.mapping([]field{
		{
			name: "kind", form: "word",
			help:  "The kind of resource. Services [reserve](placement.md#generic-resources-and-devices) it with `--generic-resource KIND=N`.",
			value: d.str(want, &r.Kind, isWord),
		},
		{
			name: "name", form: "word",
			help:  "The name of one resource of this kind. Only one task can hold it at a time.",
			value: d.str(want, &r.Name, isWord),
		},
		{
			name: "count", form: "number",
			help:  "The number of unnamed resources of this kind. Set either this key or `name`.",
			value: integer(d, 1, math.MaxInt32, &r.Count),
		},
		{
			name: "devices", form: "[text]", byDefault: "none",
			help:  "Devices that a task receives with the resource, in the format of `docker run --device`.",
			value: d.strs("/dev/NAME, then optionally :/PATH in the container and :rwm", &r.Devices, isDevice),
		},
	})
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
			d.add(n, key, "resource kind %q is also written %q; want one spelling", r.Kind, e.Kind)
		case e.Name == r.Name || e.Count+r.Count > 0:
			d.add(n, key, "kind %q is listed twice; want one item with count, or items with different names", r.Kind)
		default:
			continue
		}
		return
	}
}
