package seed

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// aws uses version 2 of the instance metadata service, which needs a token.
func (c Cloud) aws(ctx context.Context, s *Seed) error {
	token, err := c.request(http.MethodPut, "/latest/api/token", map[string]string{"X-aws-ec2-metadata-token-ttl-seconds": "300"}).do(ctx)
	if err != nil {
		return err
	}
	header := map[string]string{"X-aws-ec2-metadata-token": string(token)}
	data, err := c.optional(ctx, "/latest/user-data", header)
	if err != nil {
		return err
	}
	s.addUserData("user-data", data)
	name, err := c.optional(ctx, "/latest/meta-data/local-hostname", header)
	s.offerHostname(string(name))
	return err
}

func (c Cloud) gcp(ctx context.Context, s *Seed) error {
	const instance = "/computeMetadata/v1/instance/"
	header := map[string]string{"Metadata-Flavor": "Google"}
	name, err := c.request(http.MethodGet, instance+"hostname", header).do(ctx)
	if err != nil {
		return err
	}
	data, err := c.optional(ctx, instance+"attributes/user-data", header)
	if err != nil {
		return err
	}
	encoding, err := c.optional(ctx, instance+"attributes/user-data-encoding", header)
	if err != nil {
		return err
	}
	if data, err = decodeAs(string(encoding), data); err == nil {
		s.addUserData("user-data", data)
	}
	s.warn("user-data", err)
	s.offerHostname(string(name))
	return nil
}

func (c Cloud) hetzner(ctx context.Context, s *Seed) error {
	var meta struct {
		Hostname string
		Network  yaml.Node `yaml:"network-config"`
	}
	text, err := c.request(http.MethodGet, "/hetzner/v1/metadata", nil).do(ctx)
	if err != nil {
		return err
	}
	s.warn("metadata", decodeYAML(text, &meta))
	data, err := c.optional(ctx, "/hetzner/v1/userdata", nil)
	s.addUserData("user-data", data)
	s.offerHostname(meta.Hostname)
	s.addEmbeddedNetwork("network-config", &meta.Network, "")
	return err
}

func (c Cloud) digitalOcean(ctx context.Context, s *Seed) error {
	var meta struct {
		Hostname string
		UserData string `json:"user_data"`
	}
	text, err := c.request(http.MethodGet, "/metadata/v1.json", nil).do(ctx)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &meta); err != nil {
		return err
	}
	s.addUserData("user-data", []byte(meta.UserData))
	s.offerHostname(meta.Hostname)
	s.addNetwork("interfaces", text, parseDroplet)
	return nil
}

type dropletCard struct {
	MAC        string
	IPv4, IPv6 *dropletAddress
	// Anchor receives the packets to a reserved address.
	Anchor *dropletAddress `json:"anchor_ipv4"`
}

type dropletAddress struct {
	Address          string `json:"ip_address"`
	Netmask, Gateway string
	CIDR             int
}

// parseDroplet reads DigitalOcean's metadata. Only the public addresses have default routes.
func parseDroplet(text []byte, n *network) error {
	var meta struct {
		Interfaces struct{ Public, Private []dropletCard }
		DNS        struct{ Nameservers []string }
	}
	if err := json.Unmarshal(text, &meta); err != nil {
		return err
	}
	for i, card := range slices.Concat(meta.Interfaces.Public, meta.Interfaces.Private) {
		l := n.add(card.MAC, config.Interface{MAC: card.MAC})
		for _, a := range []*dropletAddress{card.IPv4, card.IPv6, card.Anchor} {
			if a == nil {
				continue
			}
			l.Addresses = append(l.Addresses, n.prefix(a.Address, cmp.Or(a.Netmask, strconv.Itoa(a.CIDR))))
			if i < len(meta.Interfaces.Public) && a != card.Anchor {
				n.gateway(l, a.Gateway)
			}
		}
	}
	n.dns = n.addresses(meta.DNS.Nameservers)
	return nil
}
