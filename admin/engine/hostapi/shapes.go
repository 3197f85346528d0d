package hostapi

import (
	"bytes"
	"net/netip"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/storage"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/imageapi"
)

// The API's types describe version 1.52 and later. What clients of earlier
// versions also read is added here. The fields that 1.52 removed are sent to all
// clients: many libraries use the server's highest version, whatever the program
// that calls them was written for.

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
		s.Ports = httpapi.OrEmpty(s.Ports)
		s.Networks = httpapi.OrEmpty(s.Networks)
		c.NetworkSettings = &s
	}
	c.Args = httpapi.Listed(c.Args)
	c.Mounts = httpapi.Listed(c.Mounts)
	old := containerBefore152{
		InspectResponse: c,
		Config:          configShape(&c),
		GraphDriver:     imageapi.GraphDriver(c.GraphDriver),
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

// summaryShape returns a row of the list of containers in the client's form.
func summaryShape(c container.Summary, minor int) container.Summary {
	if minor < 52 {
		c.Health = nil
	}
	c.Ports = httpapi.Listed(c.Ports)
	c.Mounts = httpapi.Listed(c.Mounts)
	c.Labels = httpapi.OrEmpty(c.Labels)
	if c.NetworkSettings == nil {
		c.NetworkSettings = &container.NetworkSettingsSummary{}
	}
	return c
}

// usageBefore152 is the reply of /system/df. Groups that were not requested stay null.
type usageBefore152 struct {
	LayersSize  int64
	Images      []image.Summary
	Containers  []container.Summary
	Volumes     []volume.Volume
	BuildCache  []build.CacheRecord
	BuilderSize *int64 `json:",omitempty"` // before 1.42

	// prunable is what a prune of all images frees.
	prunable int64
}
