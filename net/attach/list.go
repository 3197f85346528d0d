// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/net/endpoint"
	"skep/net/link"
	"skep/store/errkind"
)

// List returns the node's networks in the form of the API, with their containers.
func (reg *registry) List(ctx context.Context) ([]network.Inspect, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	list := []network.Inspect{{Network: reg.bridge.predefined(onHost, "host")}, {Network: reg.bridge.predefined(onNone, "null")}}
	for _, n := range reg.allNetworks() {
		list = append(list, network.Inspect{Network: n.Network})
	}
	slices.SortFunc(list, func(x, y network.Inspect) int { return cmp.Compare(x.Name, y.Name) })
	all := reg.Attachments()
	for i, n := range list {
		list[i].Containers = map[string]network.EndpointResource{}
		for _, at := range all {
			if d, ok := at.DeviceOn(n.ID); ok && shown(at.Endpoint, d) {
				list[i].Containers[at.ID] = resource(d, reg.name(at.ID))
			} else if at.NetworkID == n.ID && n.Name != onBridge {
				list[i].Containers[at.ID] = network.EndpointResource{Name: reg.name(at.ID), EndpointID: at.EndpointID}
			}
		}
	}
	return list, nil
}

func (b *defaultBridge) asNetwork() network.Network {
	n := b.predefined(onBridge, "bridge")
	n.IPAM.Config = []network.IPAMConfig{{Subnet: b.Subnet, Gateway: b.Gateway}}
	n.Options = map[string]string{
		"com.docker.network.bridge.default_bridge":       "true",
		"com.docker.network.bridge.enable_icc":           "true",
		"com.docker.network.bridge.enable_ip_masquerade": "true",
		"com.docker.network.bridge.host_binding_ipv4":    "0.0.0.0",
		"com.docker.network.bridge.name":                 b.Name,
		"com.docker.network.driver.mtu":                  strconv.Itoa(b.MTU),
	}
	return n
}

func (b *defaultBridge) predefined(name, driver string) network.Network {
	return network.Network{
		Name: name, ID: b.IDs[name], Created: b.Created, Scope: "local", Driver: driver,
		EnableIPv4: true, IPAM: network.IPAM{Driver: "default"},
		Options: map[string]string{}, Labels: map[string]string{},
	}
}

func resource(d endpoint.Device, name string) network.EndpointResource {
	r := network.EndpointResource{Name: name, EndpointID: d.EndpointID}
	if mac, err := net.ParseMAC(d.MAC); err == nil {
		r.MacAddress = network.HardwareAddr(mac)
	}
	for _, p := range d.Addresses {
		if p.Addr().Is4() {
			r.IPv4Address = p
		} else {
			r.IPv6Address = p
		}
	}
	return r
}

// endpointID returns the API's ID of a container's endpoint.
func endpointID(container string) string {
	sum := sha256.Sum256([]byte("endpoint " + container))
	return hex.EncodeToString(sum[:])
}

// Stats returns the counters of an endpoint's devices by name. The result is empty if
// the endpoint has no device of its own.
func (a *Attach) Stats(id string) (map[string]container.NetworkStats, error) {
	r := a.record(id)
	if r == nil {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "endpoint %s not found", id)
	}
	all := map[string]container.NetworkStats{}
	for _, d := range r.Made.Devices {
		var err error
		if d.Veth != "" {
			all[d.Interface], err = a.link.PeerStats(d.Veth)
		} else {
			err = link.Within(r.Made.Namespace, func() (err error) {
				all[d.Interface], err = link.Stats(d.Interface)
				return err
			})
		}
		if err != nil {
			return nil, fmt.Errorf("read counters: %w", err)
		}
	}
	return all, nil
}
