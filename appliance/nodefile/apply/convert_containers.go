package apply

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"

	"skep/admin/config"
	"skep/exec/containers"
	"skep/exec/tasks"
	"skep/net/endpoint"
	"skep/net/ipam"
)

// ContainerDefaults converts the node file's section, which [config.Parse] has checked. The error
// names the limits that it has left out, because no container could start with them.
func ContainerDefaults(file *config.Config) (d containers.Defaults, unmet error) {
	c := file.Containers
	d = containers.Defaults{
		Log: container.LogConfig{Type: c.Log.Driver, Config: c.Log.Options},
		DNS: endpoint.ResolverConfig{Search: c.DNS.Search, Options: c.DNS.Options},
	}
	for _, s := range c.DNS.Servers {
		d.DNS.Nameservers = append(d.DNS.Nameservers, netip.MustParseAddr(s))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Ulimits)) {
		u, err := units.ParseUlimit(name + "=" + c.Ulimits[name])
		if err == nil && name == "nofile" {
			err = checkOpenFiles(u.Hard, file.Sysctls)
		}
		if err != nil {
			unmet = errors.Join(unmet, fmt.Errorf("containers.ulimits.%s: %w", name, err))
			continue
		}
		d.Ulimits = append(d.Ulimits, u)
	}
	return d, unmet
}

// checkOpenFiles refuses more open files than the kernel gives a process.
func checkOpenFiles(limit int64, sysctls map[string]string) error {
	now, _ := os.ReadFile("/proc/sys/fs/nr_open") // without it nothing is known
	most, err := strconv.ParseInt(cmp.Or(sysctls["fs.nr_open"], strings.TrimSpace(string(now))), 10, 64)
	tooMany := limit < 0 || limit > most // a negative limit means unlimited
	if err == nil && tooMany {
		return fmt.Errorf("the kernel allows at most %d (the sysctl fs.nr_open)", most)
	}
	return nil
}

// BridgeRanges returns the ranges from which bridge networks get their subnets.
func BridgeRanges(pools []config.Pool) (ranges []ipam.Range) {
	for _, p := range pools {
		ranges = append(ranges, ipam.Range{Base: p.Base, Bits: p.Size})
	}
	return ranges
}

// GenericResources returns the generic resources of the node file.
func GenericResources(declared []config.GenericResource) (all tasks.Resources) {
	for _, g := range declared {
		r := tasks.Resource{Kind: g.Kind, Name: g.Name, Count: int64(g.Count)}
		for _, text := range g.Devices {
			d, _ := config.ParseDevice(text) // checked with the node file
			r.Devices = append(r.Devices, container.DeviceMapping{PathOnHost: d.Host, PathInContainer: d.Container, CgroupPermissions: d.Access})
		}
		all = append(all, r)
	}
	return all
}
