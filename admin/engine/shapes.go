package engine

import (
	"bytes"
	"net/netip"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/storage"
	"github.com/moby/moby/api/types/volume"
)

// The API's types describe version 1.52 and later. What clients of earlier
// versions also read is added here. The fields that 1.52 removed are sent to all
// clients: many libraries use the server's highest version, whatever the program
// that calls them was written for.

// storageDriver is the name of the storage driver in replies.
const storageDriver = "overlay2"

// containerBefore152 adds the container's address on the default network outside
// the list of networks.
type containerBefore152 struct {
	container.InspectResponse
	Config          *configBefore152
	GraphDriver     storage.DriverData
	NetworkSettings *settingsBefore152
}

// configBefore152 adds the hardware address that the user chose on the container's first network.
type configBefore152 struct {
	*container.Config
	MacAddress network.HardwareAddr `json:",omitempty"`
}

func configShape(c *container.InspectResponse) *configBefore152 {
	if c.Config == nil {
		return nil
	}
	old := &configBefore152{Config: c.Config}
	if c.HostConfig == nil {
		return old
	}
	// The node makes addresses of 02:42 and the IPv4 address, or a hash if there is none.
	if e := c.NetworkSettings.Networks[c.HostConfig.NetworkMode.NetworkName()]; e != nil {
		rest, own := bytes.CutPrefix(e.MacAddress, []byte{0x02, 0x42})
		if !own || e.EndpointID == "" || e.IPAddress.IsValid() && !bytes.Equal(rest, e.IPAddress.AsSlice()) {
			old.MacAddress = e.MacAddress
		}
	}
	return old
}

type settingsBefore152 struct {
	container.NetworkSettings
	Bridge                 string
	HairpinMode            bool
	LinkLocalIPv6Address   string
	LinkLocalIPv6PrefixLen int
	SecondaryIPAddresses   []string
	SecondaryIPv6Addresses []string
	EndpointID             string
	Gateway                netip.Addr
	GlobalIPv6Address      netip.Addr
	GlobalIPv6PrefixLen    int
	IPAddress              netip.Addr
	IPPrefixLen            int
	IPv6Gateway            netip.Addr
	MacAddress             network.HardwareAddr
}

// containerShape returns the container with the fields of all API versions.
func containerShape(c container.InspectResponse) any {
	if c.NetworkSettings == nil {
		c.NetworkSettings = &container.NetworkSettings{}
	}
	if c.NetworkSettings.Ports == nil || c.NetworkSettings.Networks == nil {
		s := *c.NetworkSettings
		s.Ports = orEmpty(s.Ports)
		s.Networks = orEmpty(s.Networks)
		c.NetworkSettings = &s
	}
	c.Args = listed(c.Args)
	c.Mounts = listed(c.Mounts)
	old := containerBefore152{
		InspectResponse: c,
		Config:          configShape(&c),
		GraphDriver:     graphDriver(c.GraphDriver),
		NetworkSettings: &settingsBefore152{NetworkSettings: *c.NetworkSettings},
	}
	if e := c.NetworkSettings.Networks["bridge"]; e != nil {
		s := old.NetworkSettings
		s.EndpointID, s.MacAddress = e.EndpointID, e.MacAddress
		s.Gateway, s.IPAddress, s.IPPrefixLen = e.Gateway, e.IPAddress, e.IPPrefixLen
		s.IPv6Gateway, s.GlobalIPv6Address, s.GlobalIPv6PrefixLen = e.IPv6Gateway, e.GlobalIPv6Address, e.GlobalIPv6PrefixLen
	}
	return old
}

func graphDriver(d *storage.DriverData) storage.DriverData {
	if d == nil {
		return storage.DriverData{Name: storageDriver}
	}
	return *d
}

// summaryShape returns a row of the list of containers in the client's form.
func summaryShape(c container.Summary, minor int) container.Summary {
	if minor < 52 {
		c.Health = nil
	}
	c.Ports = listed(c.Ports)
	c.Mounts = listed(c.Mounts)
	c.Labels = orEmpty(c.Labels)
	if c.NetworkSettings == nil {
		c.NetworkSettings = &container.NetworkSettingsSummary{}
	}
	return c
}

// imageBefore144 adds the virtual size to an image of the list. It equals the size.
type imageBefore144 struct {
	image.Summary
	VirtualSize int64
}

func imagesShape(list []image.Summary, minor int) any {
	if minor >= 44 {
		return listed(list)
	}
	old := make([]imageBefore144, len(list))
	for i, s := range list {
		old[i] = imageBefore144{Summary: s, VirtualSize: s.Size}
	}
	return old
}

// imageBefore152 is an image whose fields are also present when they are empty.
type imageBefore152 struct {
	image.InspectResponse
	Parent        string
	DockerVersion string
	Comment       string
	Created       string
	Author        string
	GraphDriver   storage.DriverData
	VirtualSize   int64 `json:",omitempty"` // before 1.44
}

func imageShape(i image.InspectResponse, parent string, minor int) any {
	i.RepoTags, i.RepoDigests = listed(i.RepoTags), listed(i.RepoDigests)
	old := imageBefore152{
		InspectResponse: i, Parent: parent, Comment: i.Comment, Created: i.Created, Author: i.Author,
		GraphDriver: graphDriver(i.GraphDriver),
	}
	if minor < 44 {
		old.VirtualSize = i.Size
	}
	return old
}

// usageBefore152 is the reply of /system/df. Groups that were not requested stay null.
type usageBefore152 struct {
	LayersSize  int64
	Images      []image.Summary
	Containers  []container.Summary
	Volumes     []volume.Volume
	BuildCache  []build.CacheRecord
	BuilderSize *int64 `json:",omitempty"` // before 1.42
}

// listed returns list, or an empty list that is [] in JSON.
func listed[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func orEmpty[M ~map[K]V, K comparable, V any](m M) M {
	if m == nil {
		return M{}
	}
	return m
}
