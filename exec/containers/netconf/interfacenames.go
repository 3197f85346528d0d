package netconf

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// interfaceNames are the names that are taken in a container.
type interfaceNames map[string]bool

// interfacesOf returns the names of an attachment's devices.
func interfacesOf(at endpoint.Attachment) interfaceNames {
	taken := interfaceNames{"lo": true}
	for _, d := range at.Devices {
		taken[d.Interface] = true
	}
	for _, o := range at.Overlays {
		taken[o.Interface] = true
	}
	return taken
}

// claim takes the name that a user chose, if any.
func (taken interfaceNames) claim(name string) error {
	if name != "" && taken[name] {
		return errkind.Errorf(errdefs.ErrConflict, "the container already has an interface %s", name)
	}
	taken[name] = true
	return nil
}

// next takes the first free name.
func (taken interfaceNames) next() string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("eth", i); taken.claim(name) == nil {
			return name
		}
	}
}

// nameInterfaces names the devices of a starting container, if the user named one on an
// overlay. Without that, their order names them.
func nameInterfaces(ep *endpoint.Endpoint) error {
	if !slices.ContainsFunc(ep.Overlays, func(o endpoint.Overlay) bool { return o.Options.Interface() != "" }) {
		return nil
	}
	taken := interfaceNames{"lo": true}
	for _, l := range ep.Locals {
		taken[l.Interface] = true
	}
	for i, o := range ep.Overlays {
		ep.Overlays[i].Interface = o.Options.Interface()
		if err := taken.claim(o.Options.Interface()); err != nil {
			return err
		}
	}
	for i, o := range ep.Overlays {
		if o.Interface == "" {
			ep.Overlays[i].Interface = taken.next()
		}
	}
	ep.Interface = taken.next()
	return nil
}
