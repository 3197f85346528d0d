// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Client is a container with a name server.
type Client struct {
	// ID is the container's.
	ID string
	// Namespace is the path of its network namespace.
	Namespace string
	// Networks are the IDs of its networks. If several have a name, the first one
	// answers.
	Networks []string
	// Service is the ID of a task's service. If a [Stack] has that, the stack's names resolve only to the stack's services,
	// in whatever order the networks are, and also while those services have no task.
	Service string `json:",omitempty"`
	// Links are names by alias. For this container, an alias resolves as its name does.
	Links map[string]string
	// Search are the search domains of its resolv.conf.
	Search []string
	// Upstreams are name servers that the user has configured. They are queried from
	// the container's namespace, instead of the node's servers.
	Upstreams []netip.AddrPort
	// Internal is set if queries are not forwarded. Unknown names fail at once.
	Internal bool
}

// Address is the name server in the containers' resolv.conf.
const Address = "127.0.0.11"

// searches reports whether the container has search domains. The domain "." is none.
func (c *Client) searches() bool {
	return slices.ContainsFunc(c.Search, func(s string) bool { return strings.Trim(s, ".") != "" })
}

// clone returns a copy that shares nothing with c.
func (c *Client) clone() *Client {
	out := *c
	out.Networks = slices.Clone(c.Networks)
	out.Search = slices.Clone(c.Search)
	// The container's own resolver would forward each query to itself again.
	out.Upstreams = slices.DeleteFunc(slices.Clone(c.Upstreams), func(s netip.AddrPort) bool { return s.Addr().Unmap().String() == Address })
	out.Links = map[string]string{}
	for alias, name := range c.Links {
		out.Links[canonical(alias)] = canonical(name)
	}
	return &out
}

// check refuses an ID that is not safe as the name of a file.
func (c *Client) check() error {
	if c.ID == "" || len(c.ID) > 128 || strings.Trim(c.ID, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-") != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "container %q: not an ID", c.ID)
	}
	return nil
}
